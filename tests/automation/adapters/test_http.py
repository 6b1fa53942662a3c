"""Requests to the Broker, the scheduler, dead letters, functions' gateways and identity providers."""

import contextlib
import threading
import time
from concurrent.futures import ThreadPoolExecutor
from dataclasses import replace
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from urllib3 import HTTPHeaderDict

from automation.adapters.http import event_sinks, function_client
from automation.adapters.http.dead_letters import DeadLetterClient, HttpDeadLetterSink
from automation.adapters.http.event_sinks import FailFastSink, HttpSink
from automation.adapters.http.function_client import HttpFunctions
from automation.adapters.http.identity_provider import fetch_jwks
from automation.adapters.http.proxy import proxied_pool
from automation.errors import BacklogFull, DependencyUnavailable
from automation.invocations.responses import MAX_RESPONSE_BYTES, InvocationInterrupted, ResponseWithheld
from automation.invocations.web_requests import WebRequest
from automation.outbox.cloudevents import Message
from automation.outbox.sinks import EventRejected
from components.settings.delivery import DeliverySettings
from tests.automation.environments import settings
from tests.automation.tables import cases, expect_error
from tests.support.servers import serve_in_thread
from tests.support.tinyserver import Response

MESSAGE = Message(body=b'{"id":"1"}', content_type="application/cloudevents+json")


@cases(([301, 401, 404, 429, 500, 503], DependencyUnavailable), ([400, 413, 415, 422], EventRejected))
def test_classifies_statuses_as_retryable_or_permanent(statuses, error, server, closed):
    events, dead_letters = (
        closed(HttpSink(server.url, 5)),
        closed(HttpDeadLetterSink(server.url, connections=1)),
    )
    server.answers = [*map(Response, (202, *statuses, statuses[-1]))]
    events.send(MESSAGE)
    for status in statuses:
        with expect_error(str(status), error):
            events.send(MESSAGE)
    sent = server.requests[0]
    assert (sent.body, HTTPHeaderDict(sent.headers)["content-type"]) == ({"id": "1"}, MESSAGE.content_type)
    assert server.connections == 1
    with expect_error(str(status), error):
        dead_letters.store({}, b"")


@pytest.mark.virtual_clock
def test_scheduler_breaker_opens_after_five_failures(server, closed):
    tries, server.handler = [], lambda _: Response(503)
    webhook = event_sinks.scheduler_sink(settings(delivery=DeliverySettings(scheduler_uri=server.url)))
    closed(webhook.sink)
    for seconds in (*[0] * 8, 59.9, 0.1):
        time.sleep(seconds)
        with pytest.raises(DependencyUnavailable):
            webhook.send(MESSAGE)
        tries.append(len(server.requests))
    assert tries == [1, 2, 3, 4, 5, 5, 5, 5, 5, 6]


def test_dead_letter_requests_are_passed_through(server, closed):
    server.answers = [Response(200), Response(409, {"error": "in use"})]
    closed(HttpDeadLetterSink(server.url, connections=1)).store({"ce-id": "1"}, b"body")
    response = closed(DeadLetterClient(f"{server.url}/", connections=1)).forward(
        "GET", "/dead?count=1", {}, b""
    )
    assert (response.status, response.body) == (409, b'{"error": "in use"}')
    requests = [(request.method, request.path, request.query, request.body) for request in server.requests]
    assert requests == [("POST", "/", {}, "body"), ("GET", "/dead", {"count": "1"}, None)]


NAME = "lambda-acme-greeter"


def gateway(url):
    function_url = f"http://{{name}}.{{namespace}}.localhost:{url.rpartition(':')[2]}"
    return HttpFunctions(settings(environment="local", function_url=function_url))


