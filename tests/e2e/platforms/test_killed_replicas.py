"""Clients that compete and replicas that are killed; `make bench-events` has more of both, for longer."""

import pytest

from benchmarks import kills
from benchmarks.main import UNLIMITED, with_platform
from benchmarks.scale import states_in_bucket
from emulator.ports import Ports


@pytest.mark.long
@pytest.mark.parametrize("states", [lambda: (UNLIMITED, Ports()), states_in_bucket], ids=["folder", "bucket"])
async def test_every_function_is_as_its_latest_event_said_whatever_is_killed(states, monkeypatch):
    # As many clients for each function as there, and replicas that die sooner.
    for name, value in {
        "FUNCTIONS": 4,
        "CLIENTS": 8,
        "_BATCHES": (1, 1, 1, 3),
        "_ALIVE_SECONDS": (1, 3),
    }.items():
        monkeypatch.setattr(kills, name, value)

    told = await with_platform((), kills.kills(5), *states())

    assert told["kills"] >= 1
    assert told["kills_locks_left"] == 0
    assert told["kills_answers"]["updated"] >= 1
