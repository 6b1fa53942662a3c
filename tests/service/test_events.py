"""Tests the event endpoint: validation, replies, batches, errors and id propagation."""

import datetime
import json
import uuid
from operator import itemgetter
from unittest.mock import AsyncMock

import pytest
from cloudevents.core.bindings.http import HTTPMessage, from_binary_event

from automation import errors
from automation.events.model import BuildStart, Reply
from service.http.rate_limits import Rate
from tests.automation.tables import cases
from tests.service.clients import error_text
from tests.service.messages import (
    BATCH,
    CALL,
    DATA,
    PLAN,
    START,
    STRUCTURED,
    TRACE,
    TRACE_ID,
    TYPE_PREFIX,
    batch,
    binary,
    event,
    raw,
    structured,
    with_duplicate_header,
    with_headers,
)
from tests.service.rest_harness import bearer
from tests.support.waiting import eventually_async

ENCODED = "eyJ0aGlyZF9wYXJ0eV9pZCI6ImFjbWUiLCJwYXJzZXJfaWQiOiJncmVldGVyIn0="
BOM = "\ufeff".encode()  # as Notepad and PowerShell save a file, and curl sends it
WRONG_IN_ALL = with_headers(raw("text/plain", b"{"), ce_subject="", ce_time="x")


def typed(content_type, mode=binary):
    return with_headers(mode(), content_type=content_type)


def nested(depth, opening=b"[", closing=b"]"):
    """Return an event whose data has so many levels."""
    inner = opening * (depth - 1) + b"1" + closing * (depth - 1)
    return binary(body=json.dumps(DATA).encode()[:-1] + b', "more": ' + inner + b"}")


def as_event(response):
    return from_binary_event(HTTPMessage(dict(response.headers), response.content))


ACCEPTED = {
    "a charset": typed('Application/JSON;charset="UTF-8"'),
    "a type of a vendor": typed("application/vnd.acme+json"),
    "text/json": typed("text/json"),
    "no content type, as from RabbitMQ": typed(None),
    "structured, with a charset": typed("Application/CloudEvents+JSON; charset=utf-8", structured),
    "structured, whatever its headers say": with_headers(structured(), ce_type="other", ce_id="other"),
    "base64": structured(data=None, data_base64=ENCODED),
    "a time in nanoseconds": binary(time="2026-01-31T12:00:00.123456789Z"),
    "no dry run": binary(dryrun="false", planid=PLAN),
    "structured, no dry run": structured(dryrun=False),
    "a byte order mark": binary(body=BOM + binary()["content"]),
    "structured, with a byte order mark": raw(STRUCTURED, BOM + structured()["content"]),
    "64 levels of lists": nested(64),
    "64 levels of objects": nested(64, b'{"a":', b"}"),
}
REJECTED = [
    (typed("text/plain"), "content-type: 'text/plain'"),
    (typed("application/jsonp"), "content-type"),
    (typed("application/cloudevents"), "content-type"),
    (typed("application/cloudevents+xml"), "content-type"),
    (typed("application/json; charset=utf-16"), "charset 'utf-16'"),
    (with_duplicate_header(binary(), "ce-id", "2"), "ce-id: sent 2 times; send it once"),
    (with_duplicate_header(binary(), "content-type", "application/json"), "content-type: sent 2 times"),
    (binary(dryrun="yes"), 'dryrun: "yes" is not allowed; allowed: true or false'),
    (binary(planid="42"), 'planid: "42" is not allowed; allowed: the plan_id'),
    (binary(dryrun="true", planid=PLAN), "send either dryrun or planid"),
    *[(binary(**{name: None}), f"{name}: missing") for name in ("id", "source", "type", "specversion")],
    (binary(specversion="0.3"), "specversion: not valid; allowed: 1.0"),
    (binary(id=""), "id: must be a non-empty string"),
    (binary(id="a%0ab"), "id: "),
    (binary(id="x" * 1025), "id: "),
    (binary(subject=""), "subject: must be a non-empty string"),
    (binary(time="yesterday"), "time: not valid; allowed: an RFC 3339"),
    (binary(time="2026-01-31T12:00:00"), "time: not valid"),
    (with_headers(binary(), ce_bad_name="x"), "'bad-name': not valid"),
    (with_headers(binary(), ce_data="x"), "'data': not valid"),
    (binary(body=b""), "third_party_id: missing"),
    (binary(f"{TYPE_PREFIX}command.function.deploy"), "spec: missing"),
    (binary(body=b"{'a':1}"), "data: malformed JSON at line 1 column 2"),
    (binary(body=b'{"a":1} {"b":2}'), "malformed JSON at line 1 column 9"),
    (binary(body=b"\xff\xfe"), "not UTF-8: invalid start byte at byte 0"),
    (binary(body=b'{"x":{"a":1,"a":1}}'), "an object has duplicate keys"),
    (binary(body=b'{"a":NaN}'), "NaN is not valid JSON"),
    (binary(body=b'{"a":-Infinity}'), "-Infinity is not valid JSON"),
    (binary(body=b'{"a":1e999}'), "a number is too large"),
    (binary(body=b"9" * 5000), "too many digits"),
    *[(nested(depth), "nested too deeply; allowed: 64 levels") for depth in (65, 1000, 7000)],
    *[(nested(depth, b'{"a":', b"}"), "nested too deeply") for depth in (65, 2000)],
    (structured(id=None), "id: missing"),
    (structured(id=None), "with the content type application/cloudevents+json"),
    (structured(type=None), "type: missing"),
    (structured(id=5), "id: must be a non-empty string"),
    (structured(source=["x"]), "source: must be a non-empty string"),
    (structured(specversion=1.0), "specversion: not valid"),
    (structured(time=5), "time: not valid"),
    (structured(myextension={"a": 1}), "'myextension': not valid"),
    (structured(**{"Bad-Name": "x"}), "'Bad-Name': not valid"),
    *[(structured(datacontenttype=each), "datacontenttype is not JSON") for each in ("text/plain", 5)],
    (structured(data_base64="e30="), "are mutually exclusive"),
    *[
        (structured(data=None, data_base64=it), "data_base64 does not contain valid JSON")
        for it in ("!", 5, "e2E=", "ä")
    ],
    *[(raw(STRUCTURED, body), "body: malformed JSON") for body in (b"", b"{")],
    *[(raw(STRUCTURED, body), "a structured event must be a JSON object") for body in (b"[]", b"null")],
    (raw(BATCH, b"{}"), "a batch must be a JSON array of at most 100"),
    (batch(*[1] * 101), "a batch must be a JSON array of at most 100"),
    (raw(BATCH, b"["), "body: malformed JSON"),
    (WRONG_IN_ALL, "the event has 8 problems; see details"),
]


