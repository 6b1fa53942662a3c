"""Tests the spans of a function's build, deployment and invocation on the local platform."""

import datetime
import json
import secrets

import pytest

from local.client import JOBS, SERVICES
from local.deploy import NOTIFI_TYPE_PREFIX, TENANT
from tests.e2e.conftest import objects
from tests.service.otlp import values
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.asyncio(loop_scope="session")

CODE = """
def handler(event, context):
    return {"traceparent": context.trace.traceparent}
"""
BUILDING = ["read stack", "prepare context", "store context", "update stack"]
STEPS = ["wait for pod", "run kaniko", "report"]
CALL = ["parse_event", "handler_execution", "build_response"]


async def send(http, session, suffix, parser, traceparent):
    """Post an event to the broker as a sender that traces."""
    headers = {
        "Ce-Specversion": "1.0",
        "Ce-Id": secrets.token_hex(8),
        "Ce-Type": NOTIFI_TYPE_PREFIX + suffix,
        "Ce-Source": f"network.notifi.{TENANT}",
        "Ce-Time": datetime.datetime.now(datetime.UTC).isoformat(),
        "Ce-Traceparent": traceparent,
        "Ce-Tracestate": STATE,
    }
    data = {"third_party_id": TENANT, "parser_id": parser}
    async with http.post(session.addresses.broker, json=data, headers=headers) as response:
        assert response.status in (200, 202), await response.text()


STATE = "vendor=opaque"


async def invoke_when_ready(client, http, session, parser, traceparent):
    """Invoke the function once it is ready, and return the response data."""

    async def urls():
        return [
            service["status"]["url"]
            for service in await objects(client, SERVICES, parser)
            if service["status"].get("url")
        ]

    headers = {
        "Host": (await eventually_async(urls))[0].split("://")[1].rstrip("/"),
        "Ce-Specversion": "1.0",
        "Ce-Id": secrets.token_hex(8),
        "Ce-Type": NOTIFI_TYPE_PREFIX + "parser.start",
        "Ce-Source": "tests",
        "Ce-Traceparent": traceparent,
    }

    async def post():
        async with http.post(session.addresses.gateway, json={}, headers=headers) as response:
            text = await response.text()
            assert response.status in (200, 404, 502, 503), text
            return response.status, text

    _, text = await eventually_async(post, until=lambda response: response[0] == 200)
    return json.loads(text)


async def wait_for_spans(collector, sender, names):
    """Wait until spans with these names exist under the sender's span."""
    await eventually_async(
        lambda: {name for name, _ in flat(collector.tree(sender))}, 120, until=names.issubset
    )


async def wait_for_tree(collector, parent, wanted):
    """Wait until the span tree under a parent is as expected, and return it."""
    return await eventually_async(lambda: merge(collector.tree(parent)), until=lambda tree: tree == wanted)


def merge(tree):
    """Return a tree by name. Events are delivered at least once, and steps repeat after a write conflict."""
    children = {}
    for name, subtree in tree:
        children.setdefault(name, []).extend(subtree)
    return {name: merge(subtree) for name, subtree in children.items()}


def span_named(collector, trace, name):
    """Return the one span of this name in a trace."""
    (span,) = (span for span in collector.spans.values() if (span.trace_id.hex(), span.name) == (trace, name))
    return span


def flat(tree):
    return [node for name, children in tree for node in [(name, children), *flat(children)]]


def leaves(*names):
    return {name: {} for name in names}


async def test_lifecycle_is_one_trace(session, client, collector, http, parser):
    trace, sender, caller = secrets.token_hex(16), secrets.token_hex(8), secrets.token_hex(8)
    start, complete = (
        f"CloudEvents Process {NOTIFI_TYPE_PREFIX}build.{end}" for end in ("start", "complete")
    )
    lifecycle = "CloudEvents Process io.knative.lambda.lifecycle.build.completed"

    await client.put_code(parser.write(CODE).folder, parser.id)
    await send(http, session, "build.start", parser.id, f"00-{trace}-{sender}-01")
    await wait_for_spans(collector, sender, {complete, lifecycle, "update stack"})
    (job,) = await objects(client, JOBS, parser.id)
    response = await invoke_when_ready(client, http, session, parser.id, f"00-{trace}-{caller}-01")
    await wait_for_spans(collector, caller, {"receive_cloudevent"})

    rollout = {"wait in queue": {}, "process event": leaves("read stack", "update stack")}
    building = {"wait in queue": {}, "process event": leaves(*BUILDING)}
    # The Broker delivers a copy of the result, and the control plane's build.completed event, back to it.
    life = {**building, "build": leaves(*STEPS), complete: {**rollout, lifecycle: {}}}
    tree = await wait_for_tree(collector, sender, {start: life})
    assert list(tree[start]["process event"]) == BUILDING
    began = span_named(collector, trace, start)
    assert f"00-{trace}-{began.span_id.hex()}-01" in json.dumps(job["spec"]["template"])
    assert STATE in json.dumps(job["spec"]["template"])
    assert values(began.attributes)["build.job_name"] == job["metadata"]["name"]
    call = {"receive_cloudevent": leaves(*CALL)}
    await wait_for_tree(collector, caller, call)
    handler = span_named(collector, trace, "handler_execution")
    assert response["result"]["body"] == {"traceparent": f"00-{trace}-{handler.span_id.hex()}-01"}
    assert {span.trace_id.hex() for _, span in descendants_of(collector, sender)} == {trace}
    lengths = [span_named(collector, trace, name) for name in ("build", "run kaniko")]
    build, kaniko = (span.end_time_unix_nano - span.start_time_unix_nano for span in lengths)
    assert 0 <= kaniko <= build  # by Kubernetes' clock, which counts whole seconds


def descendants_of(collector, parent):
    """Return (name, span) of all spans below a span id."""
    children = [span for span in collector.spans.values() if span.parent_span_id.hex() == parent]
    return [
        pair
        for span in children
        for pair in [(span.name, span), *descendants_of(collector, span.span_id.hex())]
    ]
