"""Requests to the Broker, the scheduler, dead letters, functions' gateways and identity providers."""

import contextlib
from functools import partial
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

import pytest
from urllib3 import HTTPHeaderDict

from automation.adapters import http
from automation.adapters.http import DeadLetterClient, HttpDeadLetterSink, HttpFunctions, HttpSink, fetch_jwks
from automation.calls.messages import MAX_RESPONSE_BYTES, InvocationInterrupted, ResponseWithheld
from automation.errors import DependencyUnavailable
from automation.outbox.cloudevents import Message
from automation.outbox.outbox import CircuitBreaker, EventRejected
from components.settings.delivery import DeliverySettings
from tests.automation.environments import settings
from tests.automation.tables import cases, refused
from tests.servers import answering
from tests.tinyserver import Answer

MESSAGE = Message(body=b'{"id":"1"}', content_type="application/cloudevents+json")


@cases(([301, 401, 404, 429, 500, 503], DependencyUnavailable), ([400, 413, 415, 422], EventRejected))
def test_an_event_or_a_letter_is_refused_for_good_unless_a_retry_may_help(statuses, error, server, closed):
    events, letters = closed(HttpSink(server.url, 5)), closed(HttpDeadLetterSink(server.url, connections=1))
    server.answers = [*map(Answer, (202, *statuses, statuses[-1]))]
    events.send(MESSAGE)
    for status in statuses:
        with refused(str(status), error):
            events.send(MESSAGE)
    sent = server.requests[0]
    assert (sent.body, HTTPHeaderDict(sent.headers)["content-type"]) == ({"id": "1"}, MESSAGE.content_type)
    assert server.connections == 1
    with refused(str(status), error):
        letters.keep({}, b"")


def test_a_scheduler_that_fails_five_times_is_left_alone_for_a_minute(server, closed, monkeypatch):
    monkeypatch.setattr(http, "CircuitBreaker", partial(CircuitBreaker, clock=lambda: times[len(tries)]))
    times, tries, server.handler = (*[0.0] * 8, 59.9, 60.0), [], lambda _: Answer(503)
    webhook = http.scheduler_sink(settings(delivery=DeliverySettings(scheduler_uri=server.url)))
    closed(webhook.sink)
    for _ in times:
        with pytest.raises(DependencyUnavailable):
            webhook.send(MESSAGE)
        tries.append(len(server.requests))
    assert tries == [1, 2, 3, 4, 5, 5, 5, 5, 5, 6]


def test_a_letter_is_kept_as_it_is_and_answers_about_letters_are_passed_on(server, closed):
    server.answers = [Answer(200), Answer(409, {"error": "in use"})]
    closed(HttpDeadLetterSink(server.url, connections=1)).keep({"ce-id": "1"}, b"body")
    answer = closed(DeadLetterClient(f"{server.url}/", connections=1)).ask("GET", "/dead?count=1", {}, b"")
    assert (answer.status, answer.body) == (409, b'{"error": "in use"}')
    asked = [(one.method, one.path, one.query, one.body) for one in server.requests]
    assert asked == [("POST", "/", {}, "body"), ("GET", "/dead", {"count": "1"}, None)]


NAME = "lambda-acme-greeter"


def gateway(url):
    place = f"http://{{name}}.{{namespace}}.localhost:{url.rpartition(':')[2]}"
    return HttpFunctions(settings(environment="local", function_url=place))


@cases(
    (partial(HttpSink, seconds=5), lambda sink: sink.send(MESSAGE), "did not respond"),
    (
        partial(DeadLetterClient, connections=1),
        lambda it: it.ask("GET", "/", {}, b""),
        "dead-letter service did not respond",
    ),
    (gateway, lambda functions: functions.call(NAME, MESSAGE, 5), "could not be reached"),
)
def test_a_server_that_is_away_is_worth_a_retry(adapter, ask, problem, nobody, closed):
    with refused(problem, DependencyUnavailable):
        ask(closed(adapter(nobody)))


