"""The timeout is the normal end of an event stream."""

import http.client

import pytest

from tests.runtimes.conftest import only
from tests.runtimes.test_web_routes import count_invocations, logged

pytestmark = [pytest.mark.long, pytest.mark.real_time]

PYTHON = """
import time

def handler(environ, start_response):
    start_response("200 OK", [("Content-Type", "text/event-stream")])
    yield b": ping\\n\\n"
    time.sleep(600)
"""
NODEJS = """
exports.handler = (req, res) => {
  res.writeHead(200, { 'Content-Type': 'text/event-stream' }).write(': ping\\n\\n');
};
"""
GO = """
package parser

import (
	"net/http"
	"time"
)

func Handler(writer http.ResponseWriter, request *http.Request) {
	writer.Header().Set("Content-Type", "text/event-stream")
	writer.(http.Flusher).Flush()
	time.Sleep(10 * time.Minute)
}
"""
CODE = {
    "python": {"parser.py": PYTHON},
    "nodejs": {"parser.js": NODEJS},
    "go": {"parser.go": GO, "go.mod": "module parser\n"},
}


def read_until_timeout(function, path):
    with pytest.raises(http.client.IncompleteRead):
        function.request("GET", path)


def test_timeout_is_no_failure_and_keeps_the_instance(language, run):
    function = run(CODE[language], HANDLER="web:parser.handler", TIMEOUT_SECONDS="1")
    for path in ("/1", "/2", "/3", "/4"):
        read_until_timeout(function, path)
        assert logged(function, path, 200)["level"] == "info"
    assert count_invocations(function) == [4, 0]


@only("python", "go")
def test_instance_is_replaced_before_closed_streams_take_all_slots(language, run):
    function = run(CODE[language], HANDLER="web:parser.handler", TIMEOUT_SECONDS="1", MAX_CONCURRENCY="2")
    read_until_timeout(function, "/")
    assert function.exit_status() != 0
