"""The proxy in front of an image's entrypoint: an HTTP server, or a custom AWS Lambda runtime."""

import contextlib
import json
import os
import shutil
import signal
import sys
import time

import psutil
import pytest

from automation.events.stored_data import find_delivered_key
from runtimes.python.wrapper.own_server import assign_port
from tests.runtimes.go.entrypoints import FOLDER, WEB, launch_lambda, launch_proxy, launch_server
from tests.runtimes.process import SPAN, TRACE, TRACEPARENT, TRANSIENT, FunctionProcess
from tests.runtimes.record_server import record_server
from tests.runtimes.toolchains import PARSERS, write
from tests.support.blocks import generate_block
from tests.support.stored_events import delivery_headers, key_of
from tests.support.waiting import eventually

SERVER, RUNTIME = [sys.executable, "-S", "server.py"], [sys.executable, "-S", "runtime.py"]
SERVER_COMMAND = " ".join(SERVER)
STREAM = {"Content-Type": "application/vnd.awslambda.http-integration-response"}


@pytest.fixture
def control_plane():
    with record_server() as server:
        yield server


def test_arguments_reach_the_program_unchanged(functions):
    arguments = ["$PORT", "a b", "", "-lambda", "*"]
    description = launch_server(functions, [*SERVER, *arguments]).started().request("GET", "/").data
    assert (description["arguments"], description["folder"]) == (arguments, str(FOLDER))


@pytest.mark.skipif(os.geteuid() != 0, reason="only root can create a PID namespace")
def test_runs_as_pid_1_in_an_empty_read_only_image(functions, tmp_path):
    build = functions.runtime("go").build_programs(PARSERS / "go/own_server")
    image = write(tmp_path / "image", {"dev/null": ""})
    shutil.copy(build / "proxy", image)
    shutil.copy(next((build / "bin").iterdir()), image / "server")
    container = ["unshare", "--pid", "--kill-child", f"--root={image}", "--setuid=4711", "--setgid=4711"]
    command = [shutil.which(container[0]), *container[1:], "/proxy", "-exec", "--", "server"]
    env = WEB | {"PATH": "/", "ADDRESS": "$HOST:$PORT"}
    with contextlib.closing(FunctionProcess(command, image, env)) as function:
        assert function.started().request("GET", "/orders").data[:2] == ["GET", "/orders"]
        (proxy,) = psutil.Process(function.process.pid).children()
        proxy.terminate()
        assert function.exit_status() == 0
        assert "the server has cleaned up" in function.lines


@pytest.mark.parametrize("launch", [launch_server, launch_lambda])
@pytest.mark.parametrize(
    ("entrypoint", "reason"),
    [
        ([], "the image needs an ENTRYPOINT or a CMD"),
        (["shop"], 'cannot run `shop`: exec: "shop": executable file not found in $PATH'),
        (["script"], "script needs an interpreter or a dynamic linker that is not in the image"),
        (["/bin/sh", "-c", "exit 3"], "`/bin/sh -c exit 3` exited with status 3"),
        (["/bin/sh", "-c", "kill -KILL $$"], "exited with status 137 (killed)"),
    ],
)
def test_failed_start_is_explained(functions, tmp_path, launch, entrypoint, reason):
    folder = write(tmp_path, {"script": "#!/missing/ruby\n"})
    status, message = launch(functions, entrypoint, PATH=str(folder)).fatal_error()
    assert (status, reason in message) == (1, True), message


@pytest.mark.parametrize("launch", [launch_server, launch_lambda])
def test_sigterm_interrupts_the_start(functions, launch):
    function = launch(functions, ["sh", "-c", "echo starting; sleep 600"])
    function.wait_for_line("starting")
    assert function.stop() == 0


def test_server_cannot_take_the_proxys_port(functions):
    port = str(assign_port({}))
    _, message = launch_server(functions, SERVER, PORT=port, FIXED_PORT=port).fatal_error()
    assert message.endswith("exited with status 1; it must listen on the port in $PORT")


def test_fixed_port_that_the_image_declares_is_used(functions):
    port = str(assign_port({}))
    function = launch_server(functions, SERVER, FIXED_PORT=port, KNATIVE_LAMBDA_IMAGE_PORT=port).started()
    assert function.send({}).status == 200


