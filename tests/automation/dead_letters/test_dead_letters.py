"""Dead letters: stored content, failure causes, filters and replays."""

import base64
import contextlib
import itertools
import json
from dataclasses import replace
from functools import partial
from unittest.mock import AsyncMock, Mock

import pytest
from aio_pika.exceptions import ConnectionClosed, DeliveryError

from automation.dead_letters import (
    causes,
    display,
    filters,
    model,
    rabbitmq_connections,
    stores,
    views,
)
from automation.dead_letters.local_folder import FolderDeadLetterStore, FolderSettings
from automation.dead_letters.manager import DeadLetterManager, ReplayPolicy
from automation.dead_letters.rejections import extract_rejected_event
from automation.dead_letters.stores import Visit
from automation.dead_letters.views import CAUSES
from automation.errors import InvalidEvent
from automation.events.http_binding import STRUCTURED
from automation.events.http_event import parse_http_event
from automation.events.parser import MUTATING_TYPES
from automation.events.size_limits import MAX_STORED_ATTRIBUTES_BYTES
from components.manifests.function import START_EVENT
from tests.automation.factories import NOW, at
from tests.automation.tables import cases

EVENT = {"specversion": "1.0", "id": "e-1", "source": "network.notifi.acme", "type": "order.created"}


def binary(body=b"", headers=None, **attributes):
    named = {f"ce-{name}": text for name, text in (EVENT | attributes).items() if text is not None}
    return parse_http_event((named | (headers or {})).items(), body)


def structured(body=None, **attributes):
    body = json.dumps(EVENT | attributes).encode() if body is None else body
    return parse_http_event([("content-type", STRUCTURED)], body)


def stored(letter, now=NOW):
    return model.to_stored_message(letter, retries=5, most_replays=3, now=now)


def described(letter, now=NOW):
    return views.describe(stored(letter, now), most_replays=3)


def replayed(letter):
    return views.to_replay_message(stored(letter), described(letter))


@cases(
    (b"", "", "t"),
    (b"\x00\xff", 'a/b; c="\xff\n"', "a b\n"),
    (b"{", "a/" + "\xe4" * 200, "\u20ac" * 400),
    (b"{}", "a/" + "b" * 254, "t" * 252),
)
def test_stores_any_body_with_valid_routing_key(body, content_type, type):
    message = stored(binary(body, {"content-type": content_type}, type=type))
    assert (message.body, message.headers.get("content-type", "")) == (body, content_type)
    assert message.content_type == (content_type if 0 < len(content_type) < 200 else None)
    assert (message.routing_key[:4], len(message.routing_key.encode()) <= 255) == ("dlq.", True)


@cases(
    *[(partial(binary, **{name: text}), name) for name in EVENT for text in (None, "")],
    *[(partial(structured, body), "") for body in (b"", b"[]", b"{", b"\xff", b"17")],
    (partial(binary, subject="s" * MAX_STORED_ATTRIBUTES_BYTES), "exceeds the limit of 81920"),
)
def test_rejects_invalid_or_oversized_event(make, reported):
    with pytest.raises(InvalidEvent, match="invalid event") as caught:
        make()
    assert reported in caught.value.details[0]


@cases(
    ("network.notifi.lambda.build.start", "dlq.build.start"),
    ("io.knative.lambda.command.build.retry", "dlq.command.build.retry"),
    ("com.example.other", "dlq.com.example.other"),
)
def test_routing_key_strips_platform_prefixes(type, key):
    message = stored(binary(type=type))
    assert (message.routing_key, message.headers["x-original-routing-key"]) == (key, type)


@cases("caf%C3%A9%20au%20lait", "café au lait".encode().decode("latin-1"))
def test_stores_only_attributes_and_trace_headers(subject):
    others = {"traceparent": "00-1-2-3", "tracestate": "a=1", "authorization": "secret", "cookie": "secret"}
    message = stored(binary(b"", others, subject=subject, id="i" * 300))
    headers = [message.headers[f"ce-{name}"] for name in ("subject", "traceparent", "tracestate", "id")]
    assert headers == ["café au lait", "00-1-2-3", "a=1", "i" * 300]
    assert "secret" not in str(message.headers)
    assert message.message_id is None, "AMQP has no room for it"


