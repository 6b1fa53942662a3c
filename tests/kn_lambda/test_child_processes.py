"""Tests the shutdown of child processes."""

import os
import signal
import sys

import pytest

from kn_lambda import child_processes


def interrupt_after_lock(frame, event, function):
    """Raise where Ctrl-C can: after `Popen.poll` has acquired its lock, and before its `try` block."""
    if event == "c_return" and function.__name__ == "acquire":
        raise KeyboardInterrupt


@pytest.mark.timeout(60)
def test_ctrl_c_during_poll_ends_child(monkeypatch):
    # The timeout always expires here, because the lock stays held.
    monkeypatch.setattr(child_processes, "_TERMINATE_TIMEOUT_SECONDS", 0.1)  # real time: a child process

    with pytest.raises(KeyboardInterrupt), child_processes.start(["sleep", "600"]) as process:  # noqa: PT012
        process.stdout.close()
        sys.setprofile(interrupt_after_lock)
        try:
            process.poll()
        finally:
            sys.setprofile(None)

    assert process.returncode in (-signal.SIGTERM, -signal.SIGKILL)
    with pytest.raises(ProcessLookupError):
        os.kill(process.pid, 0)
