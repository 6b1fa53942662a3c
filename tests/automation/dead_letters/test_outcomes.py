"""The outcome event of a dead letter, and the failures that a single attempt makes permanent."""

import json

from automation.consumer.function_responses import add_outcome, forbid_retries
from automation.consumer.http_client import HttpResponse
from automation.dead_letters.causes import OVERFLOW_RESPONSE
from automation.dead_letters.model import failure_attributes, to_stored_message
from automation.dead_letters.outcomes import build_outcome
from automation.events.field_readers import header_attributes
from automation.events.http_event import HttpEvent
from automation.events.model import FunctionId
from automation.events.outcome_events import ERROR, SUCCESS, TIMEOUT
from automation.invocations.chains import extend_chain
from automation.invocations.subscribers import Subscribers, Subscription
from components.manifests.function import START_EVENT
from components.naming.event_paths import FUNCTION_DELIVERY_PATH, START_EVENTS_PATH
from tests.automation.factories import NOW
from tests.automation.tables import cases

PAY = FunctionId("acme", "pay")
START = {
    "specversion": "1.0",
    "id": "start-1",
    "source": "network.notifi.acme",
    "type": START_EVENT,
    "subject": "pay",
    "invocation": '{"id": "order 1", "source": "shop", "subject": null}',
}
RESPONSE = b'{"functionName":"f","error":{"code":"TRANSIENT_ERROR","message":"the \\"bank\\" is down"}}'


def report(status=500, body=RESPONSE, url=f"http://{PAY.name}.ns.svc", retries=5, replays=True, **attributes):
    """Return the attributes and the data of a dead letter's outcome event."""
    attributes = START | failure_attributes(status, url, body) | attributes
    event = HttpEvent(attributes=attributes, content_type="", body=b'{"contextId": "c"}', structured=False)
    stored = to_stored_message(event, retries=retries, most_replays=3, now=NOW)
    outcome = build_outcome(stored, NOW, most_replays=3, has_automatic_replay=replays)
    return outcome and header_attributes(outcome.headers) | json.loads(outcome.body)


def test_outcome_names_the_source_the_type_and_the_revision_that_has_responded():
    body = RESPONSE.replace(b'"f",', b'"f","knativeRevision":"f-00002",')
    final = forbid_retries(HttpResponse(500, {"ce-type": ERROR}, body))
    original = '{"id": "17", "source": "chain", "type": "block.mined"}'

    for outcome in (report(body=body, invocation=original), report(422, final.body, invocation=original)):
        assert (outcome["causationsource"], outcome["causationtype"]) == ("chain", "block.mined")
        assert outcome["knativeRevision"] == "f-00002"
    assert "knativeRevision" not in report(body=json.dumps({"error": body.decode()}).encode())


def test_outcome_names_the_original_event_and_the_error():
    outcome = report()
    assert (outcome["type"], outcome["causationid"], outcome["thirdpartyid"]) == (ERROR, "order 1", "acme")
    assert outcome["error"] == {"code": "TRANSIENT_ERROR", "message": 'the "bank" is down', "retryable": True}
    assert report(504, b"")["type"] == TIMEOUT
    assert set(report(body=json.dumps({"error": "é" * 900}).encode())["error"]["message"]) == {"é"}
    name = FunctionId("acme", "pay_eu").renamed().name
    assert report(url=f"http://{name}.ns.svc", subject="pay_eu")["subject"] == name


@cases(
    ({}, True),
    ({"url": f"http://builder{START_EVENTS_PATH}"}, True),
    ({"url": f"http://builder{FUNCTION_DELIVERY_PATH.format_map(vars(PAY))}?attempts=1"}, True),
    ({"replaycount": "3"}, False),
    ({"replays": False}, False),
    ({"thirdpartyid": "other"}, False),
    ({"status": 424, "url": "", "body": b""}, False),
)
def test_scheduler_gets_only_the_outcome_that_no_replay_follows(failure, will_replay):
    outcome = report(**failure)
    assert (outcome["willReplay"], outcome.get("contextId")) == (will_replay, None if will_replay else "c")


