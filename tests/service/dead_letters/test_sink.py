"""Storing a dead letter: again for some seconds, before its sender gets an error."""

import asyncio

import pytest

from automation.dead_letters.letters import LettersFull, receive
from service.dead_letters import sink as sinks
from service.dead_letters.metrics import Metrics


class Letters:
    """A queue that has room after some attempts."""

    def __init__(self, full):
        self.full = full
        self.kept = []

    async def put(self, message):
        if self.full:
            self.full -= 1
            raise LettersFull("the queue is full")
        self.kept.append(message)


@pytest.fixture
def arrived(letter, monkeypatch):
    monkeypatch.setattr(sinks, "FIRST_WAIT_SECONDS", 0.001)
    return receive(letter["headers"].items(), letter["content"])


def sink_of(letters, seconds):
    return sinks.Sink(letters, Metrics(), retries=5, most_replays=3, patience_seconds=seconds)


async def test_a_letter_waits_for_room(arrived):
    letters = Letters(full=3)

    await sink_of(letters, 10).take(arrived)

    assert len(letters.kept) == 1


async def test_a_letter_is_refused_after_the_last_attempt(arrived):
    letters = Letters(full=3)

    with pytest.raises(LettersFull):
        await sink_of(letters, 0).take(arrived)

    assert letters.kept == []


async def test_depths_are_unknown_while_the_queue_does_not_answer(monkeypatch):
    monkeypatch.setattr(sinks, "DEPTH_SECONDS", 0)
    letters = Letters(full=0)
    letters.depth = asyncio.Event().wait

    assert str(await sink_of(letters, 10).depths()) == "(nan, nan)"