def test_age_comes_from_event_time():
    ages = {"2026-01-31T11:59:00Z": 60, "2026-02-01T00:00:00Z": 0}
    ages |= dict.fromkeys(("2026-01-31T11:59:00", "soon", ""))
    assert {time: binary(time=time).age_seconds(NOW) for time in ages} == ages


@cases(
    (["503", "-1", "404", "429"], "retry_exhausted", 5),
    (["400", "413"], "rejected", 0),
    (["x", ""], "undelivered", 0),
)
def test_last_status_determines_death_reason(codes, reason, count):
    for headers in (stored(binary(knativeerrorcode=code)).headers for code in codes):
        assert (headers["x-death-reason"], headers["x-death-count"]) == (reason, count)


@cases(
    ({"x-death": [{"reason": "expired"}, {"reason": "rejected"}]}, "expired"),
    ({"x-death": [{"reason": "delivery_limit"}]}, "delivery_limit"),
    ({"x-death": [{"reason": "rejected"}]}, "undelivered"),
    ({"x-death": [{"reason": "maxlen"}]}, "undelivered"),
    ({"x-death": [{"reason": "expired"}], "x-death-reason": "retry_exhausted"}, "retry_exhausted"),
    ({}, "undelivered"),
)
def test_reason_falls_back_to_x_death(headers, reason):
    assert causes.reason_of(headers) == reason


@cases(
    (422, '{"error":{"code":"RUNTIME_ERROR","message":"' + "x" * 1000, "runtime_error"),
    (422, '{"functionName": "f", "error": {"code": "RUNTIME_ERROR"}}', "runtime_error"),
    (422, '{"error": {"code": "VALIDATION_ERROR"}}', "validation_error"),
    (500, '{"error": {"code": "TRANSIENT_ERROR"}}', "dependency_error"),
    (503, '{"error": {"code": "SYSTEM_ERROR"}}', "system_error"),
    (422, '{"error": "no code at s3://code/hello/", "error_type": "not_found"}', "not_found"),
    (429, '{"error": "100 events wait", "error_type": "rate_limit_exceeded"}', "queue_full"),
    (422, json.dumps({"result": '{"error": {"code": "RUNTIME_ERROR"}}'}), "validation_error"),
    (502, "EOF", "subscriber_down"),
    (504, "late", "timeout"),
)
def test_cause_comes_from_error_response(status, answer, cause):
    failure = model.failure_attributes(status, "http://f", answer.encode())
    for letter in (binary(), structured()):
        description = described(model.with_failure(letter, failure))
        assert (description.cause, description.attributes["knativeerrordest"]) == (cause, "http://f")


def manager_of(waiting):
    """Return a manager of these messages, from which those that it replays are removed."""

    async def scan(wish):
        selected = [message for message in waiting if wish(message) is Visit.HOLD]
        return [stores.SelectedMessage(message=message, receipt=message) for message in selected], True

    session = Mock(scan=scan, target=AsyncMock(return_value=stores.ReplayTarget(waiting=0, takers=1)))
    session.replay = AsyncMock(side_effect=lambda held, message: waiting.remove(held.receipt))
    sessions = Mock(open=lambda place: contextlib.nullcontext(session))
    return DeadLetterManager(sessions, ReplayPolicy(gap_seconds=0), Mock())


async def test_causes_are_summarized():
    subjects = [f"acme/f{number // 2}" for number in range(16)]
    waiting = [
        stored(binary(knativeerrorcode="504", subject=subject), at(n)) for n, subject in enumerate(subjects)
    ]
    timeless = replace(stored(binary(knativeerrorcode="400")), timestamp=None)
    timeout, invalid = (await manager_of([timeless, *waiting]).status())["causes"]
    assert (timeout["cause"], timeout["count"], timeout["types"]) == ("timeout", 16, ["order.created"])
    assert (timeout["oldest"], timeout["newest"]) == (NOW.isoformat(), at(15).isoformat())
    assert timeout["subjects"] == subjects[:12:2]
    assert (invalid["count"], invalid["oldest"], invalid["newest"]) == (1, None, None)


