"""What passes the gateway: never the platform's paths, and from outside no events and no strangers."""

import base64
import hmac
import time

import pytest

from components.manifests.function import OWN_PATHS
from tests.runtimes.process import EVENT, JSON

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
ANYBODY = {
    "a request": (OUTSIDE, 200),
    "an event": (OUTSIDE | EVENT, 403),
    "a whole event": (OUTSIDE | {"content-type": "Application/CloudEvents+json"}, 403),
    "one attribute": (OUTSIDE | {"ce-type": "t"}, 403),
    "one as CGI spells it": (OUTSIDE | {"ce_type": "t"}, 403),
    "a host that begins as its own": (EVENT | INSIDE | {"host": f"{OWN}.example.com"}, 403),
    "the Broker": (INSIDE | EVENT, 200),
    "in capitals": (EVENT | INSIDE | {"host": OWN.upper()}, 200),
    "by a tag": (EVENT | INSIDE | {"host": f"canary-{OWN}.svc"}, 200),
    "the local platform": (EVENT | INSIDE | {"host": f"{OWN}.localhost:8080"}, 200),
    "a Job": (EVENT, 200),
}


def status(function, headers):
    return function.request("POST", "/", BODY, JSON | headers).status


def test_the_platforms_paths_are_for_probes_and_prometheus_alone(common):
    function = common("web", **WEB, **PUBLIC)
    for path in ("health", "ready", "metrics"):
        asked = [function.request("GET", f"{OWN_PATHS}/{path}", None, each) for each in ({}, INSIDE, OUTSIDE)]
        assert [each.status for each in asked] == [200, 403, 403], path


def test_anybody_sends_requests_to_a_public_function_and_only_the_cluster_events(common):
    function = common("web", **WEB, **PUBLIC)
    assert {name: (sent, status(function, sent)) for name, (sent, _) in ANYBODY.items()} == ANYBODY


def test_callers_from_outside_show_a_token_or_a_signature_and_strangers_make_no_call(run):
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
    assert function.request("GET", "/", None, OUTSIDE).headers["www-authenticate"] == "Bearer"
    found = function.samples(f"{OWN_PATHS}/metrics")
    assert (found["invocations_total status=success"], found["invocations_total status=error"]) == (3, 0)


@pytest.mark.parametrize(("name", "text"), [("TOKENS", ""), ("TOKENS", "short"), ("KEYS", "whsec_c2hvcnQ=")])
def test_a_function_does_not_start_with_a_guard_that_keeps_nobody_out(launch, name, text):
    ended, why = launch("web", **WEB, **PUBLIC, **GUARDS | {name: text}).last_words()
    assert ended == 78
    assert why.startswith(f"{name} cannot guard the public address; allowed: ")
