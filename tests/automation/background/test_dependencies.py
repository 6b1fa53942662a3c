"""Each dependency is asked within a limit of its own."""

import threading

from automation.background import checks
from automation.background.checks import Dependencies


async def test_a_storage_that_hangs_is_named_however_often_it_is_asked_and_others_are_not(monkeypatch):
    monkeypatch.setattr(checks, "READY_SECONDS", 0.01)
    back = threading.Event()
    dependencies = Dependencies({"storage": back.wait, "state": lambda: None})
    try:
        for _ in range(40):  # more than the threads that the event loop has
            await dependencies.states()
        monkeypatch.setattr(checks, "READY_SECONDS", 1)
        away = await dependencies.states()
    finally:
        back.set()
    monkeypatch.setattr(checks, "READY_SECONDS", 20)

    assert away == {"storage": "no answer within 1 seconds", "state": "ok"}
    assert await dependencies.states() == {"storage": "ok", "state": "ok"}
    dependencies.close()