@cases(
    (partial(HttpSink, seconds=5), lambda sink: sink.send(MESSAGE), "did not respond: Connection refused"),
    (
        partial(DeadLetterClient, connections=1),
        lambda it: it.forward("GET", "/", {}, b""),
        "dead-letter service did not respond: Connection refused",
    ),
    (gateway, lambda functions: functions.call(NAME, MESSAGE, 5), "could not be reached"),
)
def test_unavailable_server_is_retryable(adapter, ask, problem, nobody, closed):
    with expect_error(problem, DependencyUnavailable):
        ask(closed(adapter(nobody)))


@pytest.mark.parametrize("status", [302, 503])
def test_web_request_stays_at_its_function_and_returns_any_response(status, server, closed):
    server.answers = [Response(status, {"page": 1}, {"location": f"{server.url}/elsewhere"})]
    request = WebRequest(method="PUT", path="//other/a?b=1", headers=[("x-customer", "17")], body=b"{}")

    response = closed(gateway(server.url)).request(NAME, request, 5)

    (received,) = server.requests
    headers = {name.lower(): value for name, value in received.headers.items()}
    assert (response.status, received.method, received.query) == (status, "PUT", {"b": "1"})
    assert (headers["x-customer"], headers["host"].partition(".")[0]) == ("17", NAME)


def test_invocation_waits_for_a_restarting_instance(server, closed):
    refused = Response(502, b"dial tcp 127.0.0.1:8080: connect: connection refused\n")
    server.answers = [refused, refused, Response(200, {})]

    assert closed(gateway(server.url)).call(NAME, MESSAGE, 30).status == 200


def test_sink_error_has_the_message_without_its_json(server, closed):
    server.answers = [Response(503, {"error": "RabbitMQ is away", "error_type": "system_error"})]
    with pytest.raises(DependencyUnavailable, match=r"did not accept the event: 503 RabbitMQ is away$"):
        closed(HttpSink(server.url, 5)).send(MESSAGE)


@pytest.mark.parametrize(
    ("status", "has_sender", "error"),
    [(400, True, EventRejected), (429, True, BacklogFull), (429, False, DependencyUnavailable)],
)
async def test_async_send_reports_the_response(status, has_sender, error, server):
    server.answers, message = [Response(202), Response(status)], replace(MESSAGE, has_sender=has_sender)
    with contextlib.closing(FailFastSink(server.url, 60, 2)) as sink:
        await sink.send_async(message)
        with pytest.raises(error):
            await sink.send_async(message)


async def test_async_send_without_a_response_is_an_error(nobody):
    with (
        contextlib.closing(FailFastSink(nobody, 60, 2)) as sink,
        pytest.raises(DependencyUnavailable, match="did not respond"),
    ):
        await sink.send_async(MESSAGE)


@pytest.mark.virtual_clock
def test_only_one_sender_waits_during_an_outage(server, closed):
    sink, arrived, recovered = closed(FailFastSink(server.url, 30, 2)), threading.Event(), threading.Event()

    def respond(request):
        if len(server.requests) == 1:
            time.sleep(event_sinks._SLOW_FAILURE_SECONDS)
            return Response(503, {"error": "away"})
        arrived.set()
        recovered.wait(30)
        return Response(202)

    server.handler = respond
    with expect_error("away", DependencyUnavailable):
        sink.send(MESSAGE)
    with ThreadPoolExecutor(1) as pool:
        probe = pool.submit(sink.send, MESSAGE)
        assert arrived.wait(30)
        with expect_error("away", DependencyUnavailable):
            sink.send(MESSAGE)
        recovered.set()
        probe.result()
    sink.send(MESSAGE)
    assert len(server.requests) == 3


@cases(422, 502)
def test_invokes_and_probes_by_host_name(status, server, closed):
    functions = closed(gateway(server.url))
    server.answers = [Response(status, "no", {"Ce-Type": "t"}), Response(200)]
    response = functions.call(NAME, MESSAGE, 5)
    assert (response.status, response.headers["ce-type"], response.body) == (status, "t", b'"no"')
    assert (functions.unreachable_reason(NAME), server.requests[1].path) == ("", "/health")
    host = f"{NAME}.knative-lambda-local.localhost:{server.port}"
    assert [request.headers["host"] for request in server.requests] == [host, host]


