"""The built-in dead letter store: a JSON file for each undeliverable event."""

import base64
import contextlib
import datetime
import itertools
import json
import os
from pathlib import Path
from typing import Any

from automation.events.http_binding import is_json
from automation.events.json_text import JsonText, encode
from local.emulator.eventing.messages import Message

_MAX_FILES = 10_000
"""Maximum number of files. Beyond it the oldest are removed."""


class DeadLetters:
    """Files `<time>-<n>.json` in one folder, each `{"received": time, "event": CloudEvent as JSON}`."""

    def __init__(self, folder: Path) -> None:
        self._folder = folder
        self._numbers = itertools.count()
        folder.mkdir(parents=True, exist_ok=True)

    def add(self, event: Message) -> None:
        """Store an event. Raises OSError."""
        now = datetime.datetime.now(datetime.UTC)
        name = f"{now:%Y%m%dT%H%M%S.%f}-{next(self._numbers):06d}.json"
        document = {"received": now.isoformat().replace("+00:00", "Z"), "event": _encode_event(event)}
        staging = self._folder / f".{name}"
        staging.write_bytes(encode(document))
        staging.replace(self._folder / name)
        for surplus in self._names()[:-_MAX_FILES]:
            (self._folder / surplus).unlink(missing_ok=True)

    def documents(self) -> list[dict[str, Any]]:
        """Return all documents, the oldest first."""
        return [json.loads((self._folder / name).read_bytes()) for name in self._names()]

    def _names(self) -> list[str]:
        return sorted(name for name in os.listdir(self._folder) if name.endswith(".json") and name[0] != ".")


def _encode_event(event: Message) -> JsonText:
    """Return an event as a dead-letter sink reads it, in the JSON event format."""
    attributes = event.decode_attributes()
    if event.data is None:
        return encode(attributes)
    if is_json(attributes.get("datacontenttype", "application/json")):
        with contextlib.suppress(ValueError, RecursionError):
            json.loads(event.data.decode())
            return encode({**attributes, "data": JsonText(event.data)})
    return encode({**attributes, "data_base64": base64.b64encode(event.data).decode()})
