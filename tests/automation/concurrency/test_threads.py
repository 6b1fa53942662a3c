"""Tests for work outside the event loop: semaphores, threads, processes and periodic tasks."""

import asyncio
import datetime
import os
import signal
import subprocess
import sys
import threading
from concurrent.futures import Future, ThreadPoolExecutor
from unittest.mock import Mock

import pytest

from automation.concurrency import large_payloads
from automation.concurrency.requesters import ANONYMOUS, OPERATOR, PLATFORM, acting_as, requester
from automation.concurrency.threads import BoundedExecutor, FairSemaphore
from automation.errors import DependencyUnavailable, Saturated, StackBusy
from automation.functions.serialization import UnreadableRecord
from automation.periodic.periodic_tasks import Isolated, PeriodicTask, PeriodicTasks
from automation.periodic.task_leases import TaskLease
from kn_common.state_storage.locks import process_identity
from kn_common.system import REAL
from tests.automation.conftest import Clock
from tests.automation.memory_stores import MemoryScanCursor
from tests.automation.tables import cases, expect_error
from tests.support.waiting import eventually, eventually_async

MIDDLING, LONG = large_payloads.SHORT_BYTES + 1, large_payloads.LONG_BYTES + 1


@cases((1, "aab", "ab"), (4, "aaaaaabbbbcc", "aaaabbc"), (4, "abcdefghi", "abcdefgh"))
def test_tenant_gets_at_most_half_of_free_slots(share, tenants, got):
    assert "".join(filter(FairSemaphore(share).acquire, tenants)) == got


def test_operator_has_slots_when_tenants_hold_all_others():
    semaphore = FairSemaphore(8)
    assert sum(map(semaphore.acquire, "abcdefghijklmnopq")) == 16

    assert [semaphore.acquire(OPERATOR + tenant) for tenant in ("", "a", "b")] == [True, True, False]


def test_waiting_tenants_take_turns():
    semaphore, served = FairSemaphore(1), ""
    for number, tenant in enumerate("abaaabbbc"):
        semaphore.acquire_or_wait(tenant, number)
    holders = ["a", "b"]
    while holders:
        served += holders[0]
        holders = holders[1:] + [tenant for tenant, _ in semaphore.release(holders[0])]

    assert served == "ababcabab"


async def test_blocked_calls_of_one_tenant_leave_threads_for_another():
    readers, end = BoundedExecutor(), threading.Event()
    blocked = [asyncio.create_task(readers.run(end.wait, "busy")) for _ in range(60)]
    await asyncio.sleep(0)

    assert await readers.run(int, "quiet") == 0

    end.set()
    await asyncio.gather(*blocked)
    readers.close()


@cases(
    (ANONYMOUS, "acme..qa", "acme"),
    (ANONYMOUS, OPERATOR, "operator)"),
    (PLATFORM, "", PLATFORM),
    ("shop", "acme", "shop"),
    (OPERATOR, "acme", f"{OPERATOR}acme"),
    (f"{OPERATOR}acme", "shop", f"{OPERATOR}shop"),
)
def test_work_counts_for_its_credential_or_else_its_tenant(current, tenant_id, expected):
    with acting_as(current):
        assert requester(tenant_id) == expected


def test_slot_goes_to_least_served_tenant():
    semaphore = FairSemaphore(2)
    waiting = [
        number for number, tenant in enumerate("aaaabbb") if not semaphore.acquire_or_wait(tenant, number)
    ]
    assert [semaphore.release(tenant) for tenant in "aaabb"] == [
        [("a", 2)],
        [("b", 5)],
        [("a", 3)],
        [("b", 6)],
        [],
    ]
    assert (waiting, any(number in semaphore for number in waiting)) == ([2, 3, 5, 6], False)


@cases((1, 2), (8, 4))
async def test_rejects_reads_over_limit(threads, limit):
    readers, end = BoundedExecutor(threads=threads, limit=limit), threading.Event()
    waiting = [asyncio.create_task(readers.run(end.wait, "acme")) for _ in range(limit)]
    await asyncio.sleep(0)
    with expect_error(f"{limit} read requests are in progress, which is the limit", Saturated):
        await readers.run(int, "acme")
    assert await readers.run(int, "other") == 0
    end.set()
    await asyncio.gather(*waiting)
    assert await readers.run(int, "acme") == 0
    readers.close()


async def test_reads_fail_as_unavailable_during_shutdown():
    def read():
        begun.set()
        end.wait(5)
        return pool.submit(int).result()

    readers, pool = BoundedExecutor(threads=1), ThreadPoolExecutor(1)
    begun, end = threading.Event(), threading.Event()
    tasks = [asyncio.create_task(readers.run(one, PLATFORM)) for one in (read, int, int)]
    await asyncio.to_thread(begun.wait)
    tasks[-1].cancel()
    readers.close()
    pool.shutdown()
    end.set()
    results = await asyncio.gather(readers.run(int, PLATFORM), *tasks, return_exceptions=True)
    assert [type(one) for one in results] == [*[DependencyUnavailable] * 3, asyncio.CancelledError]


REFUSES = "from automation.errors import InvalidEvent; raise InvalidEvent('no', details=('a', 'b'))"
"""Source text, because a function from this file would make the process import all test dependencies."""