@cases(422, 502)
def test_a_function_is_called_and_looked_at_by_its_host_name_below_localhost(status, server, closed):
    functions = closed(gateway(server.url))
    server.answers = [Answer(status, "no", {"Ce-Type": "t"}), Answer(200)]
    answered = functions.call(NAME, MESSAGE, 5)
    assert (answered.status, answered.headers["ce-type"], answered.body) == (status, "t", b'"no"')
    assert (functions.obstacle(NAME), server.requests[1].path) == ("", "/health")
    host = f"{NAME}.knative-lambda-local.localhost:{server.port}"
    assert [one.headers["host"] for one in server.requests] == [host, host]


@cases(
    (lambda it: it.say(502, b"EOF"), InvocationInterrupted, "the gateway returned 502"),
    (lambda it: it.break_off, InvocationInterrupted, "was interrupted"),
    (
        lambda it: it.say(200, bytes(MAX_RESPONSE_BYTES + 1), Ce_Type="t"),
        ResponseWithheld,
        "exceeds the limit of 4194304",
    ),
)
def test_what_is_no_whole_answer_of_the_function_is_an_error_of_its_own(how, error, problem, faults, closed):
    faults.fail("POST", "/", how(faults))
    with refused(problem, error):
        closed(gateway(faults.url)).call(NAME, MESSAGE, 30)


def test_a_response_that_does_not_begin_or_does_not_end_within_the_time_limit_is_none(faults, closed):
    def drip(handler):
        handler.wfile.write(b"HTTP/1.1 200 OK\r\nCe-Type: t\r\nContent-Length: 100000\r\n\r\n")
        with contextlib.suppress(OSError):
            while not faults.ended.wait(0.02):
                handler.wfile.write(b".")

    for how in (faults.stall, drip):
        faults.fail("POST", "/", how, times=1)
        assert closed(gateway(faults.url)).call(NAME, MESSAGE, 0.3) is None


@cases(
    is_busy=(lambda it: it.say(503, b"pending request queue full"), ""),
    wakes_up=(lambda it: it.stall, ""),
    is_unknown=(lambda it: it.say(404, b"no route"), "returned 404: no route"),
    is_closed=(lambda it: it.say(503, b"upstream connect error"), "returned 503: upstream connect error"),
    hangs_up=(lambda it: it.drop, "closed connection"),
)
def test_a_function_is_reached_if_its_gateway_passes_the_request_on(how, why, faults, closed, monkeypatch):
    monkeypatch.setattr(http, "_PROBE_TIMEOUT", 30 if why else 0.2)
    faults.fail("GET", "/health", how(faults))
    said = closed(gateway(faults.url)).obstacle(NAME)
    assert (bool(said), why in said) == (bool(why), True)


@cases(
    rejects=(lambda it: it.say(401, b"send a token"), 401),
    has_no_such_page=(lambda it: it.say(404, b"not found"), 404),
    has_no_route_yet=(lambda it: it.say(404, b""), None),
    is_unavailable=(lambda it: it.say(503, b"upstream connect error"), None),
    hangs_up=(lambda it: it.drop, None),
)
def test_a_probe_returns_only_a_status_of_the_function_itself(how, status, faults, closed):
    faults.fail("GET", "/", how(faults))
    probe = partial(closed(gateway(faults.url)).probe, NAME, {"K-Original-Host": "shop.example.com"})
    if status:
        assert probe() == status
    else:
        with refused("could not be reached", DependencyUnavailable):
            probe()


def test_keys_are_fetched_through_the_environments_proxy_unless_the_host_is_excepted(monkeypatch):
    class NoTunnel(BaseHTTPRequestHandler):
        def do_CONNECT(self):
            asked.append((self.path, self.headers["Proxy-Authorization"]))
            self.send_error(403)

    asked = []
    with answering(ThreadingHTTPServer(("127.0.0.1", 0), NoTunnel)) as proxy:
        monkeypatch.setenv("https_proxy", f"http://ann:pass@127.0.0.1:{proxy.server_port}")
        monkeypatch.setenv("no_proxy", "near.example.com")
        with refused("403", DependencyUnavailable):
            fetch_jwks("https://accounts.example.com")
    with http.proxied_pool("https://near.example.com") as pool:
        assert (asked, pool.proxy) == ([("accounts.example.com:443", "Basic YW5uOnBhc3M=")], None)
