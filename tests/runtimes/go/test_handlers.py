"""What only Go has: handlers take data by their types, odd results, panics, memory, and clean-up."""

import contextlib
import subprocess

import pytest

from tests.runtimes.conftest import side_by_side
from tests.runtimes.process import EVENT, FOR_GOOD, INVALID, FunctionProcess


@pytest.fixture
def taking(shared):
    """The function that is called in one of many ways."""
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
def test_data_reaches_a_handler_whose_type_takes_it(taking, takes, calls):
    assert [(data, taking(takes).send(data).result) for data, _ in calls] == calls


@pytest.mark.parametrize(
    ("takes", "event", "of_bytes", "of_text"),
    [
        ("bytes", "data", "tea\ufffd", "tea"),
        ("text", "data", "tea\ufffd!", "tea!"),
        ("any", "data", "[]uint8 tea\ufffd", "string tea"),
        ("sdk", "data", "dGVh/w== in data_base64", "tea in data"),
        ("event", "mixed", "dGVh/w==", "tea"),
    ],
)
def test_data_that_is_not_json_reaches_a_handler_as_it_is(taking, takes, event, of_bytes, of_text):
    function, kind = taking(takes, event), "application/octet-stream"
    assert function.request("POST", "/", b"tea\xff", EVENT | {"content-type": kind}).result == of_bytes
    assert function.send_structured(data_base64="dGVh/w==", datacontenttype=kind).result == of_bytes
    assert function.request("POST", "/", b"tea", EVENT | {"content-type": "text/plain"}).result == of_text


@pytest.mark.parametrize("event", ["data", "mixed"])
def test_the_sdks_type_gets_the_whole_event_and_a_struct_like_it_unless_the_data_is_like_it(taking, event):
    alike = {"source": "shop", "type": "order", "data": "tea"}
    found = [taking("event", event).send(data).result for data in ("tea", {"type": "green"}, alike)]
    assert found == ["tea", {"type": "green"}, "tea" if event == "data" else alike]
    assert taking("sdk", event).send(alike).result == "network.notifi.acme"


def test_data_of_another_type_and_a_panic_while_it_is_decoded_end_the_call_only(taking):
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
def test_answers_for_api_gateways_and_bytes_say_what_they_are(taking, kind, result):
    assert taking("answer").send(kind).data["result"] == result


@pytest.mark.parametrize(
    ("kind", "told"),
    [
        ("nan", "not JSON-serializable: lines[1].sum: unsupported value: NaN;"),
        ("channel", "not JSON-serializable: jobs: unsupported type: chan int;"),
        ("itself", "not JSON-serializable: unsupported value: +Inf;"),
    ],
)
def test_an_answer_that_cannot_be_sent_says_why_and_is_not_tried_again(taking, kind, told):
    assert (reply := taking("answer").send(kind)).failure == FOR_GOOD
    assert told in reply.message


def test_a_panic_after_the_answer_names_its_call(functions):
    function = functions.run("go", "kinds", TAKES="answer", GODEBUG="tracebacklabels=1")
    reply = function.send("late")
    assert (reply.status, function.exit_status()) == (200, 2)
    (trace,) = [line for line in function.lines if line.startswith("goroutine") and "running" in line]
    for label in (f"invocation_id: {reply.data['invocationId']}", "event_id: e-1"):
        assert label in trace.replace('"', "")  # Go 1.26 quotes the names


def test_garbage_is_collected_before_the_containers_memory_runs_out(taking):
    if subprocess.run(["unshare", "--mount", "true"], capture_output=True, check=False).returncode:
        pytest.skip("a container's limit cannot be laid out here: no mounts are allowed")
    free = taking("limit")
    limited = 'mount -t tmpfs none /sys/fs/cgroup && echo 100000000 > /sys/fs/cgroup/memory.max && exec "$0"'
    command = ["unshare", "--mount", "sh", "-c", limited, *free.process.args]
    env = {"PARSER": "kinds", "TAKES": "limit"}
    with contextlib.closing(FunctionProcess(command, free.folder, env)) as function:
        assert function.started().send({}).result == 90_000_000 < free.send({}).result


@side_by_side(["exits"], ["returns"], ["no"], ["for ever"], languages=["go"])
def test_the_end_waits_for_the_functions_clean_up_alone_and_not_for_ever(run, waits):
    function = run("cleanup", WAITS=waits, DRAIN_SECONDS="0.3" if waits == "for ever" else "")
    function.send({"a": 1})
    assert (function.stop(), "flushed" in function.lines) == (0, waits in ("exits", "returns"))
