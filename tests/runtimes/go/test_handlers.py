"""Tests Go-specific behavior: typed handlers, unusual results, panics, memory and cleanup."""

import contextlib
import subprocess

import pytest

from tests.runtimes.conftest import side_by_side
from tests.runtimes.process import EVENT, INVALID, PERMANENT, FunctionProcess


@pytest.fixture
def taking(shared):
    """Returns the function whose handler has the given signature."""
    return lambda takes, event="data": shared("go", "kinds", TAKES=takes, HANDLER_EVENT=event)


@pytest.mark.parametrize(
    ("takes", "calls"),
    [
        ("list", [([1, 2, 3], 3), ([], 0), (None, 0)]),
        ("text", [("tea", "tea!"), ("", "!"), (None, "!")]),
        ("pointer", [(None, True), (0, False)]),
        ("bytes", [("dGVh", "tea"), ([1, 2], "[1, 2]"), ({"a": "b"}, '{"a": "b"}')]),
        ("raw", [("tea", '"tea"'), ({"a": 1}, '{"a": 1}'), (None, "null")]),
        ("struct", [({"item": "tea"}, "tea"), (None, "")]),
        ("nothing", [({"a": 1}, "called")]),
        ("context", [([1], "e-1")]),
    ],
)
def test_decodes_data_into_handler_type(taking, takes, calls):
    assert [(data, taking(takes).send(data).result) for data, _ in calls] == calls


@pytest.mark.parametrize(
    ("takes", "event", "of_bytes", "of_text"),
    [
        ("bytes", "data", "teaé", "tea"),
        ("text", "data", "teaé!", "tea!"),
        ("any", "data", "[]uint8 teaé", "string tea"),
        ("sdk", "data", "dGVhw6k= in data_base64", "tea in data"),
        ("event", "mixed", "dGVhw6k=", "tea"),
    ],
)
def test_passes_non_json_data_unchanged(taking, takes, event, of_bytes, of_text):
    function, kind = taking(takes, event), "application/octet-stream"
    assert function.request("POST", "/", "teaé".encode(), EVENT | {"content-type": kind}).result == of_bytes
    assert function.send_structured(data_base64="dGVhw6k=", datacontenttype=kind).result == of_bytes
    assert function.request("POST", "/", b"tea", EVENT | {"content-type": "text/plain"}).result == of_text


@pytest.mark.parametrize("event", ["data", "mixed"])
def test_event_shaped_types_get_whole_event(taking, event):
    similar = {"source": "shop", "type": "order", "data": "tea"}
    takes = "event" if event == "mixed" else "envelope"
    results = [taking(takes, event).send(data).result for data in ("tea", {"type": "green"}, similar)]
    assert results == ["tea", {"type": "green"}, similar]
    assert taking("sdk", event).send(similar).result == "network.notifi.acme"


@pytest.mark.parametrize("takes", ["any", "nothing", "raw", "sdk"])
def test_invalid_data_is_rejected_whatever_the_handler_takes(taking, takes):
    for data in (b"[1,]", b"[12345678901234567890,]", b"[12345678901234567890] 1", b'1,"id":"other"'):
        reply = taking(takes).request("POST", "/", data, EVENT)
        assert (reply.status, reply.message[:20]) == (400, "the body is not JSON"), data


def test_decode_error_or_panic_fails_only_invocation(taking):
    assert taking("list").send({"a": 1}).failure == INVALID
    for reply in (taking("broken").send({}), taking("broken").send({})):
        assert (reply.status, reply.message) == (422, "panic: no such index")


@pytest.mark.parametrize(
    ("kind", "result"),
    [
        ("gateway", {"statusCode": 404, "body": "no such order"}),
        ("base64", {"statusCode": 200, "body": "aGk=", "isBase64Encoded": True, "headers": {"a": "b"}}),
        ("bytes", {"statusCode": 200, "body": "aGk=", "isBase64Encoded": True}),
        ("raw", {"statusCode": 200, "body": {"a": 1}}),
    ],
)
def test_encodes_gateway_and_byte_results(taking, kind, result):
    assert taking("answer").send(kind).data["result"] == result


@pytest.mark.parametrize(
    ("kind", "told"),
    [
        ("nan", "not JSON-serializable: lines[1].sum: unsupported value: NaN;"),
        ("channel", "not JSON-serializable: jobs: unsupported type: chan int;"),
        ("itself", "not JSON-serializable: unsupported value: +Inf;"),
    ],
)
def test_unserializable_result_fails_permanently(taking, kind, told):
    assert (reply := taking("answer").send(kind)).failure == PERMANENT
    assert told in reply.message


def test_late_panic_names_its_invocation(functions):
    function = functions.run("go", "kinds", TAKES="answer", GODEBUG="tracebacklabels=1")
    reply = function.send("late")
    (function.tmp / "released").touch()
    assert (reply.status, function.exit_status()) == (200, 2)
    (trace,) = [line for line in function.lines if line.startswith("goroutine") and "running" in line]
    for label in (f"invocation_id: {reply.data['invocationId']}", "event_id: e-1"):
        assert label in trace.replace('"', "")  # Go 1.26 quotes the names


def test_memory_limit_follows_container(taking):
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode:
        pytest.skip("a container's limit cannot be laid out here: no mounts are allowed")
    free = taking("limit")
    limited = 'mount -t tmpfs none /sys/fs/cgroup && echo 100000000 > /sys/fs/cgroup/memory.max && exec "$@"'
    command = ["unshare", "--mount", "sh", "-c", limited, "sh", *free.process.args]
    env = {"PARSER": "kinds", "TAKES": "limit"}
    with contextlib.closing(FunctionProcess(command, free.folder, env)) as function:
        assert function.started().send({}).result == 90_000_000 < free.send({}).result


@side_by_side(["exits"], ["returns"], ["no"], ["for ever"], languages=["go"])
def test_shutdown_waits_bounded_time_for_cleanup(run, waits):
    function = run("cleanup", WAITS=waits, DRAIN_SECONDS="0.3" if waits == "for ever" else "")
    function.send({"a": 1})
    assert (function.stop(), "flushed" in function.lines) == (0, waits in ("exits", "returns"))
