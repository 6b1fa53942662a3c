"""The handler of simulations. tests/runtimes/simulation.py describes its event."""

import asyncio
import socket
import time

from kn_lambda import emit

pending = []


def handler(event):
    if "connects_to" in event:
        pending.append(client := socket.socket())
        client.setblocking(False)
        client.connect_ex(("127.0.0.1", event["connects_to"]))
    if event.get("is_cancellable"):
        return asyncio.sleep(event["seconds"])
    time.sleep(event.get("seconds", 0))
    if event.get("emits"):
        emit("order.paid")
    if event.get("fails"):
        raise TimeoutError("timed out")
    return None
