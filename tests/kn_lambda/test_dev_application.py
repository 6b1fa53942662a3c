"""Tests `dev` as a process, for a folder of functions and with debuggers."""

import contextlib
import json
import os
import re
import signal
import socket
import subprocess
import sys
from urllib.parse import urlsplit

import psutil
import pytest

from kn_lambda.errors import Exit
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import containing, handlers, write_files
from tests.kn_lambda.dev_helpers import AVAILABLE, Dev, post
from tests.runtimes.toolchains import PARSERS
from tests.support.on_the_path import needs
from tests.support.waiting import eventually
from tests.support.websocket_client import open_websocket

SHOP = {
    ".env": "GREETING='from the root'\nCURRENCY=EUR\nPORT=1\n",
    "webhook/function.yaml": "spec: {http: {}, connections: [functions]}",
    "webhook/parser.py": """
import json, os, urllib.request
from kn_lambda import emit

def handler(request):
    url, headers = f"{os.environ['FUNCTIONS_URL']}/prices", {"content-type": "application/json"}
    response = urllib.request.urlopen(urllib.request.Request(url, b'"tea"', headers))
    emit("payment.received", json.load(response)["result"]["body"])
    return "accepted"
""",
    "catalog/function.yaml": "metadata: {name: prices}\nspec: {env: {CURRENCY: USD}}",
    "catalog/.env": "GREETING=own",
    "catalog/parser.py": """
import os
def handler(item):
    return [item, os.environ["CURRENCY"], os.environ["GREETING"], "FUNCTIONS_URL" in os.environ]
""",
    "workers/ledger/function.yaml": "spec: {on: [payment.*]}",
    "workers/ledger/parser.py": """
import os
def handler(payment):
    if payment == "crash":
        os._exit(1)
    return {"specversion": "1.0", "type": "entry.made", "data": payment}
""",
    "workers/mail/function.yaml": "spec: {on: [entry.made]}",
    "workers/mail/parser.py": "def handler(entry, ctx):\n    print('mail', entry, ctx.correlation_id)",
}


def test_runs_application_and_restarts_only_the_changed_function(start_dev, cli):
    dev = start_dev(SHOP)
    webhook, server = dev.url("webhook"), dev.expect(r"--server (\S+)")
    assert post(f"{webhook}/pay") == (200, "accepted")
    dev.expect(r"mail +\| mail \['tea', 'EUR', 'own', False\] c-1")
    assert "payment.received from webhook triggers ledger" in dev.text

    write_files(dev.folder, {"workers/mail/parser.py": "def handler("})
    dev.expect(r"mail +\| critical: .*cannot be imported")
    assert cli(f"send entry.made 17 --server {server}")[:2] == (0, "entry.made triggers mail\n")
    write_files(dev.folder, {"workers/mail/parser.py": "def handler(entry): print('fixed', entry)"})
    dev.expect("fixed 17")
    assert set(re.findall(r"(\w+) *\| workers/mail/parser.py changed", dev.text)) == {"mail"}

    cli(f"""send payment.received '"crash"' --server {server}""")
    dev.expect(r"ledger +\| the process exited; restarting")
    write_files(dev.folder, {".env": "CURRENCY=GBP"})
    dev.expect(r"prices +\| available", 2)
    dev.expect(r"webhook +\| available", 2)
    post(f"{webhook}/pay")
    dev.expect(r"fixed \['tea', 'GBP'")

    functions = psutil.Process(dev.process.pid).children()
    dev.close()
    assert dev.process.returncode == Exit.INTERRUPTED
    assert psutil.wait_procs(functions, timeout=60)[1] == []


def test_runs_each_function_of_one_function_yaml(start_dev):
    manifest = "spec: {http: {}}\nfunctions: {a: {runtime: {handler: app.a}}, b: {runtime: {handler: app.b}}}"
    code = "def a(request): return 'first'\ndef b(request): return 'second'"
    dev = start_dev({"function.yaml": manifest, "app.py": code})
    assert [post(dev.url(name)) for name in "ab"] == [(200, "first"), (200, "second")]


def test_concurrent_commands_get_own_ports_and_keep_them_over_a_restart(tmp_path, home):
    def write_function(name, response):
        code = f"def handler(request): return {response!r}"
        return write_files(tmp_path / name, {"function.yaml": "spec: {http: {}}", "parser.py": code})

    with (
        contextlib.closing(Dev(write_function("first", "one"), has_default_port=True)) as first,
        contextlib.closing(Dev(write_function("second", "two"), has_default_port=True)) as second,
    ):
        urls = [dev.expect(AVAILABLE) for dev in (first, second)]
        assert [post(url)[1] for url in urls] == ["one", "two"]
        assert all(8080 <= urlsplit(url).port < 8180 for url in urls)

        write_function("first", "changed")

        assert first.expect(AVAILABLE, 2) == urls[0]
        assert post(urls[0])[1] == "changed"


