"""Tests the control plane's probes and metrics."""

import datetime
import time
from itertools import product
from types import SimpleNamespace

import pytest
from prometheus_client import CollectorRegistry, generate_latest

from automation.durable.runs import DurableMetrics
from automation.errors import Saturated
from automation.events.build_events import FAILURE_REASONS
from automation.events.model import FunctionId, Reply
from automation.events.parser import ACCEPTED_TYPES
from automation.outbox.outbox import OutboxStats
from kn_common.system import REAL
from service import VERSION
from service.observability import collectors
from service.observability.collectors import CallbackCollector, EventKey, FailingEvents
from tests.automation.tables import cases
from tests.service.messages import (
    BUILT,
    COMPLETE,
    DATA,
    FAILED,
    NOT_BUILT,
    START,
    TYPE_PREFIX,
    binary,
    structured,
)

NOW = datetime.datetime(2026, 1, 31, 12, tzinfo=datetime.UTC)
FUNCTION, OTHER_FUNCTION = FunctionId("acme", "mail"), FunctionId("acme", "shop")
STARTED, PLANNED = Reply(status="started", message=""), Reply(status="planned", message="")
FULL = Saturated("full")
DRY_RUNS = [binary(*each, dryrun="true") for each in [(START, DATA), (COMPLETE, BUILT), (FAILED, NOT_BUILT)]]
CODE = {"type": "inline", "inline": {"code": "def handler(event): ..."}}
IMAGE = {"type": "image", "image": {"repository": "registry.test/a"}}


def spec_command(command, source=None):
    spec = {"source": source, "runtime": {"language": "python", "version": "3.12"}} if source else {}
    return binary(
        f"{TYPE_PREFIX}command.{command}", {"spec": {"timeoutSeconds": 9, **spec}}, subject="acme/mail"
    )


def missing_lines(lines, text):
    """Return the expected metric lines that are absent from a scrape."""
    return {line.strip() for line in lines.strip().splitlines()} - set(text.splitlines())


async def test_readiness_needs_the_dependencies_only_once(client, automation):
    healthy = {"status": "healthy", "healthy": True, "version": VERSION}
    for automation.dependencies, status, word, up in [
        ({"storage": "ok", "state": "no answer"}, 503, "not_ready", [1, 0]),
        ({"storage": "ok", "state": "ok"}, 200, "ready", [1, 1]),
        ({"storage": "no answer", "state": "no answer"}, 200, "ready", [0, 0]),
        ({"state": "ok"}, 200, "ready", [None, 1]),
    ]:
        body = {"status": word, "ready": status == 200, "dependencies": automation.dependencies}
        for z in ("", "z"):
            ready, alive = await client.get(f"/ready{z}"), await client.get(f"/health{z}")
            assert (ready.status_code, ready.json()) == (status, body | {"version": VERSION})
            assert (alive.status_code, alive.json()) == (200, healthy)
        gauges = [
            client.metric("knative_lambda_dependency_up", dependency=name) for name in ("storage", "state")
        ]
        assert gauges == up