async def test_accepts_every_path_and_encoding(serve, automation, tokens):
    client = serve(api_tokens_file=tokens)
    client.headers.update(bearer("deployer"))
    paths = ["/", "/events", "/cloud-events", "/cloudevents", "/build"]
    for name, message in [*ACCEPTED.items(), *((path, binary()) for path in paths)]:
        assert (await client.post_event(message, name if name in paths else "/")).status_code == 200, name
        received = automation.events.pop()
        assert (type(received), received.meta.id, str(received.function)) == (
            BuildStart,
            "event-1",
            "acme/greeter",
        )
        assert not received.meta.dry_run, name


async def test_rejects_malformed_message_with_reason(serve, automation):
    client = serve(max_body_bytes=16384)
    for message, reason in REJECTED:
        response = await client.post_event(message)
        assert reason in error_text(response, 400)
        assert (response.json()["error_type"], response.json()["retry_after"]) == ("validation_error", None)

    named = {detail.partition(":")[0] for detail in (await client.post_event(WRONG_IN_ALL)).json()["details"]}
    assert named == {"content-type", "data", "id", "source", "type", "specversion", "subject", "time"}
    assert automation.events == []


async def test_invocation_events_accept_any_data(client, automation):
    """The Broker delivers them to the control plane too. Rejecting them would create dead letters."""
    await client.post_event(binary(CALL, body=b"\xff"), content_type="image/png")
    await client.post_event(structured(CALL, None, datacontenttype="image/png", data_base64="/w=="))

    assert [received.kind for received in automation.events] == ["parser.start"] * 2


async def test_reply_fields_cannot_override_envelope(client, automation):
    fields = {"status": "x", "event_id": "y", "url": "u"}
    automation.reply = Reply(status="deleted", message="gone", fields=fields)

    response = await client.post_event(binary(subject="greeter", traceparent=TRACE), x_correlation_id="c")

    body, reply = response.json(), as_event(response)
    assert reply.get_data() == body
    assert datetime.datetime.fromisoformat(body.pop("timestamp")).tzinfo == datetime.UTC
    ids = {"event_id": "event-1", "correlation_id": "c", "trace_id": TRACE_ID}
    assert body == {"status": "deleted", "message": "gone", "url": "u", **ids}
    assert (reply.get_type(), reply.get_subject()) == (f"{START}.reply", "greeter")
    assert reply.get_source() == "io.knative.lambda/builder/knative-lambda-local"
    extensions = [reply.get_extension(name) for name in ("causationid", "correlationid", "traceparent")]
    assert extensions == ["event-1", "c", TRACE]


