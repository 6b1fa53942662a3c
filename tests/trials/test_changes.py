"""Tests the replay test verdict for each change in `changes.jsonl`, in three languages."""

import dataclasses
import functools
import json
from itertools import starmap
from pathlib import Path

import pytest

from components.manifests.invocation_history import HistorySettings
from monitor.trial import caller
from tests.trials.shop import orders
from tests.trials.workbench import verdict

pytestmark = pytest.mark.long

CHANGES = [json.loads(line) for line in Path(__file__).with_name("changes.jsonl").read_text().splitlines()]
RARE = ("another limit for free postage", "heavy above 62", "the process ends at one order")
"""Changes that the first 20 orders do not reveal."""
NONDETERMINISTIC = ("news", "session", "ticket")
"""Functions with random output. Distinguishing a change from randomness takes many invocations.

The verdict is statistical, so an unlucky sample can hide a change. The test therefore seeds these functions.
"""
KNOWN_MISSES = {
    "seats from 0": pytest.mark.xfail(
        reason="one new value among 100 random ones is too rare to be told from chance",
        raises=AssertionError,
        strict=True,
    )
}


@pytest.fixture(scope="module")
def calls_of(workbench):
    @functools.cache
    def record(name):
        calls = workbench.kept(name, orders(60), HistorySettings(requests=True))
        # The mailer has no server here, but it would have had one when the invocations were recorded.
        return (
            [dataclasses.replace(invocation, code="") for invocation in calls] if name == "mailer" else calls
        )

    return record


def make_case(name, description, expected, change):
    count = 60 if expected == "same" or description in RARE or name in NONDETERMINISTIC else 20
    return pytest.param(
        name, count, expected, change, id=f"{name}: {description}", marks=KNOWN_MISSES.get(description, ())
    )


@pytest.mark.parametrize(
    ("name", "count", "expected", "change"),
    sorted(starmap(make_case, CHANGES), key=lambda one: one.values[:2]),
)
def test_replay_test_gives_expected_verdict(
    workbench, calls_of, bank, monkeypatch, name, count, expected, change
):
    if missing := workbench.missing(name):
        pytest.skip(missing)
    monkeypatch.setattr(caller, "START_SECONDS", 1)  # real time: nothing restarts a process here
    calls, request_count = calls_of(name)[:count], len(bank.asked)
    report = workbench.report(name, calls, change, is_seeded=name in NONDETERMINISTIC)
    assert verdict(report) == expected, [result for result in report["calls"] if result["kind"] != "same"][:3]
    assert bank.asked[request_count:] == []
