"""Tests that the reason for a failed start is found among the function's own output."""

import json

import pytest

from automation.functions.pod_status import _describe_termination, start_failure

REASON = "parser cannot be imported: No module named 'web3'"


def format_record(message, level="critical", **fields):
    record = {
        "timestamp": "2027-01-04T10:00:00.000Z",
        "level": level,
        "message": message,
        "logger": "wrapper",
    }
    return json.dumps(record | fields, separators=(",", ":"), ensure_ascii=False) + "\n"


def find_reason(log):
    return start_failure({"lastState": {"terminated": {"message": log}}})


@pytest.mark.parametrize("after", ["", "closing the pool\n", "unfinished"])
@pytest.mark.parametrize(
    "before",
    [
        "",
        "loading the ABI... ",
        "\r 40%|####",
        "token: ",
        "\x1b]0;title",
        '{"timestamp":"now","level":"critical","message":"cut',
        "-----BEGIN PRIVATE KEY-----\n",
        "Fatal error: no configuration, using defaults\n",
    ],
)
def test_reason_survives_other_output(before, after):
    assert find_reason(before + format_record(REASON) + after) == REASON


def test_reason_is_masked():
    assert find_reason(format_record("password=hunter2 is wrong")) == "password=*** is wrong"


def test_crash_report_explains_exit_of_server():
    log = "panic: no tea\n\ngoroutine 1\n" + format_record("`shop` exited with status 2")
    assert find_reason(log) == "panic: no tea"


def test_record_inside_event_data_is_no_reason():
    assert find_reason(format_record("seen", "info", data=json.loads(format_record(REASON)))) == ""


@pytest.mark.parametrize("notice", ["Killed", "Segmentation fault (core dumped)"])
def test_notice_of_the_start_script_does_not_hide_the_last_line(notice):
    termination = {"exitCode": 139, "message": f"decoding block 7\n{notice}\n"}

    assert _describe_termination({}, termination) == ("signal SIGSEGV", "decoding block 7")
