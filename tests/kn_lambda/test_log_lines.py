"""Lines of functions' logs as people read them."""

import json

import pytest

from kn_lambda.log_lines import message_of, painted, print_line
from kn_lambda.output import Output

ENTRY = {
    "timestamp": "t",
    "level": "error",
    "message": "it failed",
    "logger": "wrapper",
    "parser_id": "orders",
    "stack": "Trace\n  there",
}


@pytest.mark.parametrize(
    ("raw", "told"),
    [
        ("printed\tby code", "printed\tby code"),
        ("\x1b[31mred", "\\x1b[31mred"),
        ('{"an": "answer"}', '{"an": "answer"}'),
        ("[1]", "[1]"),
        (json.dumps(ENTRY), "error: it failed\nTrace\n  there"),
        (json.dumps({**ENTRY, "level": "info", "stack": None}), "info: it failed"),
        (json.dumps({**ENTRY, "error": "Trace", "order": 17}), "error: it failed order=17\nTrace\n  there"),
        (json.dumps({**ENTRY, "error": "no time", "stack": ""}), 'error: it failed error="no time"'),
    ],
)
def test_a_line_says_what_a_person_reads(raw, told):
    assert painted(message_of(raw), Output(colour="never")) == told


def test_a_line_has_its_time_and_place(capsys):
    print_line({"time": "2026-01-01T10:00:01+00:00", "text": "order 17"}, "pod-a", Output())
    assert capsys.readouterr().out == "10:00:01 pod-a  order 17\n"
