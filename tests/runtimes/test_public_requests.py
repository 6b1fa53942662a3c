"""Tests what the wrapper accepts through the gateway: paths, events and authentication."""

import base64
import contextlib
import hmac
import select
import time

import pytest

from components.manifests.function import OWN_PATHS
from tests.runtimes.conftest import side_by_side
from tests.runtimes.process import EVENT, JSON, PATIENCE_SECONDS
from tests.support.waiting import eventually

OWN = "lambda-acme-p1.knative-lambda-local"
INSIDE = {"x-forwarded-for": "10.0.0.1", "host": f"{OWN}.svc.cluster.local"}
OUTSIDE = {**INSIDE, "host": "acme-p1.fn.example.com"}
TOKEN, KEY, BODY = "the-second-token-of-two", b"k" * 24, b"{}"
PUBLIC = {"FUNCTION_PUBLIC_URL": "https://acme-p1.fn.example.com"}
GUARDS = {
    "FUNCTION_TOKEN_FROM": "TOKENS",
    "TOKENS": f"the-first-token-of-two\n{TOKEN}\n",
    "FUNCTION_SIGNATURE_FROM": "KEYS",
    "KEYS": f"whsec_{'A' * 32} whsec_{base64.b64encode(KEY).decode()}",
}
BEARER = {"authorization": f"Bearer {TOKEN}"}


def signed(key=KEY, body=BODY, age=0):
    at = str(int(time.time()) - age)
    signature = base64.b64encode(hmac.digest(key, f"m1.{at}.".encode() + body, "sha256")).decode()
    return {"webhook-id": "m1", "webhook-timestamp": at, "webhook-signature": f"v1,b2xk v1,{signature}"}


WEB = {"HANDLER": "web:parser.app"}
UNAUTHENTICATED_CASES = {
    "a request": (OUTSIDE, 200),
    "an event": (OUTSIDE | EVENT, 403),
    "a whole event": (OUTSIDE | {"content-type": "Application/CloudEvents+json"}, 403),
    "one attribute": (OUTSIDE | {"ce-type": "t"}, 403),
    "one as CGI spells it": (OUTSIDE | {"ce_type": "t"}, 403),
    "the Broker": (INSIDE | EVENT, 200),
    "a Job": (EVENT, 200),
}


def status(function, headers):
    return function.request("POST", "/", BODY, JSON | headers).status


def test_platform_paths_reject_proxied_requests(common):
    function = common("web", **WEB, **PUBLIC)
    for path in ("health", "ready", "metrics"):
        responses = [
            function.request("GET", f"{OWN_PATHS}/{path}", None, headers) for headers in ({}, INSIDE, OUTSIDE)
        ]
        assert [response.status for response in responses] == [200, 403, 403], path


def test_only_cluster_may_send_events(common):
    function = common("web", **WEB, **PUBLIC)
    assert {
        name: (sent, status(function, sent)) for name, (sent, _) in UNAUTHENTICATED_CASES.items()
    } == UNAUTHENTICATED_CASES


def test_external_callers_need_token_or_signature(run):
    function = run("web", **WEB, **PUBLIC, **GUARDS)
    cases = {
        "nothing": ({}, 401),
        "a token": (BEARER, 200),
        "its beginning": ({"authorization": f"Bearer {TOKEN[:-1]}"}, 401),
        "an empty one": ({"authorization": "Bearer"}, 401),
        "one that is no ASCII": ({"authorization": f"Bearer {TOKEN[:-1]}ü"}, 401),
        "another scheme": ({"authorization": f"Basic {TOKEN}"}, 401),
        "a token with an event": (BEARER | EVENT, 403),
        "a signature": (signed(), 200),
        "by another key": (signed(key=b"x" * 24), 401),
        "of another body": (signed(body=b"[]"), 401),
        "an old one": (signed(age=400), 401),
        "one of the future": (signed(age=-400), 401),
        "of no time": (signed() | {"webhook-timestamp": "9" * 400}, 401),
        "the cluster": (INSIDE, 200),
    }
    assert {name: (sent, status(function, OUTSIDE | sent)) for name, (sent, _) in cases.items()} == cases
    headers = function.request("GET", "/", None, OUTSIDE).headers
    assert (headers["www-authenticate"], headers["access-control-allow-origin"]) == ("Bearer", "*")
    metrics = function.final_samples(f"{OWN_PATHS}/metrics")
    assert (metrics["invocations_total status=success"], metrics["invocations_total status=error"]) == (3, 0)


