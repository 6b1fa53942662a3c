"""Tests request retries and response timeouts."""

import contextlib
import itertools
import time
from urllib.parse import urlsplit

import pytest

from kn_common.kubernetes_client import progress
from kn_common.kubernetes_client.kubeconfig import Connection
from kn_common.kubernetes_client.rest import ApiError, Client, Unreachable
from tests.kubernetes_client.conftest import make_hang
from tests.support.tinyserver import Response, TinyServer, status

pytestmark = pytest.mark.virtual_clock

CALLS = {
    "GET": lambda client: client.get("/version"),
    "POST": lambda client: client.create("/api/v1/namespaces", {"kind": "Namespace"}),
    "PUT": lambda client: client.replace("/api/v1/namespaces/a", {}),
    "PATCH": lambda client: client.patch("/api/v1/namespaces/a", {}, "apply", fieldManager="m"),
    "DELETE": lambda client: client.delete("/api/v1/namespaces/a", {}),
}
OK = Response(200, {"ok": True}, {"Connection": "close"})
WEBHOOK = (
    'Internal error occurred: failed calling webhook "vqueue.kb.io": failed to call webhook: Post '
    '"https://webhook-service.rabbitmq-system.svc:443/validate?timeout=10s": connect: connection refused'
)


def error_response(code, after=None, message="not now"):
    return Response(code, {"message": message}, {"Retry-After": after} if after else {})


@pytest.mark.parametrize("method", CALLS)
@pytest.mark.parametrize(
    ("answer", "repeated"),
    [
        (error_response(429), "GET POST PUT PATCH DELETE"),
        (error_response(429, "0"), "GET POST PUT PATCH DELETE"),
        (error_response(503, "0"), "GET POST PUT PATCH DELETE"),
        (error_response(504, "0"), "GET PUT PATCH DELETE"),
        (error_response(503), "GET"),
        (error_response(500), "GET"),
        (error_response(400, "0"), ""),
    ],
)
def test_retries_only_when_safe(client, server, method, answer, repeated):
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
        ("POST", error_response(429, "25"), [25, 25]),
        ("GET", error_response(429), [0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 10, 10, 10]),
        ("POST", error_response(500, message=WEBHOOK), [0.1, 0.2, 0.4, 0.8, 1.6, 3.2, 6.4, 10, 10, 10]),
        ("GET", error_response(500), [0.1, 0.2, 0.4]),
    ],
)
def test_backoff_honors_retry_after_and_limit(client, server, method, answer, least):
    request_times = []
    server.handler = lambda request: request_times.append(time.monotonic()) or answer

    with pytest.raises(ApiError, match=answer.body["message"][:20]):
        CALLS[method](client)
    pauses = [later - earlier for earlier, later in itertools.pairwise(request_times)]
    assert all(minimum <= pause <= 1.26 * minimum for minimum, pause in zip(least, pauses, strict=False))
    assert len(pauses) == len(least) or (10 in least and 45 < sum(pauses) <= 60)


@pytest.mark.parametrize("method", [method for method in CALLS if method != "GET"])
def test_write_retries_unavailable_webhook(client, server, method):
    server.answers, reports = [status(500, "InternalError", WEBHOOK)] * 3 + [OK], []

    with progress.receiving(reports.append):
        assert CALLS[method](client) == OK.body
    assert (len(server.requests), reports) == (4, [f"retrying: {WEBHOOK}"])


def test_create_waits_until_a_new_quota_is_counted(client, server):
    unknown, exceeded = (f"forbidden: {state} quota: q" for state in ("status unknown for", "exceeded"))
    server.answers = [status(403, "Forbidden", unknown), status(403, "Forbidden", exceeded), OK]

    with pytest.raises(ApiError, match="exceeded"):
        CALLS["POST"](client)


def waiting_client(server):
    return contextlib.closing(Client(lambda: Connection(url=server.url, namespace="default"), waits=True))


@pytest.mark.parametrize("method", CALLS)
def test_waits_for_restarting_server(method, nobody):
    port = urlsplit(nobody).port
    with TinyServer(port=port) as server, waiting_client(server) as client, contextlib.ExitStack() as later:
        server.answers = [OK]
        client.get("/version")
        server.stop()

        with progress.receiving(lambda _: later.enter_context(TinyServer(port=port)).answers.append(OK)):
            assert CALLS[method](client) == OK.body


@pytest.mark.parametrize(("answers", "seconds"), [([], 0), ([OK], 60)])
def test_waits_one_minute_after_last_response(answers, seconds, nobody):
    started_at = time.monotonic()
    with TinyServer(port=urlsplit(nobody).port) as server, waiting_client(server) as client:
        server.answers = [*answers]
        assert [client.get("/version") for _ in answers] == [response.body for response in answers]
        server.stop()

        with pytest.raises(Unreachable, match="refused"):
            client.get("/version")
    assert seconds / 2 <= time.monotonic() - started_at <= seconds + 0.1


@pytest.mark.parametrize("method", CALLS)
def test_hanging_server_times_out(client, server, monkeypatch, method):
    release = make_hang(server, monkeypatch, seconds=0.05)

    with pytest.raises(Unreachable, match="no response from the API server"):
        CALLS[method](client)
    release.set()


def test_timeout_shortens_after_hang(client, server, monkeypatch):
    release = make_hang(server, monkeypatch, seconds=0.1, doubtful=0.01)

    for passed, seconds in ((0, 0.1), (0, 0.01), (0, 0.01), (30, 0.1)):
        time.sleep(passed)
        with pytest.raises(Unreachable, match=rf"read timeout={seconds}\)"):
            client.get("/version")
    release.set()
