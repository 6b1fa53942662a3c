"""Tests concurrent clients while replicas are killed. `make bench-events` runs a larger version."""

from contextlib import nullcontext

import pytest

from benchmarks import kills
from benchmarks.main import TRUSTING, UNLIMITED, with_platform
from benchmarks.scale import states_in_bucket
from local.emulator.ports import Ports


@pytest.mark.long
@pytest.mark.parametrize(
    "states", [lambda: nullcontext((UNLIMITED, Ports())), states_in_bucket], ids=["folder", "bucket"]
)
async def test_latest_event_wins_despite_kills(states, monkeypatch):
    # As many clients per function as in the benchmark, but replicas are killed sooner.
    for name, value in {
        "FUNCTIONS": 4,
        "CLIENTS": 8,
        "_BATCHES": (1, 1, 1, 3),
        "_ALIVE_SECONDS": (1, 3),
    }.items():
        monkeypatch.setattr(kills, name, value)

    with states() as (settings, ports):
        report = await with_platform((), kills.kills(5), settings | TRUSTING, ports)

    assert report["kills"] >= 1
    assert report["kills_locks_left"] == 0
    assert report["kills_answers"]["updated"] >= 1
