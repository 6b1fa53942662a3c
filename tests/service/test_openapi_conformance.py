"""Tests that responses to requests generated from the OpenAPI document conform to it."""

import asyncio
import io
import json
from functools import partial
from urllib.parse import unquote, urlsplit

import pytest
import requests
import schemathesis
import urllib3
from hypothesis import HealthCheck, settings
from requests.adapters import BaseAdapter, HTTPAdapter

from service import openapi
from tests.service.clients import call_asgi
from tests.service.durable_helpers import begin, deploy_refunds
from tests.service.messages import PLAN, START
from tests.service.rest_harness import BEARER, RestHarness, client_of
from tests.support.hypothesis_budget import examples
from tests.support.tinyserver import Response, TinyServer

pytest_plugins = ["schemathesis.pytest.plugin"]
FAILED, DONE = "known-failed", "known-done"
HANG_SECONDS = 60
"""Fails a response that never ends. Hypothesis would go on to the next one after pytest's only timeout."""
schemathesis.serializer.alias("application/jsonl", "application/json")


async def create_populated_world(folder, function_url):
    """Return an environment with two builds, a function and a durable run, and the run's ID."""
    world = RestHarness(folder, holder="rights=deploy", settings={"function_url": function_url})
    started = await world.send(world.build_start(build_id=FAILED))
    world.logs.logs[started.fields["job_name"]] = b"one\ntwo\n"
    await world.send(world.build_failed(started))
    await world.send(world.build_complete(await world.send(world.build_start(build_id=DONE))))
    await deploy_refunds(world)
    run = await begin(client_of(world))
    world.write_tokens("")
    return world, run


async def shut_down(world):
    """Run the application's shutdown, which closes the connection that POST /delivery keeps open."""
    async with client_of(world).lifespan():
        pass


class InProcessAdapter(BaseAdapter):
    """Passes requests to the application directly, because a socket would double the test time."""

    def __init__(self, app, loop):
        super().__init__()
        self.app, self.loop = app, loop

    def send(self, request, **_):
        url, body = urlsplit(request.url), request.body or b""
        body = body.encode() if isinstance(body, str) else body
        request_headers = {
            "host": url.netloc,
            **{name.lower(): value for name, value in request.headers.items()},
        }
        fields = [(_to_bytes(name), _to_bytes(value)) for name, value in request_headers.items()]
        pending_response = call_asgi(
            self.app, fields, [body], request.method, unquote(url.path), url.query.encode()
        )
        status, headers, body = self.loop.run_until_complete(asyncio.wait_for(pending_response, HANG_SECONDS))
        content = io.BytesIO(body if request.method != "HEAD" else b"")
        raw = urllib3.HTTPResponse(
            content, headers, status, preload_content=False, request_method=request.method
        )
        return HTTPAdapter().build_response(request, raw)

    def close(self):
        """Leave the application running."""


def _to_bytes(value):
    return value.encode("latin-1") if isinstance(value, str) else value


@pytest.fixture(autouse=True)
def node_id(request):
    """Set the attribute that schemathesis 4.32 reads and that pytest 9.2 renamed."""
    request.node._nodeid = request.node.nodeid


@pytest.fixture(scope="module")
def session(tmp_path_factory):
    """A session that is connected to the application, with the ID of its durable run."""
    with asyncio.Runner() as runner, pytest.MonkeyPatch.context() as patch, TinyServer() as functions:
        functions.handler = lambda request: Response(200, {})  # POST /delivery relays its status
        folder = tmp_path_factory.mktemp("rest")
        world, run_id = runner.run(create_populated_world(folder, functions.url + "/{name}"))
        # Schemathesis creates its own sessions to retry a request without the token.
        patch.setattr(
            requests.sessions, "HTTPAdapter", partial(InProcessAdapter, world.app, runner.get_loop())
        )
        with requests.Session() as session:
            session.trust_env, session.run_id = False, run_id
            yield session
        runner.run(shut_down(world))


@pytest.fixture(scope="module")
def document_with_known_ids(session):
    """The OpenAPI document, with the IDs of existing resources among the generated values."""
    document = json.loads(openapi.document_json())
    known = {"build_id": [FAILED, DONE], "third_party_id": ["tp1"], "parser_id": ["p1"]}
    known |= {"revision": [1], "sha256": ["0" * 64], "plan_id": [PLAN], "letter": ["x"]}
    known |= {"run_id": ["0" * 16, session.run_id], "event_type": [START], "version": ["v1.0"]}
    known |= {"key": ["API_KEY"], "token_id": ["0" * 12], "tenant": ["other"]}
    for path in document["paths"].values():
        for parameter in path.get("parameters", ()):
            values = {"enum": known[parameter["name"]]}
            parameter["schema"] = {"anyOf": [values, parameter["schema"]]}
        # A followed log stream never ends.
        if parameters := path.get("get", {}).get("parameters"):
            parameters[:] = [parameter for parameter in parameters if parameter["name"] != "follow"]
    return schemathesis.openapi.from_dict(document)


@pytest.mark.long
@schemathesis.pytest.from_fixture("document_with_known_ids").parametrize()
@settings(max_examples=examples(2), suppress_health_check=list(HealthCheck))
def test_answers_match_the_openapi_document(case, session):
    case.call_and_validate(
        base_url="http://service",
        headers=BEARER,
        session=session,
        checks=[
            schemathesis.checks.not_a_server_error,
            schemathesis.specs.openapi.checks.status_code_conformance,
            schemathesis.specs.openapi.checks.content_type_conformance,
            schemathesis.specs.openapi.checks.response_schema_conformance,
            schemathesis.specs.openapi.checks.ignored_auth,
        ],
    )