@cases(
    (b"cannot connect to builder.ns.svc:80: TimeoutError()", "cannot connect to the function"),
    (b"cannot connect to f:80: OSError(113, \"failed ('10.0.0.7', 80)\")", "cannot connect to the function"),
    (b"no response within 330 seconds", "no response within 330 seconds"),
    (
        b"the connection was closed before the response ended: [Errno 104] reset by 10.0.0.7",
        "the connection was closed before the response ended",
    ),
    (b"invalid response: Expected HTTP/", "invalid response"),
)
def test_outcome_names_a_failed_connection_without_its_address(stored_reason, reason):
    message = f"the last attempt failed: {reason}"
    assert report(0, stored_reason)["error"] == report(500, b"")["error"] | {"message": message}


@cases((500, b""), (500, b"cannot connect to the database"), (503, b"no response within 5 seconds"))
def test_outcome_names_a_status_that_a_server_has_sent(status, body):
    assert report(status, body)["error"]["message"] == f"the last attempt failed with status {status}"


def test_dead_letters_without_an_unreported_invocation_have_no_outcome():
    assert report(422) is None, "the function has reported it"
    assert report(429, OVERFLOW_RESPONSE, retries=0) is None, "overflow has not failed"
    assert report(url="http://knative-lambda-builder/") is None, "a copy for another receiver"
    assert report(type=ERROR) is None, "a callback has failed"


def test_failures_of_failure_subscribers_invoke_nobody():
    subscribers, chat, pager = Subscribers(), FunctionId("acme", "chat"), FunctionId("acme", "pager")
    subscribers.replace(dict.fromkeys((chat, pager), Subscription(json.dumps([{"type": ERROR}]))))
    own_error = {"type": ERROR, "source": "f", "thirdpartyid": "acme"}
    handling = extend_chain(chat, report())
    downstream = extend_chain(PAY, {"type": "message.requested", **handling})

    assert subscribers.matching(report()) == subscribers.matching(own_error | downstream) == [chat, pager]
    for event in (report(**handling), own_error | handling, report(**downstream)):
        assert subscribers.matching(event) == []


@cases(
    (500, {"ce-type": ERROR}, RESPONSE, "TRANSIENT_ERROR"),
    (504, {}, b"request timeout", "TIMEOUT_ERROR"),
    (502, {}, b"EOF", "RUNTIME_ERROR"),
    (503, {}, b"reset reason: connection termination", "RUNTIME_ERROR"),
)
def test_single_attempt_makes_a_failure_of_the_handler_final(status, headers, body, code):
    response = forbid_retries(HttpResponse(status, headers, body))
    outcome = report(response.status, response.body)
    assert (outcome["error"]["code"], outcome["willReplay"]) == (code, False)


@cases(
    (0, {}, b"cannot connect"),
    (404, {}, b""),
    (429, {}, b""),
    (502, {}, b"dial tcp 10.0.0.1:8012: i/o timeout"),
    (503, {}, b"no healthy upstream"),
    (503, {"ce-type": ERROR}, b"the instance is shutting down"),
    (504, {}, b"activator request timeout"),
)
def test_single_attempt_keeps_the_retries_of_an_event_that_reached_no_handler(status, headers, body):
    assert forbid_retries(HttpResponse(status, headers, body)).status == status


def test_plain_success_becomes_a_response_event():
    response = add_outcome(PAY, {}, json.dumps(START).encode(), HttpResponse(201, {}, b"[1]"), NOW)
    assert (response.headers["ce-type"], response.headers["ce-causationid"]) == (SUCCESS, "order%201")
    assert json.loads(response.body)["result"] == {"statusCode": 201, "body": [1]}
    assert add_outcome(PAY, {}, b"", response, NOW) is response


def test_plain_result_above_the_limit_is_a_failed_outcome_without_a_retry():
    response = add_outcome(PAY, {}, json.dumps(START).encode(), HttpResponse(200, {}, bytes(65_537)), NOW)
    assert (response.status, response.headers["ce-type"]) == (200, "io.knative.lambda.response.error")
    assert "at most 65536" in json.loads(response.body)["error"]["message"]
