"""No input makes a wrapper take quadratic time, or breaks its log lines.

The inputs are so large that quadratic time would exceed the timeout of a request.
"""

import json

from tests.runtimes.conftest import only
from tests.runtimes.process import EVENT, JSON

HALF = "a\ud83d"
MANY_CAUSES = {
    "python": {
        "parser.py": "def handler(n):\n    raise ExceptionGroup('rows', [KeyError(i) for i in range(n)])\n"
    },
    "nodejs": {
        "parser.js": "exports.handler = (n) => { Error.stackTraceLimit = 0;"
        "throw new AggregateError(Array.from({ length: 4 * n }, (_, i) => new Error(`row ${i};`))); };"
    },
}


def test_lone_surrogate_keeps_log_lines_valid(run, language):
    data = {} if language == "go" else {HALF: HALF}  # Go rejects such data.
    function, logged = run("actions"), {"do": "log", "n": data}
    invocation = {"payload": logged, "invocationId": HALF, "correlationId": HALF, "metadata": data}
    replies = [
        function.send(logged),
        function.send({"do": HALF}),
        function.send(invocation, ce_type="io.knative.lambda.invoke.sync"),
        function.send_structured(data=logged, **dict.fromkeys(("id", "source", "type", "subject"), HALF)),
        function.send_structured(data=logged, correlationid=HALF, traceparent=HALF),
        function.send_structured(data=logged, type="network.notifi.lambda.parser.start", invocation=HALF),
        function.send_structured(data=logged, **{HALF: HALF}),
    ]
    assert [reply.status for reply in replies] == [200, 422, 200, 200, 200, 400, 400]
    assert function.stop() == 0
    messages = [record["message"] for record in function.records()]
    assert sum(message.startswith("the event was") for message in messages) == len(replies)
    assert (messages.count("logged"), set(function.printed())) == (4, {"printed"})


def test_long_attributes_are_parsed_in_linear_time(actions):
    size = 1_000_000
    for attributes in [
        {"datacontenttype": "/" * size + "\nx", "data_base64": "AAAA"},
        {"datacontenttype": "text/plain;" + "charset " * size, "data_base64": "AAAA"},
        {"time": "2026-01-01T00:00:00." + "0" * size},
        {"data_base64": "AAAA" * 2 * size + "!"},
        {f"A{number}": 1 for number in range(size // 10)},
    ]:
        assert actions.send_structured(**attributes).status in (400, 422), str(attributes)[:50]


def test_header_of_spaces_parses_in_linear_time(actions):
    request = b"GET /health HTTP/1.1\r\nHost: f\r\nA:" + b" " * 30_000 + b"\x01\r\n\r\n"
    wrapper = actions.wrapper
    cpu_seconds = sum(wrapper.cpu_times()[:2])
    with actions.connect() as peer:
        peer.sendall(request)
        assert peer.recv(100).startswith(b"HTTP/1.1 400")
    # A head is too short for quadratic time to reach the timeout. CPU time does not include stalls.
    assert sum(wrapper.cpu_times()[:2]) - cpu_seconds < 2


def test_long_errors_classify_in_linear_time(actions):
    for piece in ("\n", " ", "Auth", "CheckpointToken ", "timed "):
        body = json.dumps({"do": piece * 200_000}).encode()
        assert actions.request("POST", "/", body, JSON | EVENT).status == 422


@only("python", "nodejs")
def test_many_causes_classify_in_linear_time(run, language):
    assert run(MANY_CAUSES[language]).send(50_000).failure == (422, "RUNTIME_ERROR", False)
