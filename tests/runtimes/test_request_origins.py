"""Which requests count as internal, with the headers as Knative's queue-proxy passes them on."""

import pytest

from tests.runtimes.process import EVENT, JSON
from tests.runtimes.test_public_requests import BEARER, GUARDS, OWN, PUBLIC, WEB

INNER, PUBLIC_HOST, CUSTOM = f"{OWN}.svc.cluster.local", "acme-p1.fn.example.com", "shop.example.org"
PROBE = {"k-kubelet-probe": "x"}


def proxied(host, *, mapping="", activator=False, sent=None):
    """Return the headers that reach the wrapper for a request to a cluster-local host.

    This follows Knative Serving: MakeIngress of a DomainMapping, RewriteHostIn in the activator, and
    RewriteHostOut in queue-proxy's ProxyHandler.
    """
    headers = {"host": host, "x-forwarded-for": "192.0.2.7, 10.0.0.1", **(sent or {})}
    if mapping:
        headers["k-original-host"] = mapping
    if activator:
        headers.setdefault("k-original-host", host)
        headers |= {"host": "10.0.0.9:8012", "k-proxy-request": "activator"}
    if "k-kubelet-probe" not in headers and "k-original-host" in headers:
        headers["host"] = headers.pop("k-original-host")
    return headers


def mapped(host):
    """Return each form in which a request by a DomainMapping of this host can arrive."""
    return [
        proxied(INNER, mapping=host, activator=activator, sent=sent)
        for activator in (False, True)
        for sent in ({}, PROBE, {"k-original-host": INNER}, PROBE | {"k-original-host": INNER})
    ]


CLUSTER_HOSTS = [
    INNER,
    f"{INNER}.:80",
    OWN,
    OWN.upper(),
    f"{OWN}.svc",
    f"{OWN}.svc.k8s.corp.example",
    f"{OWN}.localhost:8080",
    f"stable-{INNER}",
    f"canary-{OWN}.svc",
    f"r12-{OWN}.svc.k8s.corp.example",
    "lambda-acme-p1-00001.knative-lambda-local.localhost",
    "lambda-acme0cc175b9c0f1b6a831c399e269772661-private.knative-lambda-local.svc.cluster.local",
]
INTERNAL = [
    *(proxied(host, activator=activator) for host in CLUSTER_HOSTS for activator in (False, True)),
    {"host": "127.0.0.1:8080", "user-agent": "kube-probe/1.34", "k-kubelet-probe": "queue"},
    {"host": "10.42.0.9:8080", "user-agent": "Prometheus/3.5.0"},
    {"host": "[fd00::9]:8080"},
    {"host": "localhost:9000"},  # a port-forward to the wrapper
    {"host": "localhost:9000", "x-forwarded-for": "127.0.0.1"},  # one to queue-proxy
    {"host": INNER},
]
UNPROVEN = [
    *mapped(CUSTOM),
    {"host": CUSTOM},
    {"host": INNER, "k-original-host": CUSTOM},
    {"host": "127.0.0.1", "k-original-host": INNER},
    # A proxy on the way has removed K-Original-Host, as `Connection: K-Original-Host` asks it to.
    proxied(INNER, sent=PROBE),
    proxied(INNER, sent={"user-agent": "kube-probe/1.34"}),
    proxied("10.0.0.9:8012"),
    proxied("localhost"),
    proxied(""),
    proxied(f"{OWN}.example.com"),
    proxied(f"{OWN}.svcs.example.com"),
    proxied(f"x{OWN}"),
    proxied("other.knative-lambda-local.svc.example.com"),
    proxied("acme-p1.localhost:8080"),
    proxied(f"{CUSTOM},{INNER}"),
    proxied("lambda-acme-p1-" * 2000),
]
KINDS = {
    "event handler": ("url", {}),
    "private web function": ("web", WEB),
    "public web function": ("web", WEB | PUBLIC | GUARDS),
}


def statuses(function, requests, headers):
    return {
        repr(request)[:300]: function.request("POST", "/", b"{}", JSON | headers | request).status
        for request in requests
    }


def assert_all(expected, function, requests, headers):
    actual = statuses(function, requests, headers)
    assert actual == dict.fromkeys(actual, expected)


@pytest.mark.parametrize("kind", KINDS)
def test_internal_callers_need_no_token(common, kind):
    code, variables = KINDS[kind]
    for headers in (EVENT, {}):
        assert_all(200, common(code, **variables), INTERNAL, headers)


@pytest.mark.parametrize("kind", KINDS)
def test_rejects_requests_not_proven_internal(common, kind):
    code, variables = KINDS[kind]
    for headers in (EVENT, {}, BEARER):
        assert_all(403, common(code, **variables), UNPROVEN, headers)


@pytest.mark.parametrize("kind", ["event handler", "private web function"])
def test_private_revision_rejects_former_public_host(common, kind):
    code, variables = KINDS[kind]
    assert_all(403, common(code, **variables), mapped(PUBLIC_HOST), {})


def test_public_host_always_requires_token(common):
    function = common("web", **WEB | PUBLIC | GUARDS)
    requests = [*mapped(PUBLIC_HOST), {"host": PUBLIC_HOST}, proxied(f"{PUBLIC_HOST.upper()}.:443")]
    for headers, expected in [({}, 401), (BEARER, 200), (BEARER | EVENT, 403)]:
        assert_all(expected, function, requests, headers)


def test_custom_server_is_guarded(run):
    function = run("own_server", HANDLER="web:Procfile", **PUBLIC | GUARDS)
    assert_all(401, function, mapped(PUBLIC_HOST), {})
    assert_all(403, function, UNPROVEN, BEARER)
    hosts = {function.request("GET", "/", None, headers | BEARER).data[3] for headers in mapped(PUBLIC_HOST)}
    assert hosts == {PUBLIC_HOST}


def test_extra_hosts_require_same_authentication(run):
    function = run("web", **WEB | PUBLIC | GUARDS, FUNCTION_EXTRA_HOSTS=f"example.org, {CUSTOM.upper()}")
    for headers, expected in [({}, 401), (BEARER, 200), (BEARER | EVENT, 403)]:
        assert_all(expected, function, [*mapped(CUSTOM), *mapped("example.org")], headers)
    assert_all(403, function, mapped("www.example.org"), BEARER)


@pytest.mark.parametrize("hosts", [CUSTOM, "*"])
def test_extra_host_serves_no_events_or_metrics(run, hosts):
    function = run("url", FUNCTION_EXTRA_HOSTS=hosts)
    for headers in mapped(CUSTOM):
        assert function.request("GET", "/", None, headers).data["requestContext"]["domainName"] == CUSTOM
        assert [function.request("GET", path, None, headers).status for path in ("/health", "/metrics")] == [
            403,
            403,
        ]
    assert_all(403, function, mapped(CUSTOM), EVENT)
    assert_all(200, function, INTERNAL, EVENT)
