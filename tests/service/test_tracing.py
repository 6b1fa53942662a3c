"""Tests OTLP tracing: one trace from an event to the end of its build, and tracing overhead."""

import asyncio
import contextlib
import time
from concurrent import futures

import grpc
import pytest
from opentelemetry.proto.collector.trace.v1 import trace_service_pb2, trace_service_pb2_grpc
from opentelemetry.proto.trace.v1.trace_pb2 import Span, Status

from automation.assembly import assemble
from automation.dependencies import utc_now
from automation.errors import DependencyUnavailable
from components.settings.tenants import TenantSettings
from service import app
from service.__main__ import create_tracer
from service.config.settings import read
from service.http.rate_limits import Rate
from service.observability import tracing
from tests.automation.conftest import DIGEST, World
from tests.automation.tables import cases
from tests.service.clients import Client, settings_of_app
from tests.service.messages import COMPLETE, NOTICE, SPAN_ID, START, TRACE, TRACE_ID, binary
from tests.service.otlp import Collector, values
from tests.service.server_process import REQUIRED_VARIABLES

IDS = {"third_party_id": "tp1", "parser_id": "p1"}
UNSAMPLED = TRACE.removesuffix("01") + "00"


@pytest.fixture
def collector():
    with contextlib.closing(Collector()) as collector:
        yield collector


@pytest.fixture
def world(tmp_path):
    # The tests post build results themselves, as only trusting tenants may.
    (world := World(tmp_path, tenants=TenantSettings(isolation=False))).put()
    return world


@contextlib.asynccontextmanager
async def traced_client(world, endpoint, protocol="http/protobuf"):
    """Yield a client of the complete control plane, and flush all spans on exit."""
    variables = {"OTEL_EXPORTER_OTLP_ENDPOINT": endpoint, "OTEL_EXPORTER_OTLP_PROTOCOL": protocol}
    tracer = create_tracer(read(REQUIRED_VARIABLES | variables).tracing)
    automation = assemble(world.connect(clock=utc_now, tracer=tracer))
    client = Client(app.create_app(automation, settings_of_app(), tracer))
    async with client.lifespan():
        yield client


def job_traceparent(world):
    """Return the trace context of the build Job."""
    containers = world.observer.jobs()[0]["spec"]["template"]["spec"]["containers"]
    variables = [variable for container in containers for variable in container.get("env", [])]
    return next(variable["value"] for variable in variables if variable["name"] == "TRACEPARENT")


async def test_one_trace_spans_event_to_rollout(world, collector):
    async with traced_client(world, collector.endpoint) as client:
        started = (await client.post_event(binary(START, IDS), traceparent=TRACE)).json()
        data = {name: started[name] for name in ("job_name", "image_uri", "content_hash")}
        data |= {**IDS, "image_digest": DIGEST, "status": "success", "duration_ms": 1}
        result = binary(
            COMPLETE, data, id="2", time=utc_now().isoformat(), traceparent=job_traceparent(world)
        )
        await client.post_event(result)

    def steps(*names):
        return [(name, []) for name in names]

    start, queued = collector.named(f"CloudEvents Process {START}"), ("wait in queue", [])
    work = ("process event", steps("read stack", "prepare context", "store context", "update stack"))
    build = ("build", steps("wait for pod", "run kaniko", "report"))
    update = ("process event", steps("read stack", "update stack"))
    rollout = (f"CloudEvents Process {COMPLETE}", [queued, update])
    assert collector.tree(SPAN_ID) == [(start.name, [queued, work, build, rollout])]
    assert {span.trace_id.hex() for span in collector.spans.values()} == {TRACE_ID}
    assert job_traceparent(world) == f"00-{TRACE_ID}-{start.span_id.hex()}-01"
    assert start.kind == Span.SPAN_KIND_SERVER
    span_attributes = values(start.attributes)
    attributes = [span_attributes[f"cloudevents.event_{name}"] for name in ("id", "source", "type")]
    assert attributes == ["event-1", "network.notifi.acme", START]
    assert (span_attributes["lambda.function"], span_attributes["build.job_name"]) == (
        "tp1/p1",
        started["job_name"],
    )


@cases(({}, 400, Status.STATUS_CODE_UNSET), (IDS, 503, Status.STATUS_CODE_ERROR))
async def test_only_server_errors_mark_spans_failed(data, status, code, world, collector):
    def unreachable(stack):
        raise DependencyUnavailable("the state cannot be reached")

    world.engine.outputs = unreachable
    async with traced_client(world, collector.endpoint) as client:
        response = await client.post_event(binary(START, data))

    span = collector.named(f"CloudEvents Process {START}")
    assert (response.status_code, span.status.code) == (status, code)
    assert values(span.attributes)["error.type"] == response.json()["error_type"]


async def test_new_trace_does_not_change_plan_id(world, collector):
    async with traced_client(world, collector.endpoint) as client:
        plans = [await client.post_event(binary(START, IDS, dryrun="true")) for _ in range(2)]
        (plan_id,) = {plan.json()["plan_id"] for plan in plans}
        done = await client.post_event(binary(START, IDS, planid=plan_id))

    traces = {span.trace_id.hex() for span in collector.spans.values()}
    assert (done.status_code, traces) == (
        200,
        {response.headers["x-trace-id"] for response in (*plans, done)},
    )


async def test_unsampled_trace_is_propagated_not_exported(world, collector):
    async with traced_client(world, collector.endpoint) as client:
        response = await client.post_event(binary(START, IDS), traceparent=UNSAMPLED)

    assert (response.headers["x-trace-id"], collector.spans) == (TRACE_ID, {})
    assert job_traceparent(world).split("-")[1::2] == [TRACE_ID, "00"]


@pytest.mark.virtual_clock
async def test_unavailable_collector_does_not_block_events(world, nobody):
    async with traced_client(world, nobody) as client:
        assert (await client.post_event(binary(START, IDS))).status_code == 200
        started_at = time.monotonic()

    assert time.monotonic() - started_at == pytest.approx(app.MAX_FLUSH_SECONDS, abs=0.1)


async def test_notification_spans_are_sampled_and_rate_limited(world, collector, monkeypatch):
    monkeypatch.setattr(tracing, "MINOR_SPANS", Rate(per_second=0.001, burst=3))
    async with traced_client(world, collector.endpoint) as client:
        for number, trace in enumerate([None, UNSAMPLED, TRACE] * 5):
            await client.post_event(binary(NOTICE, IDS, id=str(number)), traceparent=trace)
        await client.post_event(binary(START, IDS), traceparent=TRACE)

    spans = [span for span in collector.spans.values() if span.name.startswith("CloudEvents")]
    ids = sorted(values(span.attributes)["cloudevents.event_id"] for span in spans)
    assert ids == ["2", "5", "8", "event-1"]


async def test_exports_spans_over_grpc(world, collector):
    class Servicer(trace_service_pb2_grpc.TraceServiceServicer):
        def Export(self, request, context):
            collector.record("/v1/traces", request)
            return trace_service_pb2.ExportTraceServiceResponse()

    server = grpc.server(futures.ThreadPoolExecutor(1))
    trace_service_pb2_grpc.add_TraceServiceServicer_to_server(Servicer(), server)
    port = server.add_insecure_port("127.0.0.1:0")
    server.start()
    async with traced_client(world, f"http://127.0.0.1:{port}", "grpc") as client:
        await client.post_event(binary(START, IDS))
    await asyncio.to_thread(server.stop(None).wait)

    assert collector.named(f"CloudEvents Process {START}")