def test_source_has_the_name_of_the_function_and_returned_events_are_validated(start_dev):
    dev = start_dev(
        {
            "a/function.yaml": "metadata: {name: orders}\nspec: {}",
            "a/parser.py": "def handler(more):\n    return {'specversion': '1.0', 'type': 'paid', **more}",
            "b/function.yaml": "spec: {on: [{type: paid, source: io.knative.lambda/orders}]}",
            **handlers("b/parser.py"),
        }
    )
    url = dev.expect(r"--server (\S+)") + "/functions/dev/orders"

    post(url, b'{"subject": "17"}')
    post(url, b'{"order_id": "17"}')

    dev.expect('orders returned an invalid event: "order_id" is not a valid attribute name')
    assert dev.text.count("paid from orders triggers b") == 1


def test_stops_loops_and_rejects_invalid_requests(start_dev):
    echo = "def handler(event, context):\n    context.emit('ping')"
    dev = start_dev(
        {
            "a/function.yaml": "spec: {on: [ping]}",
            "a/parser.py": echo,
            "b/function.yaml": "spec: {timeout: 3}",
            **handlers("b/parser.py"),
        }
    )
    server, event = dev.expect(r"--server (\S+)"), {"specversion": "1.0", "id": "1", "source": "test"}

    def publish(content_type="application/cloudevents+json", **fields):
        return post(f"{server}/events", json.dumps(event | fields).encode(), content_type)

    assert publish(type="ping", hops="97")[0] == 202
    dev.expect("follows a chain of 100 invocations")
    assert dev.text.count("ping from a triggers a") == 3
    assert publish(type="ping")[0] == 202
    dev.expect("dev/a was not invoked: it has run 8 times")
    assert dev.text.count("ping from a triggers a") == 3 + 8
    assert publish(type="io.knative.lambda.command.service.delete") == (400, containing("only custom events"))
    assert publish(type="ping", order_id="17") == (400, containing("not a valid attribute name"))
    assert publish("text/plain", type="ping") == (400, containing("unsupported content type"))
    assert post(f"{server}/functions/dev/c") == (404, containing("c is not running, only a, b"))
    dev.expect(r"function.yaml:1: spec.timeout: unknown field; did you mean timeoutSeconds\?")


@cases(
    ("--event {}", "--event needs a single function…kn-lambda dev a --event"),
    ("--debug", "--debug needs a single function…--debug-function a"),
    ("--debug-function c", "unknown function 'c'; allowed: a, b"),
)
def test_rejects_flags_that_need_one_function(flags, message, cli, monkeypatch):
    monkeypatch.setattr("kn_lambda.child_processes.exit_on_signals", lambda: None)
    write_files(".", handlers("a/parser.py") | handlers("b/parser.py"))
    assert cli(f"dev . {flags}") == (Exit.USAGE_ERROR, "", containing(message))


@pytest.mark.real_time  # The handler must reach its breakpoint within its timeout.
def test_breakpoint_reads_the_terminal_and_lifts_the_timeout(start_dev):
    code = "import time\ndef handler(event):\n    total = 6\n    breakpoint()\n    return total\n"
    dev = start_dev({"parser.py": code, "function.yaml": "spec: {timeoutSeconds: 1}"}, "--event={}")
    dev.expect(r"parser.py\(\d\)handler\(\)\n.*\n\(Pdb\) ")
    dev.process.stdin.write(b"time.sleep(1.1)\ntotal *= 7\np [total]\ncontinue\n")
    dev.expect(r"(?s)\[42\].*\(Pdb\) (info: [^\n]*\n)?42\n")  # The log and the response race.


def send_request(connection, command, **arguments):
    body = json.dumps({"seq": 1, "type": "request", "command": command, "arguments": arguments}).encode()
    connection.sendall(b"Content-Length: %d\r\n\r\n%b" % (len(body), body))


def receive_until(connection, text):
    received = b""
    while text not in received:
        received += (chunk := connection.recv(65536))
        assert chunk, received


def connect(port):
    with contextlib.suppress(ConnectionRefusedError):
        return socket.create_connection(("127.0.0.1", port), timeout=60)


