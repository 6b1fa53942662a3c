"""`env up` waits until the functions have the environment's settings."""

import pytest

from engine.cli.exit_codes import CliError
from installer.lagging_functions import FAILURE_SECONDS, STALL_SECONDS, wait_for_functions


def lagging(count, error=None):
    return {"lagging_functions": [{"function": f"acme/f{number}", "error": error} for number in range(count)]}


def test_prints_nothing_without_lagging_functions():
    calls = []
    wait_for_functions(lambda: lagging(0), calls.append, calls.append)
    assert calls == []


def test_shows_progress_and_waits_while_there_is_any():
    counts = [count for count in (3, 2, 1) for _ in range(STALL_SECONDS // 3)]
    statuses = iter([{"lagging_functions": None}, *map(lagging, counts), lagging(0)])
    lines, pauses = [], []

    wait_for_functions(statuses.__next__, lines.append, pauses.append)

    assert sum(pauses) > STALL_SECONDS
    assert lines == [
        "Waiting for the control plane to compare the functions with the environment's settings",
        "Waiting for 3 functions to get the environment's settings: acme/f0, acme/f1, acme/f2",
        "Waiting for 2 functions to get the environment's settings: acme/f0, acme/f1",
        "Waiting for 1 function to get the environment's settings: acme/f0",
        "All functions have the environment's settings",
    ]


@pytest.mark.parametrize(
    ("status", "seconds", "message"),
    [
        (lagging(12), STALL_SECONDS, "(?s)not reached 12 functions.*acme/f9: not updated yet\n  and 2 more"),
        (
            lagging(1, "no gvisor"),
            FAILURE_SECONDS,
            "acme/f0: no gvisor\n.*kn-lambda env doctor.*restart NAME",
        ),
        ({"lagging_functions": None}, STALL_SECONDS, "has not compared the functions.*kn-lambda doctor"),
    ],
)
def test_stops_without_progress(status, seconds, message):
    pauses = []
    with pytest.raises(CliError, match=message):
        wait_for_functions(lambda: status, lambda _: None, pauses.append)
    assert sum(pauses) == seconds
