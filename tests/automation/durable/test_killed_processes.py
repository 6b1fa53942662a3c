"""Replicas and the function are killed while runs are under way; `make bench-durable` does it for longer."""

import signal
import time

import pytest

from tests.automation.durable.injected_faults import FAULTS, injected_faults
from tests.automation.durable.processes import anomalies, processes
from tests.support.waiting import eventually

pytestmark = pytest.mark.long

RUNS = [f"r{number}" for number in range(6)]


def test_runs_survive_killed_function_and_replicas(tmp_path):
    """No run is lost or has a wrong result, and only interrupted steps run twice."""
    with processes(tmp_path, 2, silent=6) as running:  # a busy machine can stall a replica for three seconds
        for run in RUNS:
            running.begin(run, steps=6, seconds=0.2)
        eventually(lambda: len(running.logged("step")) > 6)
        running.kill("replica-0")
        running.start("replica-2")
        running.kill("function")
        running.start_function()
        eventually(lambda: len(running.logged("step")) > 12)
        running.kill("replica-1", signal.SIGTERM)
        running.kill("replica-2")  # now no replica is running
        running.start("replica-3")
        eventually(lambda: not running.unfinished(RUNS), 200)
        assert anomalies(running, RUNS) == {}


def test_running_step_outlives_its_replica(tmp_path):
    """The shutdown grace period is 12 seconds here, and a killed replica's lease expires after 6."""
    runs = {"ended": "replica-0", "old": "replica-0", "killed": "replica-2"}
    with processes(tmp_path, 3, silent=6) as running:
        for run, replica in runs.items():
            running.begin(run, at=replica, steps=1, seconds=17, waits=False)
        eventually(lambda: len(running.logged("step")) == len(runs))
        time.sleep(3)  # the function reports a long invocation after two seconds
        running.kill("replica-2")
        running.kill("replica-0", signal.SIGTERM)
        eventually(lambda: not running.unfinished(list(runs)))
        assert [running.describe(run)["Status"] for run in runs] == ["SUCCEEDED"] * len(runs)
        assert len(running.logged("step")) == len(runs)


def test_runs_survive_each_fault_on_minio(tmp_path, minio_server):
    """Only interrupted steps run twice. Each run waits for two parallel callbacks."""
    runs = []
    with (
        processes(tmp_path, 3, silent=5, storage=minio_server) as running,
        # Continuous faults would leave a busy machine no time for the runs.
        injected_faults(running, pause=1, once=True) as caused,
    ):
        while len(caused) < len(FAULTS):
            batch = [f"r{len(runs) + number}" for number in range(6)]
            runs += batch
            for run in batch:
                running.begin(run, steps=3, seconds=0.2, people=2)
            eventually(lambda batch=batch: not running.unfinished(batch), 200)
        assert anomalies(running, runs) == {}