def test_other_fixed_port_is_named(functions):
    port = assign_port({})
    function = launch_server(functions, ["sh", "-c", f"{SERVER_COMMAND}; exit"], FIXED_PORT=str(port))
    message = function.wait_for_record(level="warning")["message"]
    assert message.endswith(f"it listens on port {port}, but it must listen on the port in $PORT")


def test_server_gets_ids_and_deadline_but_no_other_upgrade(functions):
    function = launch_server(functions, SERVER, TIMEOUT_SECONDS="300").started()
    headers = function.send({}, ce_traceparent=TRACEPARENT, ce_correlationid="c-1").result["headers"]
    assert (headers["Traceparent"], headers["X-Correlation-Id"]) == (TRACEPARENT, "c-1")
    assert 200 < int(headers["Knative-Lambda-Deadline-Ms"]) / 1000 - time.time() < 301
    sent = {"connection": "upgrade", "upgrade": "h2c", "knative-lambda-emit-url": "forged"}
    headers = function.request("GET", "/", None, sent).data["headers"]
    assert ("Upgrade" in headers, "forged" in headers.values()) == (False, False)


def test_server_publishes_by_http(functions, control_plane):
    function = launch_server(functions, SERVER, **control_plane.variables).started()
    assert function.request("GET", "/emit", None, {"x-correlation-id": "c-1"}).data == 204
    (event,) = control_plane.events
    assert (event["type"], event["data"], event["correlationid"]) == ("order.paid", {"id": 7}, "c-1")


@pytest.mark.skipif(sys.platform != "linux", reason="only Linux lets a process adopt orphans")
def test_orphans_are_reaped(functions):
    function = launch_server(functions, SERVER).started()
    orphan = psutil.Process(function.request("GET", "/orphan").data)
    assert orphan.ppid() == function.process.pid
    orphan.send_signal(signal.SIGKILL)
    eventually(lambda: not psutil.pid_exists(orphan.pid))
    assert function.request("GET", "/").status == 200


def test_server_finishes_its_shutdown_after_its_script_has_exited(functions):
    function = launch_server(functions, ["sh", "-c", f"{SERVER_COMMAND}; exit"]).started()
    assert function.stop() == 0
    assert "the server has cleaned up" in function.lines


def test_proxy_exits_with_a_server_in_the_background(functions):
    function = launch_server(functions, ["sh", "-c", f"{SERVER_COMMAND} & sleep 600"]).started()
    with pytest.raises(ConnectionError):
        function.request("GET", "/exit")
    assert function.fatal_error() == (1, "the function's server no longer accepts connections")


def test_start_command_runs_in_bash(functions):
    command = f'source /dev/null && [[ -n "$PORT" ]] && {SERVER_COMMAND} {{a,b}}'
    function = launch_proxy(functions, "--", command, **WEB).started()
    assert function.request("GET", "/").data["arguments"] == ["a", "b"]


def test_runtime_gets_the_variables_and_headers_of_aws(functions):
    function = launch_lambda(functions, RUNTIME, LAMBDA_TASK_ROOT="/var/task").started()
    description = function.send({"a": 1}, traceparent=TRACEPARENT).result
    environ, headers = description["environ"], description["headers"]
    assert description["event"] == {"a": 1}
    assert (environ["AWS_LAMBDA_FUNCTION_NAME"], environ["LAMBDA_TASK_ROOT"]) == (
        "lambda-acme-p1",
        "/var/task",
    )
    assert int(environ["AWS_LAMBDA_FUNCTION_MEMORY_SIZE"]) > 0
    assert headers["Content-Type"] == "application/json"
    assert headers["Lambda-Runtime-Trace-Id"] == f"Root=1-{TRACE[:8]}-{TRACE[8:]};Parent={SPAN};Sampled=1"


def test_key_of_stored_data_is_recorded_but_not_passed_on(functions, control_plane):
    function = launch_lambda(functions, RUNTIME, K_REVISION="r", **control_plane.variables).started()
    reply = function.send(generate_block(1, 40_000), **delivery_headers(1))
    assert (reply.result["event"]["number"], key_of(1).encode() in reply.body) == (1, False)
    (sample,) = eventually(lambda: control_plane.records("samples"))
    assert find_delivered_key(sample["headers"]) == key_of(1)


