"""The promises that every delivery mode keeps, with the real control plane and real functions.

docs/operations/event-delivery.md lists what differs. Each function reports its invocations to a witness,
whose status decides how the invocation ends.
"""

import json
import uuid
from functools import partial

import httpx
import pytest

from components.manifests.function import START_EVENT
from tests.rabbitmq import delivery_modes
from tests.rabbitmq.subscribers import Subscriber
from tests.support.servers import serve_in_thread
from tests.support.waiting import eventually

CODE = """
import json
import os
import urllib.error
import urllib.request


def handler(event, context):
    request = urllib.request.Request(%r, json.dumps(event).encode(), {"ce-id": context.event.id})
    try:
        urllib.request.build_opener(urllib.request.ProxyHandler({})).open(request).close()
    except urllib.error.HTTPError as error:
        if error.code == 500:
            os._exit(1)
        raise (ConnectionError if error.code == 503 else ValueError)("on purpose") from None
    return event
"""
LIMIT = 2
RETRIES = {"once": {"attempts": 1}, "twice": {"attempts": 2, "errors": "all"}}


@pytest.fixture(scope="module")
def witness():
    server = Subscriber()
    with serve_in_thread(server):
        yield server
        server.release_all()


@pytest.fixture(scope="module")
def backend():
    with serve_in_thread(server := Subscriber()):
        yield server


@pytest.fixture(scope="module", params=["emulator", "amqp", "triggers"])
def platform(request, tmp_path_factory, witness, backend):
    folder = tmp_path_factory.mktemp("platform")
    with getattr(delivery_modes, request.param)(folder, request, backend.url) as platform:
        deploy(
            platform,
            witness,
            worker=["order.paid"],
            once=[],
            twice=[],
            alerts=["order.paid", "io.knative.lambda.response.error"],
        )
        yield platform
        witness.release_all()


def create_headers(event_type, subject, source="network.notifi.acme"):
    attributes = {"specversion": "1.0", "id": str(uuid.uuid4()), "type": event_type}
    return {
        f"ce-{name}": text for name, text in (attributes | {"source": source, "subject": subject}).items()
    }


def command(platform, name, function, **data):
    headers = create_headers(f"io.knative.lambda.command.{name}", f"acme/{function}", "test")
    metadata = {"namespace": "acme", "name": function}
    response = platform.api.post("/events", headers=headers, json={"metadata": metadata, **data})
    assert response.is_success, response.text


def deploy(platform, witness, **subscriptions):
    for function, types in subscriptions.items():
        spec = {
            "runtime": {"language": "python"},
            "source": {"type": "inline", "inline": {"code": CODE % f"{witness.url}/{function}"}},
            "scaling": {"maxReplicas": 1, "containerConcurrency": LIMIT},
            "on": types,
            "retries": RETRIES.get(function),
        }
        command(platform, "function.deploy", function, spec=spec)
    for function in subscriptions:
        eventually(
            lambda name=function: platform.api.get(f"/functions/acme/{name}").json()["phase"] == "ready", 180
        )
    platform.reconcile()


def send(platform, witness, subject, event_type=START_EVENT, statuses=(200,), **attributes):
    """Send an event to BROKER_URL, and return its ID."""
    headers = create_headers(event_type, subject) | {f"ce-{name}": text for name, text in attributes.items()}
    witness.answers[headers["ce-id"]] = list(statuses)
    response = httpx.post(platform.broker_url, headers=headers, json={"n": 7}, trust_env=False)
    assert response.status_code == 202, response.text
    return headers["ce-id"]


def find_invocations(witness, event_id):
    """Return the function and the witness's status of each invocation for an event."""
    with witness.lock:
        seen = list(zip(witness.paths, witness.seen, strict=True))
    return [(path[1:], status) for path, (name, status, *_) in seen if name == event_id]


def wait_for_dead_letter(platform, event_id):
    (dead_letter,) = eventually(
        lambda: [each for each in platform.list_dead_letters() if each["event_id"] == event_id], 120
    )
    return dead_letter


def wait_for_error_event(witness, event_id):
    """Return the data of the `response.error` that a subscriber gets for an event."""
    (body,) = eventually(lambda: [body for *_, body in witness.seen[:] if event_id.encode() in body])
    return json.loads(body)


def test_each_subscriber_gets_a_custom_event_and_only_the_failed_one_a_retry(platform, witness):
    witness.hold("/worker")
    event_id = send(platform, witness, "order-17", "order.paid", thirdpartyid="acme")
    witness.answers[event_id, "/worker"] = [503, 200]
    witness.release_all()

    eventually(lambda: ("worker", 200) in find_invocations(witness, event_id))

    assert sorted(find_invocations(witness, event_id)) == [("alerts", 200), ("worker", 200), ("worker", 503)]
    assert {body for name, *_, body in witness.seen if name == event_id} == {b'{"n": 7}'}