async def test_reply_id_depends_on_event_and_plan(client, automation):
    ids = []
    for event_id, plan_id in [("a", "plan-1"), ("a", "plan-1"), ("b", "plan-1"), ("a", "plan-2")]:
        automation.reply = Reply(status="planned", message="", fields={"plan_id": plan_id}, kind="plan")
        response = await client.post_event(binary(id=event_id, dryrun="true"))
        ids.append(response.headers["ce-id"])

    assert [ids.index(reply_id) for reply_id in ids] == [0, 0, 2, 3]
    assert response.headers["ce-type"] == f"{START}.plan"


async def test_unusual_ids_round_trip(client):
    """Encoded as the binding says, as Knative sends them, or in double quotes."""
    for sent in ("%C3%A4%20%22x", 'ä "x'.encode(), r'"%C3%A4 \"x"'):
        response = await client.post_event(binary(id=sent))
        assert as_event(response).get_extension("causationid") == response.json()["event_id"] == 'ä "x'


@cases(0, 100)
async def test_batch_is_processed_in_order(count, serve, automation):
    ids = [str(number) for number in range(count)]
    events = batch(*[event(id=id, correlationid=f"c-{id}") for id in ids])

    response = await serve(max_body_bytes=10**6).post_event(events, content_type=f"{BATCH}; charset=utf-8")

    results = map(
        itemgetter("http_status", "status", "event_id", "correlation_id"), response.json()["results"]
    )
    assert (response.status_code, list(results)) == (200, [(200, "started", id, f"c-{id}") for id in ids])
    assert [received.meta.id for received in automation.events] == ids


async def test_batch_continues_after_failure(serve, automation, logged):
    good, failures = (
        automation.reply,
        [errors.SourceNotFound("no code"), errors.DependencyUnavailable("no storage")],
    )
    automation.handle = AsyncMock(side_effect=[good, good, good, *failures])
    client = serve()
    for events, statuses, status, expected, retry_after in [
        ([event(), event(None), "no event", event(id="c")], [200, 400, 400, 200], 400, "type: missing", None),
        ([event(), event(id="missing"), event(id="away")], [200, 422, 503], 503, "no code", "5"),
    ]:
        response = await client.post_event(batch(*events))
        assert (response.status_code, response.headers.get("retry-after")) == (status, retry_after)
        assert [result["http_status"] for result in response.json()["results"]] == statuses
        assert expected in str(response.json()["results"][1])

    line = logged("batch event processed")[-1]
    assert (line["level"], line["error"], line["event_id"]) == ("error", "no storage", "away")


async def test_errors_have_status_and_retry_after(client, automation):
    soon = errors.Saturated("full")
    soon.retry_after = 0.2
    for automation.reply, status, expected, seconds, header in [
        (errors.InvalidEvent("no", details=("a", "b")), 400, "validation_error: no\na\nb", None, None),
        (errors.SourceNotFound("no code"), 422, "not_found: no code", None, None),
        (errors.StackBusy("busy"), 409, "conflict: busy", 5, "5"),
        (errors.Saturated("full"), 429, "rate_limit_exceeded: full", 5, "5"),
        (soon, 429, "rate_limit_exceeded: full", 0.2, "1"),
        (errors.DependencyUnavailable("away"), 503, "system_error: away", 5, "5"),
        (errors.DeployFailed("no", details=("urn: why",)), 500, "system_error: no\nurn: why", 5, "5"),
    ]:
        response = await client.post_event(binary(), x_correlation_id="abc", traceparent=TRACE)

        body = response.json()
        assert error_text(response, status) == expected
        assert (body["retry_after"], response.headers.get("retry-after")) == (seconds, header)
        assert (body["correlation_id"], body["trace_id"]) == ("abc", TRACE_ID)
        assert response.headers["x-trace-id"] == TRACE_ID


async def test_unexpected_error_details_are_only_logged(client, automation, logged):
    good, automation.reply = automation.reply, KeyError("inner-detail")
    response = await client.post_event(binary())
    automation.reply = good

    assert error_text(response, 500).startswith("unknown_error: ")
    assert ("inner-detail" in response.text, "KeyError" in response.text) == (False, False)
    (line,) = logged("unexpected error")
    assert "KeyError: 'inner-detail'" in line["stack"]
    assert line["correlation_id"] == response.json()["correlation_id"]
    assert (await client.post_event(binary())).status_code == 200


async def test_rejects_other_methods_and_paths(client, automation):
    for method in ("GET", "OPTIONS", "BREW"):
        response = await client.request(method, "/events", **binary())
        assert ("allowed: POST" in error_text(response, 405), response.headers["allow"]) == (True, "POST")
    for path in ("/nowhere", "/events/", "/%2e%2e/", "/%2Fevents", "/metrics/x"):
        assert error_text(await client.post_event(binary(), path), 404).startswith("route_not_found: ")

    assert automation.events == []


