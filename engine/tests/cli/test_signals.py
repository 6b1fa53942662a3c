"""Ctrl-C: the first lets running steps finish, the second stops at once."""

import json
import os
import signal
import threading

import pytest

from engine.tests.cli.conftest import SampleProject

pytestmark = pytest.mark.long


def interrupt_when(started: threading.Event) -> threading.Thread:
    """Deliver SIGINT to a thread other than the main thread, as the kernel may do."""

    def interrupt() -> None:
        assert started.wait(20)
        signal.pthread_kill(threading.get_ident(), signal.SIGINT)

    thread = threading.Thread(target=interrupt)
    thread.start()
    return thread


def test_first_interrupt_lets_steps_finish(dev: SampleProject, monkeypatch: pytest.MonkeyPatch) -> None:
    started, resume = dev.world.hang("create", "first")
    messages: list[str] = []
    monkeypatch.setattr("engine.cli.signals.write_now", lambda text: (messages.append(text), resume.set()))
    thread = interrupt_when(started)

    result = dev.run("up", "--yes", "--skip-preview")

    thread.join()
    assert result.code == 1
    assert "error: update canceled" in result.err
    assert "If you would like to terminate immediately, press ^C again" in messages[0]
    assert dev.world.names("create") == ["first"]
    assert "::first" in dev.ok("stack", "export")


def test_second_interrupt_exits_8_immediately(dev: SampleProject, monkeypatch: pytest.MonkeyPatch) -> None:
    started, resume = dev.world.hang("create", "first")
    messages: list[str] = []

    def record_message(text: str) -> None:
        messages.append(text)
        if len(messages) == 1:
            os.kill(os.getpid(), signal.SIGINT)

    monkeypatch.setattr("engine.cli.signals.write_now", record_message)
    thread = interrupt_when(started)

    result = dev.run("up", "--yes", "--skip-preview")

    resume.set()
    thread.join()
    assert result.code == 8
    assert json.loads(dev.ok("stack", "export"))["deployment"]["pending_operations"][0]["type"] == "creating"
    assert "in progress" not in dev.ok("stack", "ls"), "the lock was given back"
