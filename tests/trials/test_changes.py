"""Changes of functions in three languages, and what a trial has to say of each: `changes.jsonl`."""

import dataclasses
import functools
import json
from itertools import starmap
from pathlib import Path

import pytest

from components.manifests.kept_calls import HistorySettings
from monitor.trial import caller
from tests.trials.shop import orders
from tests.trials.workbench import verdict

pytestmark = pytest.mark.long

CHANGES = [json.loads(line) for line in Path(__file__).with_name("changes.jsonl").read_text().splitlines()]
RARE = ("another limit for free postage", "heavy above 62", "the process ends at one order")
"""Changes that the first 20 orders do not show."""
BY_CHANCE = ("news", "session", "ticket")
"""Functions whose changes are told from chance, which takes many calls."""
MISSED = {
    "seats from 0": pytest.mark.xfail(
        reason="one new value among 100 random ones is too rare to be told from chance",
        raises=AssertionError,
        strict=True,
    )
}


@pytest.fixture(scope="module")
def calls_of(workbench):
    @functools.cache
    def kept(name):
        calls = workbench.kept(name, orders(60), HistorySettings(requests=True))
        # The mailer had no server here, and would have had one in its time.
        return [dataclasses.replace(one, code="") for one in calls] if name == "mailer" else calls

    return kept


def row(name, what, expected, change):
    count = 60 if expected == "same" or what in RARE or name in BY_CHANCE else 20
    return pytest.param(name, count, expected, change, id=f"{name}: {what}", marks=MISSED.get(what, ()))


@pytest.mark.parametrize(
    ("name", "count", "expected", "change"), sorted(starmap(row, CHANGES), key=lambda one: one.values[:2])
)
def test_a_trial_says_what_a_change_does(
    workbench, calls_of, bank, monkeypatch, name, count, expected, change
):
    if missing := workbench.missing(name):
        pytest.skip(missing)
    monkeypatch.setattr(caller, "START_SECONDS", 1)  # nobody starts a process again here
    calls, asked = calls_of(name)[:count], len(bank.asked)
    report = workbench.report(name, calls, change)
    assert verdict(report) == expected, [one for one in report["calls"] if one["kind"] != "same"][:3]
    assert bank.asked[asked:] == []