def test_permanent_failure_leaves_one_dead_letter_and_publishes_response_error(platform, witness, backend):
    event_id = send(platform, witness, "worker", statuses=[400])

    dead_letter = wait_for_dead_letter(platform, event_id)
    assert [dead_letter[name] for name in ("error_code", "cause", "category")] == [
        "422",
        "validation_error",
        "permanent",
    ]
    (outcome,) = eventually(lambda: backend.find_callbacks(event_id))
    assert outcome["error"] == {"code": "VALIDATION_ERROR", "message": "ValueError: on purpose"}
    assert wait_for_error_event(witness, event_id)["error"]["code"] == "VALIDATION_ERROR"
    assert find_invocations(witness, event_id) == [("worker", 400)]


def test_retryable_failure_gets_six_attempts_and_then_a_dead_letter(platform, witness, backend):
    event_id = send(platform, witness, "worker", statuses=[503])

    dead_letter = wait_for_dead_letter(platform, event_id)

    assert (dead_letter["reason"], dead_letter["category"]) == ("retry_exhausted", "transient")
    assert find_invocations(witness, event_id) == [("worker", 503)] * 6
    (outcome,) = eventually(lambda: backend.find_callbacks(event_id))
    assert (outcome["succeeded"], outcome["willReplay"]) == (False, True)
    assert wait_for_error_event(witness, event_id)["willReplay"] is True


def test_backend_gets_the_result(platform, witness, backend):
    event_id = send(platform, witness, "worker")

    (outcome,) = eventually(lambda: backend.find_callbacks(event_id))

    assert (outcome["tenant"], outcome["function"], outcome["result"]) == ("acme", "worker", {"n": 7})
    assert (outcome["revision"], outcome["event"].keys()) == (1, {"id", "source", "type", "correlationId"})


def test_function_chooses_its_attempts_and_retries_all_errors(platform, witness, backend):
    event_id = send(platform, witness, "twice", statuses=[400])

    assert wait_for_dead_letter(platform, event_id)["category"] == "transient"
    assert find_invocations(witness, event_id) == [("twice", 400)] * 2
    (outcome,) = eventually(lambda: backend.find_callbacks(event_id))
    assert (outcome["function"], outcome["willReplay"]) == ("twice", True)


def test_single_attempt_is_neither_retried_nor_replayed(platform, witness, backend):
    for status, code in ((503, "TRANSIENT_ERROR"), (400, "VALIDATION_ERROR"), (500, "RUNTIME_ERROR")):
        event_id = send(platform, witness, "once", statuses=[status])

        assert wait_for_dead_letter(platform, event_id)["category"] == "permanent"
        assert find_invocations(witness, event_id) == [("once", status)]
        (outcome,) = eventually(partial(backend.find_callbacks, event_id))
        assert (outcome["error"]["code"], outcome["willReplay"]) == (code, False)
        assert (outcome["revision"], "type" in outcome["event"]) == (1, True)

    during_restart = send(platform, witness, "once")
    assert eventually(lambda: backend.find_callbacks(during_restart), 120)[0]["succeeded"]


def test_concurrency_limit_holds_and_a_backlog_delays_no_other_function(platform, witness):
    witness.hold("/worker")
    event_ids = [send(platform, witness, "worker") for _ in range(20)]
    eventually(lambda: witness.running["/worker"] == LIMIT)

    other = send(platform, witness, "alerts")

    eventually(lambda: find_invocations(witness, other))
    witness.release_all()
    eventually(lambda: set(event_ids) <= set(witness.delivered()))
    assert [len(find_invocations(witness, event_id)) for event_id in event_ids] == [1] * 20
    assert witness.peak["/worker"] == LIMIT


def test_new_function_does_not_get_the_backlog_of_a_deleted_one(platform, witness):
    deploy(platform, witness, doomed=[])
    witness.hold("/doomed")
    event_ids = [send(platform, witness, "doomed") for _ in range(20)]
    eventually(lambda: witness.running["/doomed"] == LIMIT)

    command(platform, "service.delete", "doomed")
    platform.reconcile()
    deploy(platform, witness, doomed=[])
    witness.release_all()

    new = send(platform, witness, "doomed")
    eventually(lambda: find_invocations(witness, new))
    assert len(set(event_ids) & set(witness.delivered())) <= LIMIT
    assert not [each for each in platform.list_dead_letters() if each["event_id"] in event_ids]