@pytest.mark.long
def test_debugpy_stops_at_a_line_of_the_project(start_dev):
    dev = start_dev({"parser.py": "def handler(event):\n    return 42\n"}, "--debug", "--event={}")
    port = int(dev.expect(r"debugpy client to attach to 127.0.0.1:(\d+)"))
    with eventually(lambda: connect(port)) as connection:
        send_request(connection, "initialize", adapterID="test")
        send_request(connection, "attach", justMyCode=True)
        receive_until(connection, b'"initialized"')
        source = {"path": str(dev.folder / "parser.py")}
        send_request(connection, "setBreakpoints", source=source, breakpoints=[{"line": 2}])
        send_request(connection, "configurationDone")
        receive_until(connection, b'"reason": "breakpoint"')
        assert "\n42\n" not in dev.text
    dev.expect("\n42\n")


@needs("node")
def test_nodejs_function_waits_for_the_inspector(start_dev):
    dev = start_dev(handlers("a/parser.js") | handlers("b/parser.py"), "--debug-function=a")
    address = dev.expect(r"a \| Debugger listening on ws://([^/]+)")
    dev.url("b")
    assert "a | available" not in dev.text
    with subprocess.Popen(
        ["node", "inspect", address], stdin=subprocess.PIPE, stdout=subprocess.DEVNULL
    ) as client:
        try:
            dev.url("a")
        finally:
            client.kill()


def test_applies_stage_and_names_missing_secrets(start_dev, monkeypatch):
    monkeypatch.setenv("FROM_SHELL", "shell")
    files = {
        "function.yaml": "spec: {env: {MODE: live}, secrets: [FROM_FILE, FROM_SHELL, ABSENT]}\n"
        "stages: {staging: {env: {MODE: test}}}",
        ".env": "FROM_FILE=file",
        "parser.py": "import os\ndef handler(names): return [os.environ[name] for name in names]",
    }
    dev = start_dev(files, "--stage=staging", "--event", '["MODE", "FROM_FILE", "FROM_SHELL"]')
    dev.expect(r'\["test", "file", "shell"\]')
    assert "shop lists ABSENT in secrets, but no value is set; add ABSENT=VALUE to " in dev.text


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux accepts a thread ID in `kill`")
def test_stops_if_another_thread_receives_ctrl_c(start_dev):
    dev = start_dev(handlers("a/parser.py b/parser.py") | {"a/function.yaml": "spec: {}"})
    dev.url("a")
    thread_ids = {thread.id for thread in psutil.Process(dev.process.pid).threads()} - {dev.process.pid}

    for thread_id in thread_ids:
        with contextlib.suppress(ProcessLookupError):  # Some threads are short-lived.
            os.kill(thread_id, signal.SIGINT)
            break

    assert dev.process.wait(60) == 130


def test_serves_websockets(start_dev):
    dev = start_dev({path.name: path.read_text() for path in (PARSERS / "python/websocket").glob("[Ps]*")})
    url = urlsplit(dev.expect(AVAILABLE))
    with open_websocket(("127.0.0.1", url.port), "/chat") as client:
        assert client.recv() == "/chat"


@pytest.mark.long
def test_events_are_retried_as_the_function_chooses(start_dev):
    dev = start_dev(
        {
            "shop/function.yaml": "spec: {http: {}}",
            "shop/parser.py": "from kn_lambda import emit\ndef handler(request):\n    emit('order.paid', {})",
            "mail/function.yaml": "spec: {on: [order.paid], retries: {attempts: 3, errors: all}}",
            "mail/parser.py": "left = [1, 0, 0]\ndef handler(order):\n    print('sent', 1 // left.pop())",
        }
    )
    post(dev.url("shop"))
    dev.expect("mail failed attempt 2 of 3; retrying in 2 s")
    dev.expect("sent 1")


@pytest.mark.long
def test_filter_matches_the_source_that_a_function_has_in_production(start_dev):
    dev = start_dev(
        {
            "shop/function.yaml": "metadata: {namespace: acme}\nspec: {http: {}}",
            "shop/parser.py": "from kn_lambda import emit\ndef handler(request):\n    emit('order.paid', {})",
            "mail/function.yaml": "spec:\n on:\n - type: order.paid\n"
            "   source: io.knative.lambda/lambda-acme-shop",
            "mail/parser.py": "def handler(order):\n    print('sent')",
        }
    )
    post(dev.url("shop"))
    dev.expect("order.paid from shop triggers mail")