def test_errors_have_their_type_and_stack_trace(functions, control_plane):
    function = launch_lambda(functions, RUNTIME, **control_plane.variables).started()
    document = {"errorType": "NoTea", "errorMessage": "buy some", "stackTrace": ["brew:1", "main:2"]}
    for content, message in [
        ([json.dumps(document)], "NoTea: buy some"),
        (["not JSON", {"Lambda-Runtime-Function-Error-Type": "Unhandled"}], "Unhandled: not JSON"),
        (['{"errorType": "NoTea", "stackTrace": 7}'], "NoTea"),
    ]:
        reply = function.send({"replies": [["error", *content]]})
        assert (reply.failure, reply.message) == (TRANSIENT, message)
    assert eventually(lambda: control_plane.records("failed"))[0]["error"]["stack"] == "brew:1\nmain:2"


def test_output_without_a_newline_gets_a_line_of_its_own(functions):
    function = launch_lambda(functions, RUNTIME).started()
    function.send({"print": "brewing"})
    function.wait_for_line("brewing")
    function.wait_for_record(message="the event was handled")
    function.send({"print": "x" * 300_000, "exit": True})
    assert function.stop() == 0
    assert "".join(function.printed()) == "startingbrewing" + "x" * 300_000


def test_second_reply_does_not_reach_the_next_invocation(functions):
    function = launch_lambda(functions, RUNTIME).started()
    assert function.send({"replies": [["response", "1"], ["response", "2"]]}).result == 1
    assert function.send({"replies": [["response", "three"]]}).result == "three"


def test_streamed_http_response_is_buffered(functions):
    function = launch_lambda(functions, RUNTIME).started()
    for body, fields in [("tea", {"body": "tea"}), ("\xff", {"body": "/w==", "isBase64Encoded": True})]:
        reply = function.send({"replies": [["response", '{"statusCode": 201}' + "\0" * 8 + body, STREAM]]})
        assert reply.data["result"] == {"statusCode": 201, **fields}


def test_init_error_fails_the_start(functions, tmp_path):
    function = launch_lambda(functions, RUNTIME, TMPDIR=str(write(tmp_path, {"broken": ""})))
    assert function.fatal_error()[1].endswith("failed to initialize: NoKettle: buy one")


def test_init_error_after_a_crash_is_retried(functions):
    function = launch_lambda(functions, RUNTIME).started()
    (function.tmp / "broken").touch()
    assert function.send({"exit": True}).message == "the program exited with status 3"
    reply = function.send({})
    assert (reply.failure, reply.message.endswith("NoKettle: buy one")) == (TRANSIENT, True)
    (function.tmp / "broken").unlink()
    assert function.send({}).status == 200


@pytest.mark.real_time
def test_restart_may_take_longer_than_the_timeout(functions):
    function = launch_lambda(functions, RUNTIME, TIMEOUT_SECONDS="0.5").started()
    (function.tmp / "hold").touch()
    function.send({"exit": True})
    assert function.send({}).status == 504
    function.wait_for_line("starting", times=2)
    (function.tmp / "hold").unlink()
    eventually(lambda: function.send({}).status == 200)
    assert function.lines.count("starting") == 2


def test_runtime_publishes_by_http(functions, control_plane):
    function = launch_lambda(functions, RUNTIME, **control_plane.variables).started()
    event = {"type": "order.paid", "data_base64": "/w==", "subject": "tea", "cups": 2}
    assert function.send({"emit": json.dumps(event)}).result == [204, ""]
    assert (event | {"cups": "2", "causationid": "e-1"}).items() <= control_plane.events[0].items()
    for body, reason in [
        ("[]", "must be a JSON object"),
        ("{}", 'the event type is ""'),
        ('{"type": 7}', "the event type is 7"),
        ('{"type": "t", "order": {}}', "put other values in `data`"),
        ('{"type": "t", "data_base64": "%"}', "not valid base64"),
        ('{"type": "t", "data": 1, "data_base64": ""}', "send only one of them"),
    ]:
        status, message = function.send({"emit": body}).result
        assert (status, reason in message) == (400, True), message
    control_plane.rejections.append((503, {"retry-after": "60"}))
    assert function.send({"emit": '{"type": "t"}'}).result[0] == 503
