"""For each kind of function and each way to end, the run, the metrics, the status and the outcome agree."""

import contextlib
import itertools
import json
import re
from pathlib import Path

import httpx
import pytest

from automation.adapters.pod_metrics import metrics_url
from automation.events.model import FunctionId
from automation.functions.conditions import Reason
from local.emulator.addresses import NAMESPACE
from tests.rabbitmq import delivery_modes
from tests.rabbitmq.subscribers import Subscriber
from tests.runtimes.toolchains import write
from tests.support.on_the_path import needs
from tests.support.servers import serve_in_thread
from tests.support.waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.downloads, needs("go")]

PATIENCE_SECONDS = 300
CODES = {
    "success": None,
    "permanent": "RUNTIME_ERROR",
    "exhausted": "TRANSIENT_ERROR",
    "timeout": "TIMEOUT_ERROR",
    "crash": "RUNTIME_ERROR",
}
HANDLER = """
import asyncio, os

async def handler(ending):
    if ending == "crash":
        os._exit(1)
    await asyncio.sleep(600 if ending == "timeout" else 0)
    if ending != "success":
        raise (ConnectionError if ending == "exhausted" else KeyError)("on purpose")
    return "done"
"""
WEB = """
import asyncio, json, os

async def app(scope, receive, send):
    if scope["type"] != "http":
        return
    ending = json.loads((await receive())["body"])
    if ending == "crash":
        os._exit(1)
    await asyncio.sleep(600 if ending == "timeout" else 0)
    status = {"permanent": 400, "exhausted": 500}.get(ending, 200)
    headers = [(b"content-type", b"text/plain")]
    await send({"type": "http.response.start", "status": status, "headers": headers})
    await send({"type": "http.response.body", "body": b"done"})
"""
SERVER = """
import http.server, json, os, time

class Handler(http.server.BaseHTTPRequestHandler):
    def do_POST(self):
        ending = json.loads(self.rfile.read(int(self.headers["content-length"])))
        if ending == "crash":
            os._exit(1)
        time.sleep(600 if ending == "timeout" else 0)
        self.send_response({"permanent": 400, "exhausted": 500}.get(ending, 200))
        self.send_header("content-type", "text/plain")
        self.end_headers()
        self.wfile.write(b"done")

http.server.ThreadingHTTPServer(("127.0.0.1", int(os.environ["PORT"])), Handler).serve_forever()
"""
DURABLE = """
import os
from aws_durable_execution_sdk_python import durable_execution
from aws_durable_execution_sdk_python.config import Duration, StepConfig
from aws_durable_execution_sdk_python.retries import RetryStrategyConfig, create_retry_strategy

TWICE = create_retry_strategy(RetryStrategyConfig(max_attempts=2, initial_delay=Duration.from_seconds(1)))

def refuse(_):
    raise ConnectionError("on purpose")

@durable_execution
def handler(ending, context):
    if ending == "crash":
        os._exit(1)
    if ending == "timeout":
        context.wait(Duration.from_seconds(600))
    if ending == "exhausted":
        context.step(refuse, config=StepConfig(retry_strategy=TWICE))
    return {"success": "done"}[ending]
"""
FILES = {
    "handler": {"handler.py": HANDLER},
    "web": {"app.py": WEB},
    "durable": {
        "handler.py": DURABLE,
        "requirements.txt": (Path(__file__).parents[3] / "examples/refund/requirements.txt").read_text(),
    },
    "job": {"handler.py": HANDLER},
    "proxy": {
        "server.py": SERVER,
        "Dockerfile": 'FROM python:3.11-slim\nWORKDIR /app\nCOPY server.py .\nCMD ["python", "server.py"]\n',
    },
}


def create_spec(kind, ending):
    timeout = {"timeoutSeconds": 2} if ending == "timeout" else {}
    warm = {"scaling": {"minReplicas": 1, "maxReplicas": 1}}
    served = {**timeout, **warm, "retries": {"attempts": 2}}
    return {
        "handler": served,
        "web": {**served, "runtime": {"handler": "app:app"}},
        "proxy": {**served, "runtime": {"protocol": "http"}},
        "durable": {**warm, "durable": timeout},
        "job": {"jobs": {**timeout, "tries": 2}},
    }[kind]