@cases(
    ({}, True),
    ({"filter": "type=order.*,third_party=acme"}, True),
    ({"filter": "type=order"}, False),
    ({"filter": "class=transient, id=e-1"}, True),
    ({"maxAge": "2h"}, True),
    ({"maxAge": "30m"}, False),
    ({"minAge": "30m", "maxAge": "1d"}, True),
)
def test_filters_by_attributes_and_age(fields, is_meant):
    assert filters.parse_query(fields, count=1).matches(described(binary()), at(3600)) is is_meant


def test_validates_filters_and_reports_all_errors():
    for cause in (*CAUSES, "time*"):
        assert filters.parse_query({"filter": f"cause={cause}"}, count=1).wanted == {"cause": cause}
    with pytest.raises(InvalidEvent) as unknown:
        filters.parse_query({"filter": "cause=timout"}, count=1)
    wrong = {"filter": "colour=red", "maxAge": "soon", "count": filters.MAX_COUNT + 1, "limit": 5}
    with pytest.raises(InvalidEvent) as many:
        filters.parse_query(wrong, count=1)
    assert "allowed: subscriber_down" in unknown.value.details[0]
    assert [text.partition(":")[0] for text in many.value.details] == ["limit", "filter", "maxAge", "count"]


def test_replay_keeps_content_type_and_time():
    """An event without a time would count as the latest, and undo later decisions."""
    for headers, sent in [({}, "application/json"), ({"content-type": "text/csv"}, "text/csv")]:
        message = replayed(binary(b"{}", headers))
        assert message.content_type == message.headers["content-type"] == sent
    for mode, time in itertools.product((binary, structured), ({}, {"time": "2026-01-30T09:00:00Z"})):
        message = replayed(mode(**time))
        again = parse_http_event(((name, str(text)) for name, text in message.headers.items()), message.body)
        assert again.attributes["time"] == time.get("time", NOW.isoformat())


async def test_related_failures_are_replayed_gradually():
    failures = {"a": ("502", "f"), "b": ("502", "f"), "c": ("502", "g"), "d": ("503", "f"), "e": ("503", "f")}
    dead = (binary(id=id, knativeerrorcode=code, knativeerrordest=to) for id, (code, to) in failures.items())
    manager = manager_of(waiting := [*map(stored, dead)])
    for remaining in (["b"], []):
        await manager.replay_due()
        assert [message.message_id for message in waiting] == remaining


async def test_backlog_of_one_tenant_does_not_delay_other_replays():
    tenants = ["busy"] * 30 + ["quiet"]
    dead = (
        binary(id=f"{name}-{n}", thirdpartyid=name, knativeerrorcode="503") for n, name in enumerate(tenants)
    )
    report = await manager_of([*map(stored, dead)]).replay_due()
    assert [letter["event_id"] for letter in report.replayed] == [
        *(f"busy-{n}" for n in range(10)),
        "quiet-30",
    ]


COMMAND, INVOKE = "io.knative.lambda.command.function.deploy", "io.knative.lambda.invoke.async"
ENCODED_COMMAND = COMMAND.replace(".", "%2E", 1)
OF_ACME = {"thirdpartyid": "acme", "knativeerrorcode": "503"}
OTHER_FUNCTION = {"third_party_id": "shop", "parser_id": "orders"}


async def count_replays(letter):
    """Return whether the scheduled replay publishes a dead letter, and whether an operator's does."""
    scheduled = await manager_of([stored(letter)]).replay_due()
    manual = await manager_of([stored(letter)]).replay(
        stores.DeadLetterQueue.WAITING, filters.Query(), force=True
    )
    return len(scheduled.replayed), len(manual.replayed)