async def test_long_input_runs_in_worker_processes():
    pids = [await large_payloads.run(size, os.getpid) for size in (MIDDLING - 1, MIDDLING, LONG)]
    assert (pids[0], len(set(pids)), large_payloads.run_blocking(LONG, os.getpid)) == (
        os.getpid(),
        3,
        pids[2],
    )
    with expect_error("no") as error:
        await large_payloads.run(LONG, exec, REFUSES)
    with expect_error("exited; resend the message", DependencyUnavailable):
        await large_payloads.run(LONG, signal.raise_signal, signal.SIGKILL)
    assert (error.value.details, await large_payloads.run(LONG, abs, -1)) == (("a", "b"), 1)


def test_worker_has_a_lower_priority_than_its_parent():
    assert large_payloads.run_blocking(LONG, os.nice, 0) == min(19, os.nice(0) + 10)


async def test_rejects_concurrent_work_over_memory_limit(tmp_path):
    os.mkfifo(pipe := tmp_path / "pipe")
    large_payloads.admit(large_payloads.MAX_WAITING_BYTES + 1)
    working = asyncio.create_task(large_payloads.run(large_payloads.MAX_WAITING_BYTES, pipe.read_bytes))
    await asyncio.sleep(0)
    try:
        with pytest.raises(Saturated):
            large_payloads.admit(LONG)
        large_payloads.admit(MIDDLING)
        with acting_as("other"):
            large_payloads.admit(LONG)
    finally:
        await asyncio.to_thread(pipe.write_bytes, b"")  # ends the work
    await working
    large_payloads.admit(LONG)


async def test_parser_time_counts_for_its_tenant_until_it_has_paused(monkeypatch):
    now = [0.0]
    monkeypatch.setattr(large_payloads, "REAL", Mock(wraps=REAL, monotonic=lambda: now[0]))
    monkeypatch.setattr(large_payloads, "_large_process", large_payloads._Process())
    future = Future()
    monkeypatch.setattr(
        large_payloads, "_start_pool", lambda: Mock(submit=lambda call: started.set() or future)
    )
    started = threading.Event()
    with acting_as("parses"):
        parsing = asyncio.create_task(large_payloads.run(LONG, abs, -1))
    await asyncio.to_thread(started.wait)
    assert (large_payloads.is_busy_with("parses"), large_payloads.is_busy_with("idle")) == (True, False)

    now[0] = 1.0
    future.set_result(1)
    await parsing

    now[0] = 1 / large_payloads.FAIR_TIME_SHARE - 0.1
    assert large_payloads.is_busy_with("parses")
    now[0] += 0.2
    await eventually_async(lambda: not large_payloads.is_busy_with("parses"))


def test_workers_exit_when_parent_is_killed():
    program = (
        "import os, automation.concurrency.large_payloads as it; "
        f"print(it.run_blocking({LONG}, os.getpid), flush=True)"
    )
    command = [sys.executable, "-c", f"{program}; os.kill(os.getpid(), 9)"]
    done = subprocess.run(command, capture_output=True, check=False)
    assert done.returncode == -signal.SIGKILL
    eventually(lambda: process_identity(int(done.stdout)) is None)


async def test_periodic_tasks_survive_errors_and_run_independently(caplog):
    """More tasks block than the default asyncio pool has threads."""

    def quick(ended):
        if not rounds:
            rounds.append(1)
            raise KeyError("uid")
        loop.call_soon_threadsafe(second.set)
        return 0

    gate, second, rounds, loop = threading.Event(), asyncio.Event(), [], asyncio.get_running_loop()
    waiting = [PeriodicTask(f"slow {number}", lambda ended: gate.wait(20) and 0, 60) for number in range(40)]
    (tasks := PeriodicTasks([*waiting, PeriodicTask("quick", quick, 0.001)])).start()
    try:
        await asyncio.wait_for(second.wait(), 10)
        assert await asyncio.wait_for(asyncio.to_thread(str, "ready"), 10) == "ready"
    finally:
        gate.set()
        await tasks.close()
    assert "KeyError" in caplog.text


@cases((StackBusy, "WARNING"), (UnreadableRecord, "WARNING"), (KeyError, "ERROR"))
def test_isolated_logs_errors_and_propagates_interrupts(error, level, caplog):
    with Isolated("not swept", kl_stack="fn-1"):
        raise error("it is busy")
    with pytest.raises(KeyboardInterrupt), Isolated("not swept"):
        raise KeyboardInterrupt
    (line,) = caplog.records
    assert (line.levelname, line.getMessage(), line.kl_stack) == (level, "not swept", "fn-1")
    assert ("it is busy" in line.kl_error, bool(line.exc_info)) == (True, level == "ERROR")


def test_replica_takes_over_expired_lease():
    cursor, clock = MemoryScanCursor(), Clock()
    first, other = (TaskLease(cursor, clock, datetime.timedelta(seconds=40)) for _ in range(2))
    for seconds, holder, waiting in ((0, first, other), (0, first, other), (1, other, first)):
        clock.forward(seconds=seconds)
        assert holder.try_acquire()
        clock.forward(seconds=39)
        assert not waiting.try_acquire()
