"""The event recorder leaves nothing behind if it does not start."""

import asyncio
from urllib.parse import urlsplit

import pytest

from local.event_recorder import EventRecorder


class UnreadyTriggers:
    """A client whose Triggers never become ready."""

    def __init__(self):
        self.triggers, self.polled = {}, asyncio.Event()

    async def api(self, method, path, body=None):
        if method == "POST":
            self.triggers[f"{path}/{body['metadata']['name']}"] = body
        elif method == "DELETE":
            del self.triggers[path]
        else:
            self.polled.set()
        return {"items": list(self.triggers.values())}


async def test_canceled_start_deletes_trigger_and_closes_port():
    client = UnreadyTriggers()
    start = asyncio.create_task(EventRecorder(client).__aenter__())
    await client.polled.wait()
    (trigger,) = client.triggers.values()
    address = urlsplit(trigger["spec"]["subscriber"]["uri"])

    start.cancel()

    with pytest.raises(asyncio.CancelledError):
        await start
    assert client.triggers == {}
    with pytest.raises(ConnectionRefusedError):
        await asyncio.open_connection(address.hostname, address.port)