@pytest.mark.parametrize("mode", [binary, structured])
@cases(
    *sorted(MUTATING_TYPES),
    *(ENCODED_COMMAND, ENCODED_COMMAND.replace("%", "%25"), f" {COMMAND}", f'"{COMMAND}"'),
    *("io.knative.lambda.invoke.sync", "dev.knative.sources.ping"),
)
async def test_dead_letter_of_a_tenant_is_never_replayed_as_a_command(type, mode):
    assert await count_replays(mode(type=type, **OF_ACME)) == (0, 0)


@cases(
    another_spelling_of_type=(structured(Type=COMMAND, **OF_ACME), 0, 0),
    another_spelling_of_tenant=(structured(type=COMMAND, ThirdPartyId="acme"), 0, 0),
    nested_event=(structured(datacontenttype=STRUCTURED, data={"type": COMMAND}, **OF_ACME), 0, 0),
    invocation_by_subject=(binary(b"{}", type=INVOKE, subject="shop/orders", **OF_ACME), 0, 0),
    invocation_by_data=(structured(type=INVOKE, source="x", data=OTHER_FUNCTION, **OF_ACME), 0, 0),
    own_invocation=(binary(b"{}", type=INVOKE, subject="acme/orders", **OF_ACME), 1, 1),
    own_structured_invocation=(structured(type=INVOKE, subject="acme/orders", data={}, **OF_ACME), 1, 1),
    own_start=(binary(type=START_EVENT, subject="orders", **OF_ACME), 1, 1),
    start_in_another_tenant=(binary(type=START_EVENT, source="network.notifi.shop", **OF_ACME), 0, 1),
    custom_event=(binary(**OF_ACME), 1, 1),
    response=(binary(type="io.knative.lambda.response.success", holdsevents="true", **OF_ACME), 1, 1),
    command_of_a_trusted_sender=(binary(type=COMMAND, knativeerrorcode="503"), 1, 1),
)
async def test_replay_stays_within_what_the_tenant_may_publish(letter, scheduled, manual):
    assert await count_replays(letter) == (scheduled, manual)


async def test_folder_counts_exhausted_replays_as_poison(tmp_path):
    folder = FolderDeadLetterStore(
        FolderSettings(folder=tmp_path, target_url="http://broker.test", most_replays=3)
    )
    for replays in "023":
        await folder.put(stored(structured(replaycount=replays)))
    assert (await folder.depth(), await folder.poison_depth()) == (2, 1)


SINK, BODY = "knative-lambda-dlq-handler.ns.svc.cluster.local", b'{ "amount": 1.10 }'
REJECTED_EVENT = EVENT | {"id": "refused", "replaycount": "2"}
DATA = {"datacontenttype": "application/json", "data_base64": base64.b64encode(BODY).decode()}
ERROR_BODY = {"functionName": "f", "namespace": "ns", "error": {"code": "VALIDATION_ERROR", "message": "é"}}
REJECTION = ERROR_BODY | {"deadLetter": {"status": 422, "event": REJECTED_EVENT | DATA}}


def rejection_response(data=REJECTION, **more):
    """Returns a function's response to an event that it rejects permanently."""
    more |= {"source": "io.knative.lambda/f", "type": "io.knative.lambda.response.error"}
    body, headers = json.dumps(data).encode(), {"content-type": "application/json"}
    return binary(body, headers, traceparent="00-1-2-01", deadletter="true", **more)


@cases({}, {"knativeerrordest": f"http://{SINK}", "knativeerrorcode": "503"})
def test_rejected_event_becomes_permanent_dead_letter(more):
    letter = extract_rejected_event(rejection_response(**more), SINK)
    error_data = base64.b64encode(
        json.dumps(ERROR_BODY, ensure_ascii=False, separators=(",", ":")).encode()
    ).decode()
    failure = {"knativeerrorcode": "422", "knativeerrordest": "http://f.ns.svc.cluster.local"}
    failure["knativeerrordata"] = error_data
    assert letter.attributes == {**REJECTED_EVENT, **failure, "traceparent": "00-1-2-01"}
    assert (letter.body, letter.content_type, letter.structured) == (BODY, "application/json", False)
    assert (described(letter).category, described(letter).cause) == ("permanent", "validation_error")
    again = replayed(letter)
    assert (again.routing_key, again.body) == ("order.created", BODY)
    assert (again.headers["ce-id"], again.headers["ce-replaycount"]) == ("refused", "3")


