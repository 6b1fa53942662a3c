"""A client that is generated from the OpenAPI document deploys and invokes a function."""

import asyncio
import hashlib
import importlib
import io
import re
import subprocess
import sys

import pytest

from kn_lambda.sdk.archives import pack
from local.api_tokens import tokens_file
from tests.support.waiting import eventually

pytestmark = [pytest.mark.asyncio(loop_scope="session"), pytest.mark.long]

FUNCTION = ("generated", "greeter")
CODE = "import os\ndef handler(event):\n    return os.environ['GREETING'] + event['name']\n"


def generate(url, folder):
    (folder / "config.yml").write_text("post_hooks: []")
    command = [sys.executable, "-m", "openapi_python_client", "generate", "--url", f"{url}/openapi.json"]
    command += ["--config", "config.yml", "--meta", "none", "--output-path", "generated_api"]
    done = subprocess.run(command, cwd=folder, capture_output=True, text=True, check=True)
    importlib.invalidate_caches()
    skipped = re.findall(r"parsing (\w+ \S+) .*will not be generated", done.stdout + done.stderr)
    assert skipped == ["POST /invocation-records"], "only the runtimes use that route"


def deploy_and_invoke(url, token):
    from generated_api import AuthenticatedClient
    from generated_api.api.default import call_function, function, put_code, send_events, set_secret
    from generated_api.models import CloudEvent
    from generated_api.types import File

    with AuthenticatedClient(url, token) as client:
        set_secret.sync(*FUNCTION, "GREETING", client=client, body=File(io.BytesIO(b"Hello, ")))
        archive = pack({"handler.py": CODE})
        code = put_code.sync(
            *FUNCTION, hashlib.sha256(archive).hexdigest(), client=client, body=File(io.BytesIO(archive))
        )
        spec = {
            "source": {"type": "s3", "s3": {"bucket": code.bucket, "key": code.key}},
            "secrets": ["GREETING"],
        }
        kind = "io.knative.lambda.command.function.deploy"
        event = CloudEvent("1.0", "deployment-1", "backend", kind, "/".join(FUNCTION), data={"spec": spec})
        reply = send_events.sync(client=client, body=event)
        outcome = eventually(
            lambda: function.sync(*FUNCTION, client=client, deployment=reply.event_id, wait=30).deployment,
            until=lambda deployment: deployment.state != "in_progress",
        )
        assert outcome.state == "ready", outcome.message
        return call_function.sync(*FUNCTION, client=client, body={"name": "Ada"}).result.body


async def test_generated_client_deploys_and_invokes(session, tmp_path, monkeypatch):
    monkeypatch.syspath_prepend(tmp_path)
    url, token = session.addresses.service, tokens_file(session.addresses).read_text().strip()
    await asyncio.to_thread(generate, url, tmp_path)

    assert await asyncio.to_thread(deploy_and_invoke, url, token) == "Hello, Ada"