@cases(
    (lambda it: it.respond_with(502, b"EOF"), InvocationInterrupted, "the gateway returned 502"),
    (lambda it: it.break_off, InvocationInterrupted, "was interrupted"),
    (
        lambda it: it.respond_with(200, bytes(MAX_RESPONSE_BYTES + 1), Ce_Type="t"),
        ResponseWithheld,
        "exceeds the limit of 4194304",
    ),
)
def test_incomplete_response_raises_specific_error(how, error, problem, faults, closed):
    faults.fail("POST", "/", how(faults))
    with expect_error(problem, error):
        closed(gateway(faults.url)).call(NAME, MESSAGE, 30)


def test_slow_response_times_out(faults, closed):
    def drip(handler):
        handler.wfile.write(b"HTTP/1.1 200 OK\r\nCe-Type: t\r\nContent-Length: 100000\r\n\r\n")
        with contextlib.suppress(OSError):
            while not faults.ended.wait(0.02):
                handler.wfile.write(b".")

    for how in (faults.stall, drip):
        faults.fail("POST", "/", how, times=1)
        assert closed(gateway(faults.url)).call(NAME, MESSAGE, 0.3) is None


@cases(
    is_busy=(lambda it: it.respond_with(503, b"pending request queue full"), ""),
    wakes_up=(lambda it: it.stall, ""),
    is_unknown=(lambda it: it.respond_with(404, b"no route"), "returned 404: no route"),
    is_closed=(
        lambda it: it.respond_with(503, b"upstream connect error"),
        "returned 503: upstream connect error",
    ),
    hangs_up=(lambda it: it.drop, "closed connection"),
)
def test_reachability_depends_on_gateway_response(how, why, faults, closed, monkeypatch):
    if how(faults) == faults.stall:
        monkeypatch.setattr(function_client, "_PROBE_TIMEOUT", 0.1)  # real time: a socket timeout
    faults.fail("GET", "/health", how(faults))
    obstacle = closed(gateway(faults.url)).unreachable_reason(NAME)
    assert (bool(obstacle), why in obstacle) == (bool(why), True)


@cases(
    rejects=(lambda it: it.respond_with(401, b"send a token"), 401),
    has_no_such_page=(lambda it: it.respond_with(404, b"not found"), 404),
    has_no_route_yet=(lambda it: it.respond_with(404, b""), None),
    is_unavailable=(lambda it: it.respond_with(503, b"upstream connect error"), None),
    hangs_up=(lambda it: it.drop, None),
)
def test_probe_ignores_gateway_statuses(how, status, faults, closed):
    faults.fail("GET", "/", how(faults))
    probe = partial(closed(gateway(faults.url)).probe, NAME, {"K-Original-Host": "shop.example.com"})
    if status:
        assert probe() == status
    else:
        with expect_error("could not be reached", DependencyUnavailable):
            probe()


def test_key_fetch_honours_proxy_settings(monkeypatch):
    class NoTunnel(BaseHTTPRequestHandler):
        def do_CONNECT(self):
            tunnels.append((self.path, self.headers["Proxy-Authorization"]))
            self.send_error(403)

    tunnels = []
    with serve_in_thread(ThreadingHTTPServer(("127.0.0.1", 0), NoTunnel)) as proxy:
        monkeypatch.setenv("https_proxy", f"http://ann:pass@127.0.0.1:{proxy.server_port}")
        monkeypatch.setenv("no_proxy", "near.example.com")
        with expect_error("403", DependencyUnavailable):
            fetch_jwks("https://accounts.example.com")
    with proxied_pool("https://near.example.com") as pool:
        assert (tunnels, pool.proxy) == ([("accounts.example.com:443", "Basic YW5uOnBhc3M=")], None)