def test_unusable_response_is_dead_lettered_itself():
    elsewhere = rejection_response(knativeerrordest="http://alerts.test/")
    cut = {"status": 422, "event": {"data_base64": ""}}
    for letter in (
        elsewhere,
        *map(rejection_response, (ERROR_BODY, [], "text", ERROR_BODY | {"deadLetter": cut})),
    ):
        assert extract_rejected_event(letter, SINK) is letter
    assert stored(elsewhere).headers["ce-deadletter"] == "true"
    assert replayed(elsewhere).headers.get("ce-deadletter") is None


CALL = {"function": "shop/prices", "type": "order.paid", "subject": None, "run_id": "1"}


@cases(
    ({"call": CALL}, "shop/prices", "order.paid"),
    ({"call": {**CALL, "subject": "order 17"}}, "shop/prices", "order 17"),
    ({"type": "io.knative.lambda.invoke.async", "subject": "shop/prices"}, "shop/prices", "invocation"),
    ({"type": "network.notifi.lambda.build.start", "subject": "a/b"}, "a/b", "build.start"),
    ({"type": "file.stored", "subject": "photos/1.png"}, "", "photos/1.png"),
    ({"type": None, "subject": None}, "", "an event without a type"),
)
def test_dead_letter_title_and_function(letter, function, title):
    letter = {"type": "network.notifi.lambda.parser.start", "subject": "prices", **letter}
    assert (display.function_of(letter), display.title_of(letter)) == (function, title)


@cases(
    ({"data": "plain"}, "plain"),
    ({"data": '{"a": "é"}'}, {"a": "é"}),
    ({"data": '{"id": "1", "data": "text"}', "content_type": STRUCTURED}, "text"),
    ({"data": '{"id": "1", "data_base64": "WzFd"}', "content_type": STRUCTURED}, [1]),
    ({"data": '{"id": "1"}', "content_type": STRUCTURED}, None),
    ({"data": "[1]", "content_type": STRUCTURED}, [1]),
    ({"data": '{"cut off', "content_type": STRUCTURED}, '{"cut off'),
    ({"data_base64": "/w=="}, "1 byte of binary data"),
)
def test_data_matches_handler_input(letter, data):
    assert display.data_of(letter) == data


# The connection to RabbitMQ, which closes idle ones.

CLOSED = ConnectionClosed(320, "closed")


def connection(outcomes):
    """Return a connection whose publishing ends with the next of these; None is a confirmation."""
    mock = AsyncMock(is_closed=False, connected=Mock())
    mock.channel.return_value = mock.get_exchange.return_value = mock
    mock.publish.side_effect = outcomes
    return mock


@cases(
    closed_meanwhile=([[None, CLOSED], [None]], None),
    a_new_one_fails=([[CLOSED]], ConnectionClosed),
    the_broker_refuses=([[None, DeliveryError(None, None)]], DeliveryError),
    the_broker_is_silent=([[None, TimeoutError()]], TimeoutError),
)
async def test_reconnects_only_stale_connection(outcomes, error, monkeypatch):
    granted, link = [*map(connection, outcomes)], rabbitmq_connections.ReconnectingConnection(None)
    monkeypatch.setattr(rabbitmq_connections, "connect", AsyncMock(side_effect=granted))
    with pytest.raises(error) if error else contextlib.nullcontext():
        for message in ("first", "second"):
            await link.publish(message, "exchange", "key", mandatory=True)
        assert (granted[0].close.called, granted[1].publish.call_args.args[0]) == (True, "second")
    assert [mock.publish.call_count for mock in granted] == [*map(len, outcomes)]
