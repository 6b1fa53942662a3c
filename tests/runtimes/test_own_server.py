"""A project's own server is started by its command, and its requests are calls."""

import contextlib
import http.client
import json

import psutil
import pytest

from components.manifests.function import OWN_PATHS, OWN_SERVER, WEB
from emulator.ports import free_port
from tests.runtimes.conftest import side_by_side
from tests.runtimes.process import PATIENCE_SECONDS

BOTH = ["python", "nodejs"]
OWN = {"HANDLER": WEB + OWN_SERVER}


@side_by_side(languages=BOTH)
def test_requests_and_events_reach_it_and_are_counted_and_logged_and_the_function_ends_with_it(run):
    function = run("own_server", **OWN)

    with function.http() as connection:
        connection.request("POST", "/a%20b?x=1", iter([b"a=", b"1"]), {"host": "shop"})
        answer = connection.getresponse()
        assert json.load(answer) == ["POST", "/a%20b?x=1", "a=1", "shop"]
        assert answer.headers.get_all("set-cookie") == ["a=1", "b=2"]
    assert function.send({"a": 1}).data["result"]["body"][:3] == ["POST", "/", '{"a":1}']
    assert function.request("GET", "/fail").status == 502

    function.wait_for_record(http={"method": "GET", "path": "/fail", "status": 502}, level="error")
    found = function.samples(f"{OWN_PATHS}/metrics")
    assert (found["invocations_total status=success"], found["invocations_total status=error"]) == (2, 1)

    with contextlib.suppress(OSError):
        function.request("GET", "/exit")
    assert function.exit_status() == 1
    assert any("server has ended with the status 3" in line for line in function.lines)


@side_by_side(languages=BOTH)
def test_a_stream_ends_with_its_caller_or_its_time_and_the_server_after_the_function(run):
    function = run("own_server", **OWN, TIMEOUT_SECONDS="1")

    with function.http() as connection:
        connection.request("GET", "/endless")
        assert connection.getresponse().readline() == b"tick\n"
    function.wait_for_record(http={"method": "GET", "path": "/endless", "status": 200}, level="info")
    with pytest.raises(http.client.IncompleteRead):
        function.request("GET", "/endless")

    assert function.stop() == 0
    assert "the server has cleaned up" in function.lines


@side_by_side(languages=BOTH)
def test_the_server_does_not_outlive_a_function_that_is_killed(run):
    function = run("own_server", **OWN)
    own = psutil.Process(int(next(line for line in function.lines if line.startswith("pid "))[4:]))

    function.process.kill()

    function.exit_status()  # the end of the output, which the server shares
    with contextlib.suppress(psutil.NoSuchProcess):
        assert own.status() == psutil.STATUS_ZOMBIE or not psutil.wait_procs([own], PATIENCE_SECONDS)[1]


@pytest.mark.parametrize("language", BOTH)
def test_a_server_cannot_take_the_functions_port_and_is_told_of_its_own(functions, language):
    port = str(free_port(0))
    status, why = functions.launch(language, "own_server", **OWN, PORT=port, FIXED=port).last_words()

    assert status == 1
    assert why.endswith("status 1; it has to listen on the port in $PORT")