COUNTER_CASES = {
    "modes and outcomes": (
        [(binary(), STARTED), (binary(data={}), STARTED), (structured(), STARTED)]
        # simulates retries by the Broker
        + [(binary(id="full"), FULL), (binary(id="broken"), RuntimeError())] * 3,
        f"""
        cloudevents_received_total{{mode="binary",type="{START}"}} 8.0
        cloudevents_received_total{{mode="structured",type="{START}"}} 1.0
        knative_lambda_events_total{{event_type="{START}",outcome="success"}} 2.0
        knative_lambda_events_total{{event_type="{START}",outcome="refused"}} 1.0
        knative_lambda_events_total{{event_type="{START}",outcome="failed"}} 2.0
        knative_lambda_event_processing_time_seconds_count{{event_type="{START}"}} 4.0
        errors_total{{error_type="validation_error"}} 1.0
        errors_total{{error_type="rate_limit_exceeded"}} 3.0
        errors_total{{error_type="unknown_error"}} 3.0
        build_requests_total{{status="success"}} 2.0
        build_requests_total{{status="error"}} 3.0
        """,
    ),
    "results of builds": (
        [(binary(COMPLETE, BUILT), STARTED)]
        + [(binary(FAILED, NOT_BUILT | {"reason": reason}), STARTED) for reason in ("oom", "sunspots")],
        """
        builds_total{status="success"} 1.0
        builds_total{status="failed"} 2.0
        build_failures_total{reason="oom"} 1.0
        build_failures_total{reason="other"} 1.0
        build_duration_seconds_sum{status="success"} 42.0
        """,
    ),
    "a specification with code": (
        [(spec_command("function.deploy", CODE), STARTED)],
        'build_requests_total{status="success"} 1.0',
    ),
    "no builds: dry runs, images, settings and duplicates": (
        [(message, reply) for message in DRY_RUNS for reply in (PLANNED, FULL)]
        + [(spec_command("function.deploy", IMAGE), STARTED), (spec_command("service.update"), STARTED)]
        + [(binary(), Reply(status=status, message="", repeated=True)) for status in ("skipped", "started")]
        + [(binary(), Reply(status="skipped", message="in vain"))],
        f"""
        build_requests_total{{status="success"}} 0.0
        build_requests_total{{status="error"}} 0.0
        builds_total{{status="success"}} 0.0
        builds_total{{status="failed"}} 0.0
        build_failures_total{{reason="oom"}} 0.0
        duplicate_events_skipped_total{{event_type="{START}"}} 2.0
        knative_lambda_events_total{{event_type="{TYPE_PREFIX}command.function.deploy",outcome="success"}} 1.0
        knative_lambda_events_total{{event_type="{TYPE_PREFIX}command.service.update",outcome="success"}} 1.0
        """,
    ),
}


@pytest.mark.parametrize(("events", "lines"), COUNTER_CASES.values(), ids=COUNTER_CASES)
async def test_events_are_counted(client, automation, events, lines):
    for message, automation.reply in events:
        await client.post_event(message)

    assert not missing_lines(lines, (await client.get("/metrics")).text)


@cases("", "application/openmetrics-text")
async def test_alert_series_exist_before_first_event(accept, client):
    series = ['errors_total{error_type="rate_limit_exceeded"}']
    series += [f'build_failures_total{{reason="{reason}"}}' for reason in (*FAILURE_REASONS, "other")]
    for type, outcome in product(ACCEPTED_TYPES, ("success", "refused", "limited", "failed")):
        series.append(f'knative_lambda_events_total{{event_type="{type}",outcome="{outcome}"}}')
    lines = {"async_job_queue_depth 3.0", "async_jobs_active 2.0", "knative_lambda_queue_limit 100.0"}
    lines |= {f'knative_lambda_build_info{{version="{VERSION}"}} 1.0', *(f"{name} 0.0" for name in series)}

    response = await client.get("/metrics", headers={"accept": accept})

    assert lines <= set(response.text.splitlines())
    assert response.headers["content-type"].startswith(accept or "text/plain")
    assert "process_resident_memory_bytes" in response.text


async def test_request_labels_never_come_from_senders(serve):
    client = serve(allows_anonymous_events=True)
    await client.post_event(binary(), "/events")
    await client.post_event(binary("made.up"), "/events", ce_id=None)
    await client.post_event(binary("made.up"))
    await client.request("BREW", "/")
    for path in ("/events", "/made/up", "/schemas/made.up/v9", "/functions/made/up"):
        await client.get(path)

    text = (await client.get("/metrics")).text
    lines = """
    http_requests_total{method="POST",path="/events",status="200"} 1.0
    http_requests_total{method="POST",path="/events",status="400"} 1.0
    http_requests_total{method="GET",path="/events",status="405"} 1.0
    http_requests_total{method="other",path="/",status="405"} 1.0
    http_requests_total{method="GET",path="/schemas/{event_type}/{version}",status="404"} 1.0
    http_requests_total{method="GET",path="/functions/{third_party_id}/{parser_id}",status="403"} 1.0
    http_request_duration_seconds_count{method="POST",path="/events"} 2.0
    cloudevents_received_total{mode="binary",type="unknown"} 1.0
    errors_total{error_type="not_found"} 1.0
    errors_total{error_type="route_not_found"} 1.0
    """
    assert (missing_lines(lines, text), "made" in text, "BREW" in text) == (set(), False, False)
    assert serve().metric("http_requests_total", method="POST", path="/events", status="200") is None