@pytest.fixture(scope="module")
def backend():
    with serve_in_thread(server := Subscriber()):
        yield server


@pytest.fixture(scope="module")
def platform(request, tmp_path_factory, backend):
    """A platform on which each tenant is a kind, and each of its functions was invoked for one ending."""
    with delivery_modes.emulator(tmp_path_factory.mktemp("platform"), request, backend.url) as platform:
        for kind, files in FILES.items():
            folder = tmp_path_factory.mktemp(kind)
            for ending in CODES:
                manifest = json.dumps({"spec": create_spec(kind, ending)})
                write(folder / ending, {**files, "function.yaml": manifest})
            platform.deploy_folder(folder, kind)
        for kind, ending in itertools.product(FILES, CODES):
            start(platform, kind, ending)
        yield platform


def start(platform, kind, ending):
    event_type = "network.notifi.lambda.job.start" if kind == "job" else "io.knative.lambda.invoke.async"
    headers = {
        "ce-specversion": "1.0",
        "ce-id": f"{kind}-{ending}",
        "ce-source": "test",
        "ce-type": event_type,
    }
    data = {"third_party_id": kind, "parser_id": ending, "payload": ending}
    response = platform.api.post("/events", headers=headers, json=data)
    assert response.status_code == 202, response.text


def read_instance_statuses(platform, function):
    """Return the statuses that the function's instance has counted. Rollbacks use this metric."""
    pods = f"/api/v1/namespaces/{NAMESPACE}/pods?labelSelector=serving.knative.dev/service={function.name}"
    text = ""
    for pod in platform.list_objects(pods):
        with contextlib.suppress(httpx.TransportError, KeyError):  # It restarts after a crash.
            text += httpx.get(metrics_url(pod), trust_env=False).text
    return set(re.findall(r'invocations_total\{.*status="(\w+)"\} [1-9]', text))


@pytest.mark.parametrize("ending", CODES)
@pytest.mark.parametrize("kind", FILES)
def test_run_metrics_status_and_outcome_agree(kind, ending, platform, backend):
    function, event_id, has_failed = FunctionId(kind, ending), f"{kind}-{ending}", ending != "success"
    # A step's retry strategy has no classes of errors.
    code = "RUNTIME_ERROR" if (kind, ending) == ("durable", "exhausted") else CODES[ending]

    outcome = eventually(lambda: backend.find_callbacks(event_id), PATIENCE_SECONDS)[0]

    will_replay = kind not in ("durable", "job") and ending not in ("success", "permanent")
    assert (outcome["tenant"], outcome["function"], outcome["willReplay"]) == (kind, ending, will_replay)
    assert (outcome["succeeded"], (outcome["error"] or {}).get("code")) == (not has_failed, code)
    assert outcome["result"] == (None if has_failed else "done")
    assert (outcome["event"]["source"], outcome["event"]["type"]) == (
        "test",
        "io.knative.lambda.invoke.async",
    )
    if not will_replay:  # A Trigger's dispatcher does not keep the last response.
        assert outcome["revision"] == 1

    def read_states():
        runs = platform.api.get("/runs", params={**vars(function), "all": "true"}).json()["runs"]
        return [run["state"] for run in runs]

    def is_failing():
        conditions = platform.api.get(f"/functions/{function}").json()["status"]["conditions"]
        return any(condition["reason"] == Reason.CALLS_FAILED for condition in conditions)

    def has_failure_metric():
        return bool(re.search(rf'failed_calls\{{.*"{function}"', platform.api.get("/metrics").text))

    eventually(lambda: read_states() == ["failed" if has_failed else "succeeded"], 90)
    eventually(lambda: is_failing() == has_failed, 90)
    eventually(lambda: has_failure_metric() == has_failed, 90)
    if kind != "job" and (kind, ending) != ("durable", "timeout"):  # These end outside of an instance.
        statuses = eventually(lambda: read_instance_statuses(platform, function), PATIENCE_SECONDS)
        assert ("error" in statuses) == has_failed
