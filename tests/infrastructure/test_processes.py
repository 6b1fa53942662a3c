"""Process identity, pid files and readiness checks of the test cluster."""

import json
import os
import signal
import subprocess
from collections.abc import Iterator
from dataclasses import asdict, replace
from pathlib import Path

import pytest

from tests.infrastructure.commands import SetupError
from tests.infrastructure.processes import Process, Supervisor
from tests.support.waiting import eventually

pytestmark = pytest.mark.skipif(not hasattr(os, "pidfd_open"), reason="the test cluster needs Linux")


@pytest.fixture
def supervisor(tmp_path: Path) -> Iterator[Supervisor]:
    supervisor = Supervisor(tmp_path)
    yield supervisor
    for file in tmp_path.glob("*.pid"):
        supervisor.stop(file.stem, grace_seconds=0)


@pytest.fixture
def bystander() -> Iterator[subprocess.Popen[bytes]]:
    with subprocess.Popen(["sleep", "300"]) as process:
        yield process
        process.kill()


def test_starts_a_process_once_and_stops_it(supervisor):
    supervisor.start("server", "sleep", "300")
    process = supervisor.find("server")
    supervisor.start("server", "sleep", "300")

    assert process.is_running()
    assert supervisor.find("server") == process

    supervisor.stop("server")

    assert not process.is_running()
    assert supervisor.list_exited() == []


@pytest.mark.parametrize(
    "describe",
    [
        pytest.param(lambda process: asdict(replace(process, start_ticks=1)), id="reused pid"),
        pytest.param(lambda process: asdict(replace(process, boot_id="earlier")), id="earlier boot"),
        pytest.param(lambda process: process.pid, id="only a pid"),
    ],
)
def test_does_not_signal_a_process_with_a_stale_pid(supervisor, bystander, tmp_path, describe):
    (tmp_path / "server.pid").write_text(json.dumps(describe(Process.find(bystander.pid))))

    assert supervisor.list_exited() == ["server"]
    supervisor.stop("server")

    assert bystander.poll() is None
    assert not (tmp_path / "server.pid").exists()


def test_a_zombie_is_not_running(bystander):
    process = Process.find(bystander.pid)
    bystander.kill()
    os.waitid(os.P_PID, bystander.pid, os.WEXITED | os.WNOWAIT)

    assert Path(f"/proc/{bystander.pid}").exists()
    assert not process.is_running()


def test_kills_a_process_that_ignores_sigterm(supervisor, tmp_path):
    supervisor.start("server", "sh", "-c", "trap '' TERM; echo ready; exec sleep 300")
    eventually(lambda: "ready" in (tmp_path / "server.log").read_text())
    pid = supervisor.find("server").pid

    supervisor.stop("server", grace_seconds=0.05)

    assert os.waitstatus_to_exitcode(os.waitpid(pid, 0)[1]) == -signal.SIGKILL


def test_waiting_fails_with_the_log_of_any_process_that_exits(supervisor):
    supervisor.start("server", "sleep", "300")
    supervisor.start("database", "sh", "-c", "echo disk is full >&2; exit 1")

    with pytest.raises(SetupError, match=r"database exited\. .*database\.log ends with:\ndisk is full"):
        supervisor.wait_until("server", lambda: False)


def test_a_timeout_names_the_last_error(supervisor, tmp_path):
    supervisor.start("server", "sleep", "300")

    with pytest.raises(SetupError, match=r"server was not ready after 0 s .*No such file"):
        supervisor.wait_until("server", (tmp_path / "missing").read_text, seconds=0)
