"""Tests what the three runtimes record of events whose data is stored, and what their handlers see."""

import json

import pytest

from automation.events.stored_data import find_delivered_key
from tests.runtimes.record_server import record_server
from tests.support.stored_events import delivery_headers, key_of

RETURN_ATTRIBUTES = {
    "python": {"parser.py": "def handler(event, context): return dict(context.event.extensions)"},
    "nodejs": {"parser.js": "exports.handler = (event, context) => context.event.extensions;"},
    "go": {
        "go.mod": "module parser\n\ngo 1.24\n",
        "parser.go": """package parser
import "context"
func Handler(ctx context.Context, event any) any {
    return map[string]any{"invocation": ctx.Value("invocation"), "dataref": ctx.Value("dataref")}
}""",
    },
}


@pytest.mark.parametrize("result_bytes", [10, 30_000, 100_000])
def test_burst_of_large_events_is_recorded_with_its_keys(run, result_bytes):
    with record_server() as server:
        function = run(K_REVISION="r", **server.variables)
        for number in range(25):
            data = {"do": "repeat", "text": "x", "times": result_bytes, "padding": "0" * 40_000}
            assert len(function.send(data, **delivery_headers(number)).result) == result_bytes
        assert function.stop() == 0

    samples = [sample for sample in server.records("samples") if not sample["odd"] and "body" not in sample]
    assert sorted(find_delivered_key(sample["headers"]) for sample in samples) == [*map(key_of, range(25))]


def test_handler_sees_the_senders_dataref_but_no_key(run, language):
    function = run(RETURN_ATTRIBUTES[language])

    seen = function.send({}, **delivery_headers(1), ce_dataref="s3://blocks/1").result

    original = {"id": "block-1", "source": "chain", "type": "block"}
    assert (json.loads(seen["invocation"]), seen["dataref"]) == (original, "s3://blocks/1")