@pytest.mark.parametrize(("name", "text"), [("TOKENS", ""), ("TOKENS", "short"), ("KEYS", "whsec_c2hvcnQ=")])
def test_weak_secret_prevents_startup(launch, name, text):
    exit_status, message = launch("web", **WEB, **PUBLIC, **GUARDS | {name: text}).fatal_error()
    assert exit_status == 78
    assert message.startswith(f"{name} is not a valid secret for the public URL; expected ")


def send_head(function, headers, length, method="POST"):
    """Open a connection and send the head of a request with a body of this length; None: chunked."""
    framing = {"transfer-encoding": "chunked"} if length is None else {"content-length": length}
    lines = [f"{method} / HTTP/1.1", *(f"{name}: {value}" for name, value in (headers | framing).items())]
    peer = function.connect()
    peer.sendall("\r\n".join([*lines, "\r\n"]).encode())
    return peer


def read_status(peer):
    with peer.makefile("rb") as stream:
        return int(stream.readline().split()[1])


def test_rejects_before_body_and_closes_connection(common):
    function = common("web", **WEB, **PUBLIC, **GUARDS)
    cases = [
        ("POST", {}, 1_000_000, 401),
        ("POST", {}, None, 401),
        ("HEAD", {}, 10, 401),
        ("POST", {"expect": "100-continue"}, 10, 401),
        ("POST", {"authorization": "Bearer wrong"}, 10, 401),
        ("POST", signed(age=400), 10, 401),
        ("POST", signed() | {"webhook-signature": "v1,short"}, 10, 401),
        ("POST", BEARER | EVENT, 10, 403),
        ("POST", BEARER | {"host": "other.example.com", "expect": "100-continue"}, 10, 403),
    ]
    with contextlib.ExitStack() as stack:  # all at once, because Node.js closes each after an idle second
        peers = [
            stack.enter_context(send_head(function, OUTSIDE | headers, length, method))
            for method, headers, length, _ in cases
        ]
        responses = [stack.enter_context(peer.makefile("rb")).read() for peer in peers]
    assert [int(response.split()[1]) for response in responses] == [expected for *_, expected in cases]


def test_authenticated_caller_gets_100_continue(common):
    function = common("web", **WEB, **PUBLIC, **GUARDS)
    for credentials in (BEARER, signed()):
        with send_head(function, OUTSIDE | credentials | {"expect": "100-continue"}, len(BODY)) as peer:
            assert read_status(peer) == 100
            peer.sendall(BODY)
            assert read_status(peer) == 200


def test_rejection_reaches_caller_sending_large_body(common):
    function = common("web", **WEB, **PUBLIC, **GUARDS)
    assert function.request("POST", "/", bytes(5_000_000), OUTSIDE).status == 401


def test_connection_is_reused_after_clean_rejection(common):
    with common("web", **WEB, **PUBLIC, **GUARDS).http() as connection:
        for body, headers, expected in [(None, {}, 401), (b"[]", signed(), 401), (BODY, signed(), 200)]:
            connection.request("PUT", "/", body, OUTSIDE | headers)
            response = connection.getresponse()
            response.read()
            assert (response.status, response.will_close) == (expected, False)


@side_by_side()
def test_unverified_body_times_out_in_real_time(run):
    with send_head(run("web", **WEB, **PUBLIC, **GUARDS), OUTSIDE | signed(), 1000) as peer:
        assert read_status(peer) == 408


def test_unverified_bodies_share_memory_limit(run):
    size = 1_000_000
    function, body = run("web", **WEB, **PUBLIC, **GUARDS, MAX_BODY_BYTES=str(size)), b"x" * size
    with contextlib.ExitStack() as stack:
        peers = [stack.enter_context(send_head(function, OUTSIDE | signed(), size)) for _ in range(5)]
        for peer in peers:
            peer.sendall(body[:-1])
        assert read_status(select.select(peers, [], [], PATIENCE_SECONDS)[0][0]) == 503
        assert status(function, OUTSIDE | signed()) == 200
        assert function.request("PUT", "/", body, OUTSIDE | BEARER).status == 200

    def accepts_large_body():
        return function.request("PUT", "/", body, OUTSIDE | signed(body=body)).status == 200

    eventually(accepts_large_body)
    assert all(accepts_large_body() for _ in range(5))
