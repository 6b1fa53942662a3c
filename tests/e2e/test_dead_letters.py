"""An event that a function refuses for good: a dead letter, which can be sent again."""

import asyncio
import uuid

import pytest

from local.deploy import LEGACY_TYPE_PREFIX, TENANT

pytestmark = pytest.mark.asyncio(loop_scope="session")

LETTERS = "/api/dlq/letters"


class EventLetters:
    """The dead letters of one event, read and replayed through the service's API."""

    def __init__(self, http, session, event):
        self._http, self._event = http, event
        self._letters = session.addresses.service + LETTERS
        self._headers = {"Authorization": f"Bearer {(session.data / 'api-token').read_text().strip()}"}

    async def letter(self, replays):
        """Return the event's letter once it has come that often."""
        query = {"filter": f"id={self._event}"}
        while True:
            async with self._http.get(self._letters, params=query, headers=self._headers) as response:
                found = (await response.json()).get("letters", [])  # nobody may have started it yet
            if found and found[0]["replays"] == replays:
                return found[0]
            await asyncio.sleep(0.1)

    async def replay(self, letter):
        url = f"{self._letters}/{letter['id']}/replay"
        async with self._http.post(url, headers=self._headers) as response:
            return await response.json()


async def test_dead_letters_are_listed_and_replayed_to_the_function(function, http, session):
    event = str(uuid.uuid4())
    headers = {
        "Ce-Specversion": "1.0",
        "Ce-Id": event,
        "Ce-Type": f"{LEGACY_TYPE_PREFIX}parser.start",
        "Ce-Source": f"network.notifi.{TENANT}",
        "Ce-Subject": function.id,
    }
    async with http.post(session.addresses.broker, json={"do": "fail"}, headers=headers) as response:
        assert response.status == 202
    letters = EventLetters(http, session, event)

    async with asyncio.timeout(60):
        letter = await letters.letter(replays=0)
        report = await letters.replay(letter)
        again = await letters.letter(replays=1)

    assert (letter["error_code"], letter["cause"], letter["category"]) == (
        "422",
        "validation_error",
        "permanent",
    )
    assert report["replayed"] == 1
    assert (again["id"], again["error_code"]) == (letter["id"], "422")
