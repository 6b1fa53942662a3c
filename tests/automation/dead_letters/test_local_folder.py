"""Dead letters as files, which the local platform keeps."""

import json

import pytest

from automation.dead_letters.letters import (
    DeadLetterQueue,
    LettersUnavailable,
    Visit,
    keep,
    receive,
)
from automation.dead_letters.local_folder import FolderLetters, FolderSessions, FolderSettings
from automation.events.http_binding import STRUCTURED
from tests.automation.worlds import NOW


def letter(**attributes):
    event = {"specversion": "1.0", "id": "1", "source": "shop", "type": "order.created", **attributes}
    received = receive([("content-type", STRUCTURED)], json.dumps(event).encode())
    return keep(received, retries=5, most_replays=3, now=NOW)


@pytest.fixture
def settings(tmp_path):
    return FolderSettings(folder=tmp_path, target_url="http://127.0.0.1:9", most_replays=3)


async def test_letters_that_failed_too_often_are_poison(settings):
    letters = FolderLetters(settings)
    for replays in (0, 2, 3):
        await letters.put(letter(replaycount=str(replays)))

    assert (await letters.depth(), await letters.poison()) == (2, 1)


async def test_a_letter_that_is_dropped_is_gone(settings):
    await FolderLetters(settings).put(letter())

    async with FolderSessions(settings).open(DeadLetterQueue.WAITING) as session:
        (held,), complete = await session.look(lambda _: Visit.HOLD)
        await session.drop(held)

    assert complete
    assert await FolderLetters(settings).depth() == 0


async def test_a_missing_folder_is_an_error(settings):
    settings.folder.rmdir()

    with pytest.raises(LettersUnavailable):
        await FolderLetters(settings).check()
