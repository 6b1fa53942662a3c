"""Tests that a permanently rejected event becomes a dead letter that can be replayed."""

import uuid

import pytest

from local.deploy import NOTIFI_TYPE_PREFIX, TENANT
from tests.support.waiting import eventually_async

pytestmark = pytest.mark.asyncio(loop_scope="session")

LETTERS = "/api/dlq/letters"


class DeadLetterClient:
    """The dead letters of one event, read and replayed through the service's API."""

    def __init__(self, http, session, event):
        self._http, self._event = http, event
        self._letters = session.addresses.service + LETTERS
        self._headers = {"Authorization": f"Bearer {(session.data / 'api-token').read_text().strip()}"}

    async def wait_for_dead_letter(self, replays):
        """Return the event's dead letter once it has this replay count."""
        query = {"filter": f"id={self._event}"}

        async def list_dead_letters():
            async with self._http.get(self._letters, params=query, headers=self._headers) as response:
                return (await response.json()).get("letters", [])  # the service may not be running yet

        letters = await eventually_async(
            list_dead_letters, until=lambda letters: letters and letters[0]["replays"] == replays
        )
        return letters[0]

    async def replay(self, letter):
        url = f"{self._letters}/{letter['id']}/replay"
        async with self._http.post(url, headers=self._headers) as response:
            return await response.json()


async def test_lists_and_replays_dead_letters(function, http, session):
    event = str(uuid.uuid4())
    headers = {
        "Ce-Specversion": "1.0",
        "Ce-Id": event,
        "Ce-Type": f"{NOTIFI_TYPE_PREFIX}parser.start",
        "Ce-Source": f"network.notifi.{TENANT}",
        "Ce-Subject": function.id,
    }
    async with http.post(session.addresses.broker, json={"do": "fail"}, headers=headers) as response:
        assert response.status == 202
    letters = DeadLetterClient(http, session, event)

    letter = await letters.wait_for_dead_letter(replays=0)
    report = await letters.replay(letter)
    again = await letters.wait_for_dead_letter(replays=1)

    assert (letter["error_code"], letter["cause"], letter["category"]) == (
        "422",
        "validation_error",
        "permanent",
    )
    assert report["replayed"] == 1
    assert (again["id"], again["error_code"]) == (letter["id"], "422")
