"""When a request is sent again, and how long an answer is waited for."""

import contextlib
import time
from types import SimpleNamespace

import pytest

from kubernetes_client import progress, retries
from kubernetes_client.kubeconfig import Connection
from kubernetes_client.rest import ApiError, Client, Unreachable
from tests.kubernetes_client.conftest import hanging
from tests.tinyserver import Answer, TinyServer, status

CALLS = {
    "GET": lambda client: client.get("/version"),
    "POST": lambda client: client.create("/api/v1/namespaces", {"kind": "Namespace"}),
    "PUT": lambda client: client.replace("/api/v1/namespaces/a", {}),
    "PATCH": lambda client: client.patch("/api/v1/namespaces/a", {}, "apply", fieldManager="m"),
    "DELETE": lambda client: client.delete("/api/v1/namespaces/a", {}),
}
OK = Answer(200, {"ok": True}, {"Connection": "close"})
WEBHOOK = (
    'Internal error occurred: failed calling webhook "vqueue.kb.io": failed to call webhook: Post '
    '"https://webhook-service.rabbitmq-system.svc:443/validate?timeout=10s": connect: connection refused'
)


@pytest.fixture(autouse=True)
def pauses(monkeypatch):
    """The seconds that are waited between tries. They move the clock, and pass at once."""
    asked = []
    clock = SimpleNamespace(sleep=asked.append, monotonic=lambda: time.monotonic() + sum(asked))
    monkeypatch.setattr(retries, "time", clock)
    return asked


def refusal(code, after=None, message="not now"):
    return Answer(code, {"message": message}, {"Retry-After": after} if after else {})


@pytest.mark.parametrize("method", CALLS)
@pytest.mark.parametrize(
    ("answer", "repeated"),
    [
        (refusal(429), "GET POST PUT PATCH DELETE"),
        (refusal(429, "0"), "GET POST PUT PATCH DELETE"),
        (refusal(503, "0"), "GET POST PUT PATCH DELETE"),
        (refusal(504, "0"), "GET PUT PATCH DELETE"),
        (refusal(503), "GET"),
        (refusal(500), "GET"),
        (refusal(400, "0"), ""),
    ],
)
def test_a_request_is_sent_again_where_that_does_no_harm(client, server, method, answer, repeated):
    server.answers = [answer, OK]

    if method in repeated:
        assert CALLS[method](client) == OK.body
        assert server.requests[0] == server.requests[1]
    else:
        with pytest.raises(ApiError, match="not now"):
            CALLS[method](client)
    assert [request.method for request in server.requests] == [method] * (1 + (method in repeated))


@pytest.mark.parametrize(
    ("method", "answer", "least"),
    [
        ("POST", refusal(429, "25"), [25, 25]),
        ("GET", refusal(429), [0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 10, 10, 10]),
        ("POST", refusal(500, message=WEBHOOK), [0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 10, 10, 10]),
        ("GET", refusal(500), [0.1, 0.2, 0.4]),
    ],
)
def test_pauses_are_as_told_or_grow_and_end_within_a_minute(client, server, pauses, method, answer, least):
    server.handler = lambda request: answer

    with pytest.raises(ApiError, match=answer.body["message"][:20]):
        CALLS[method](client)
    assert all(one <= pause <= 1.25 * one for one, pause in zip(least, pauses, strict=False))
    assert len(pauses) == len(least) or (10 in least and 45 < sum(pauses) <= 60)


@pytest.mark.parametrize("method", [method for method in CALLS if method != "GET"])
def test_a_write_waits_for_a_webhook_that_is_away_and_says_so(client, server, method):
    server.answers, told = [status(500, "InternalError", WEBHOOK)] * 3 + [OK], []

    with progress.receiving(told.append):
        assert CALLS[method](client) == OK.body
    assert (len(server.requests), told) == (4, [f"retrying: {WEBHOOK}"])


def waiting(server):
    return contextlib.closing(Client(lambda: Connection(url=server.url, namespace="default"), waits=True))


@pytest.mark.parametrize("method", CALLS)
def test_a_server_that_restarts_is_waited_for_if_it_answered_a_moment_ago(method):
    with TinyServer() as server, waiting(server) as client, contextlib.ExitStack() as later:
        server.answers = [OK]
        client.get("/version")
        server.stop()

        with progress.receiving(
            lambda _: later.enter_context(TinyServer(port=server.port)).answers.append(OK)
        ):
            assert CALLS[method](client) == OK.body


@pytest.mark.parametrize(("answers", "seconds"), [([], 0), ([OK], 60)])
def test_a_server_that_stays_away_is_waited_for_a_minute_after_its_last_answer(pauses, answers, seconds):
    with TinyServer() as server, waiting(server) as client:
        server.answers = [*answers]
        assert [client.get("/version") for _ in answers] == [each.body for each in answers]
        server.stop()

        with pytest.raises(Unreachable, match="refused"):
            client.get("/version")
    assert seconds / 2 <= sum(pauses) <= seconds * 1.01


@pytest.mark.parametrize("method", CALLS)
def test_a_server_that_hangs_is_given_up(client, server, monkeypatch, method):
    going = hanging(server, monkeypatch, seconds=0.05)

    with pytest.raises(Unreachable, match="no response from the API server"):
        CALLS[method](client)
    going.set()


def test_a_server_that_hangs_costs_one_long_wait_and_then_short_ones(client, server, monkeypatch, pauses):
    going = hanging(server, monkeypatch, seconds=0.1, doubtful=0.01)

    for passed, seconds in ((0, 0.1), (0, 0.01), (0, 0.01), (30, 0.1)):
        pauses.append(passed)
        with pytest.raises(Unreachable, match=rf"read timeout={seconds}\)"):
            client.get("/version")
    going.set()