async def test_every_response_has_the_security_headers(client):
    for response in (
        await client.post_event(binary()),
        await client.get("/nowhere"),
        await client.get("/health"),
    ):
        assert response.headers["x-content-type-options"] == "nosniff"
        assert response.headers["x-frame-options"] == "DENY"
        assert response.headers["content-security-policy"] == "default-src 'self'"
        assert response.headers["strict-transport-security"].startswith("max-age=31536000")
        assert "access-control-allow-origin" not in response.headers


@pytest.mark.virtual_clock
@cases(None, RuntimeError("broke late"))
async def test_timeout_returns_503_and_work_continues(error, serve, automation, logged):
    client, automation.reply = serve(), error or automation.reply
    automation.gate.clear()

    response = await client.post_event(binary())

    assert "processing continues; resend" in error_text(response, 503)
    assert (response.json()["retry_after"], automation.finished) == (5, 0)
    assert client.metric("knative_lambda_event_timeouts_total", event_type=START) == 1
    assert client.metric("knative_lambda_events_total", event_type=START, outcome="failed") == 1
    automation.gate.set()
    await eventually_async(
        lambda: logged(
            "background processing of an event failed"
            if error
            else "background processing of an event finished"
        )
    )
    assert logged()[-1]["correlation_id"] == response.headers["x-correlation-id"]
    assert ("broke late" in logged()[-1].get("stack", "")) == bool(error)


async def test_correlation_id_precedence(client, automation):
    seen, invalid = set(), (None, "", "a b", "a" * 129, "a\tb", b"\xe4")
    for message, wanted in [
        (with_headers(binary(correlationid="event"), x_correlation_id="header"), "header"),
        (binary(correlationid="event"), "event"),
        (structured(correlationid="event"), "event"),
        *[(with_headers(binary(), x_correlation_id=value), None) for value in invalid],
    ]:
        response = await client.post_event(message)
        actual = response.headers["x-correlation-id"]
        assert actual == response.json()["correlation_id"] == automation.events.pop().meta.correlation_id
        assert actual == (wanted or str(uuid.UUID(actual)))
        seen.add(actual)

    assert len(seen) == 2 + len(invalid)


async def test_propagates_valid_trace_context(client, automation):
    traced = with_headers(binary(), traceparent=TRACE)
    invalid = (None, "", "x", TRACE.upper(), TRACE[:-1], f"ff{TRACE[2:]}", TRACE.replace(TRACE_ID, "0" * 32))
    for message, parent, state in [
        (with_headers(traced, tracestate="a=1 2"), TRACE, "a=1 2"),
        (binary(traceparent=TRACE, tracestate="a=1%202"), TRACE, "a=1 2"),
        (structured(traceparent=TRACE), TRACE, ""),
        (
            with_duplicate_header(with_headers(traced, tracestate="a=1"), "tracestate", "b=2"),
            TRACE,
            "a=1, b=2",
        ),
        (with_headers(traced, ce_tracestate="a=1"), TRACE, ""),  # of another trace
        (with_headers(traced, tracestate="a" * 513), TRACE, ""),
        (with_duplicate_header(with_headers(traced, tracestate="a=1"), "traceparent", TRACE), None, ""),
        *[(with_headers(binary(), traceparent=value, tracestate="a=1"), None, "") for value in invalid],
    ]:
        response = await client.post_event(message)
        meta = automation.events.pop().meta
        assert (meta.traceparent, meta.tracestate) == (parent, state), message
        assert response.headers.get("x-trace-id") == response.json().get("trace_id") == (parent and TRACE_ID)
        assert response.headers.get("ce-traceparent") == parent
        assert response.headers.get("ce-tracestate", "") == state.replace(" ", "%20")


@cases(
    ("grid.test", ("other.test", "Grid.test"), "/", 0, "*"),
    ("grid.test", ("other.test", "*"), "/events", 2, "120"),
    ("grid.test", (), "/events", 0, None),
    ("grid.test.other", ("grid.test",), "/events", 0, None),
    (None, ("*",), "/events", 0, None),
)
async def test_webhook_handshake_allows_known_origins(origin, known, path, source_rate, allowed, serve):
    client = serve(webhook_origins=known, source_rate=Rate(source_rate, 10))

    response = await client.options(path, headers=origin and {"WebHook-Request-Origin": origin})

    assert (response.status_code, response.headers["allow"]) == (200 if allowed else 405, "POST")
    assert response.headers.get("webhook-allowed-origin") == (allowed and origin)
    assert response.headers.get("webhook-allowed-rate") == allowed