async def test_function_names_appear_only_inside_cluster(client, automation):
    automation.reply = FULL
    await client.post_event(binary())

    for url, headers, is_exposed in [
        ("http://service/metrics", {}, True),
        ("https://service/metrics", {}, False),  # the gateways' port
        ("http://service/metrics", {"X-Forwarded-For": "192.0.2.1"}, False),
        ("http://service/metrics", {"Forwarded": "for=192.0.2.1"}, False),
    ]:
        text = (await client.get(url, headers=headers)).text
        assert "knative_lambda_events_total" in text
        assert ('name="acme/greeter"' in text, "greeter" in text) == (is_exposed, is_exposed)


def test_label_cardinality_is_bounded(client):
    metrics, many = client.app.state.metrics, {FunctionId("acme", f"f{number}") for number in range(300)}
    for number in range(300):
        metrics.count_withheld(f"type.{number}", has_tenant=False)

    others = {"event_type": "other", "third_party": "none"}
    assert metrics.restricted_registry.get_sample_value("knative_lambda_withheld_events_total", others) == 100
    problems = SimpleNamespace(failed_calls={FUNCTION: 7}, broken=(), unknown=many)
    calls, broken, unknown = collectors.failing_function_metrics(problems)
    assert [sample[1:3] for sample in calls.samples] == [
        ({"function": "lambda-acme-mail", "name": "acme/mail"}, 7)
    ]
    assert (len(broken.samples), len(unknown.samples)) == (0, 200)


SENT = OutboxStats({("lifecycle", "sent"): 3}, 0, None)
WAITING = OutboxStats({}, 2, NOW)
RUNS = DurableMetrics({"begun": 3, "failed": 1}, 2)


@cases(
    (collectors.gate_metrics, {"parked": 2, "expired": 0}, 'gated_plans_total{outcome="parked"} 2.0'),
    (collectors.gate_metrics, {"parked": 2, "expired": 0}, 'gated_plans_total{outcome="expired"} 0.0'),
    (collectors.quota_metrics, {"secrets": 2}, 'quota_rejections_total{quota="secrets"} 2.0'),
    (collectors.quota_metrics, {}, 'quota_rejections_total{quota="functions"} 0.0'),
    (collectors.drift_metrics, {"drifted": 2, "healed": 0}, 'drift_checks_total{outcome="drifted"} 2.0'),
    (collectors.durable_run_metrics, RUNS, 'durable_runs_total{outcome="begun"} 3.0'),
    (collectors.durable_run_metrics, RUNS, "durable_overdue_runs 2.0"),
    (collectors.outbox_metrics, SENT, 'outbox_events_total{kind="lifecycle",outcome="sent"} 3.0'),
    (collectors.outbox_metrics, SENT, 'outbox_events_total{kind="audit",outcome="refused"} 0.0'),
    (collectors.outbox_metrics, SENT, "outbox_age_seconds 0.0"),
    (collectors.outbox_metrics, WAITING, "outbox_functions 2.0"),
)
def test_automation_statistics_are_read_on_scrape(metrics, numbers, line):
    assert f"knative_lambda_{line}\n" in generate_latest(CallbackCollector(metrics, lambda: numbers)).decode()


@pytest.mark.virtual_clock
def test_outbox_age_counts_from_oldest_event():
    registry, stats = CollectorRegistry(), OutboxStats({}, 2, REAL.now())
    registry.register(CallbackCollector(collectors.outbox_metrics, lambda: stats))
    time.sleep(90)

    assert registry.get_sample_value("knative_lambda_outbox_age_seconds") == pytest.approx(90, abs=0.01)


@pytest.mark.virtual_clock
@cases(
    one_event_three_times=("aaa", None, 0, [1]),
    two_events=("aba", None, 299, [2]),
    mended=("ab", FUNCTION, 0, []),
    another_function_s_succeed=("ab", OTHER_FUNCTION, 0, [2]),
    not_tried_any_more=("ab", None, 300, []),
)
def test_failing_events_clear_on_success_or_timeout(failed, succeeded, seconds, told):
    events = FailingEvents()
    first_failures = [events.record_failure(("shop", name), EventKey("t", FUNCTION)) for name in failed]
    events.record_success(EventKey("t", succeeded))
    time.sleep(seconds)

    (family,) = events.collect()
    assert (sum(first_failures), [sample.value for sample in family.samples]) == (len(set(failed)), told)
