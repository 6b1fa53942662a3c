"""A tenant's logs and failures fit its limit. What does not fit is counted."""

import random

import pytest

from automation.events.model import FunctionId
from automation.quotas.storage_budget import BYTES_PER_INODE
from automation.runs.dropped_records import DroppedRecords
from automation.runs.record import CANCELLED, FAILURE_RESPONSE, REQUESTED, STARTED, SUCCEEDED
from automation.runs.store import Query
from components.settings.stores import derive_store_keys
from tests.automation.factories import FUNCTION
from tests.automation.runs.storage import DAY

MIB = 2**20
STAGED = FunctionId(f"{FUNCTION.third_party_id}..pr-1", "orders")


@pytest.mark.parametrize("size", [1, 30_000])
def test_week_of_logs_fits_the_limit_across_stages_and_restarts(storage, size):
    storage.limit, text = MIB, random.Random(0).randbytes(size).hex()
    for number in range(140):
        storage.seconds += DAY / 20
        storage.open_logs().put((FUNCTION, STAGED)[number % 2], [storage.line(text)])
    sizes = [len(body) for key, body in storage.objects.objects.items() if "_lines" in key]
    assert 0.8 * MIB < max(sum(sizes), len(sizes) * BYTES_PER_INODE) <= MIB
    lines = [line.text for name in (FUNCTION, STAGED) for line in storage.open_logs().lines(name, 0, 0)]
    dropped = sum(int(line.split()[-1]) for line in lines if "tenantLogsMib" in line)
    assert lines.count(text) + dropped == 140


def test_week_of_failures_fits_the_limit(storage):
    storage.limit = 16 * MIB
    replicas = storage.open_runs(), storage.open_runs()
    for number in range(140):
        storage.seconds += DAY / 20
        replicas[number % 2].add([storage.failure(number, revision=number)], b"{}")
    assert 0.8 < storage.objects.count_inodes() * BYTES_PER_INODE / storage.limit <= 1


def test_flood_is_counted_and_leaves_room_for_other_failures(storage):
    storage.limit = 32 * MIB
    runs = storage.open_runs()
    for number in range(20):
        runs.add([storage.failure(number)], b"{}")
    failures = runs.failures([FUNCTION])[FUNCTION]
    assert (failures.count, len(failures.runs), failures.has_more) == (20, 8, True)
    assert DroppedRecords(runs.budget).count(Query(), storage.now()) == 12
    assert runs.event(storage.failure(19).run_id) is None
    storage.seconds += 1
    others = [
        storage.failure(0, STAGED),
        storage.failure(20, revision=2),
        storage.failure(0, FunctionId("b", "f")),
    ]
    runs.add([*others, retry := storage.failure(0, kind=SUCCEEDED)])
    assert [runs.find(entry.run_id).state for entry in (*others, retry)] == [*["failed"] * 3, SUCCEEDED]


def test_jobs_durable_runs_and_dismissals_are_never_dropped(storage):
    storage.open_runs().add([failure := storage.failure(0)])
    storage.limit = 1
    runs, job = storage.open_runs(), storage.failure("job", kind=REQUESTED)
    runs.add([job, durable := storage.failure("durable", kind=STARTED, is_durable=True)])
    storage.seconds += 1
    runs.add([storage.failure("job", kind=FAILURE_RESPONSE, pod=f"run-{job.run_id}-1")])
    runs.add([storage.failure("durable", kind=FAILURE_RESPONSE, is_durable=True)])
    runs.dismiss([failure.run_id], "ann")
    summarized = runs.failures([FUNCTION])[FUNCTION].runs
    assert {run.kind: run.state for run in summarized} == {
        "job": "failed",
        "durable": "failed",
        "call": CANCELLED,
    }
    assert set(summarized) == set(runs.find_all(entry.run_id for entry in (failure, job, durable)))


@pytest.mark.parametrize(
    ("keys", "limit"),
    [
        ({}, "2560"),
        ({"storesVolumeGib": "40"}, "10240"),
        ({"stores": "external"}, None),
        ({"storageProvider": "aws"}, None),
    ],
)
def test_limit_of_the_cluster_storage_follows_its_volume(keys, limit):
    assert (
        derive_store_keys({"environment": "dev", "stores": "cluster", **keys}).get("tenantLogsMib") == limit
    )


def test_large_budget_is_rarely_written(storage):
    storage.limit = 51_200 * MIB
    logs = storage.open_logs()
    requests = storage.objects.measure(lambda: [logs.put(FUNCTION, [storage.line("a")]) for _ in range(100)])
    assert requests == {"GET": 1, "PUT": 100 + 1}
