"""Dead letters in a folder, as the local platform keeps them, and events that functions refused."""

import asyncio
import base64
import dataclasses
import datetime
import fcntl
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

import urllib3

from automation.dead_letters.letters import (
    REFUSAL,
    DeadLetterQueue,
    Letter,
    LettersUnavailable,
    Message,
    QueueInUse,
    QueueSession,
    ReplayTarget,
    TakenMessage,
    TargetRefuses,
    Visit,
    explanations,
    inside,
    keep,
    receive,
    replays_of,
)
from automation.errors import InvalidEvent
from automation.events.http_binding import STRUCTURED, TRACE, is_structured
from state_storage.system import REAL, System

# Dead letters as files in one folder: the store of the local platform.
#
# Each file is `{"received": time, "event": CloudEvent as JSON}`, as emulator.eventing writes it. Replays are
# posted to a Broker. A file lock admits one process at a time. Each call reads all files, which is fast
# enough for hundreds of letters, not for thousands.

_LOCK: Final = ".desk"
_SECONDS: Final = 10.0
_RETRIES: Final = 5
"""Retries of local Triggers, as in a cluster; only reported, in `x-death-count`."""


@dataclass(frozen=True, kw_only=True)
class FolderSettings:
    """Folder of the dead letters, and target of replays."""

    folder: Path
    target_url: str
    most_replays: int
    """An event that fails again after this many replays is poison."""


class FolderLetters:
    """See Letters. A letter is stored once its file exists."""

    def __init__(self, settings: FolderSettings, system: System = REAL) -> None:
        self._settings = settings
        self._system = system

    async def put(self, message: Message) -> None:
        now = self._system.now()
        document = {"received": now.isoformat(), "event": _event(message)}
        name = f"{now:%Y%m%dT%H%M%S.%f}-{self._system.uuid().hex[:8]}.json"
        staging = self._settings.folder / f".{name}"
        try:
            staging.write_text(json.dumps(document))
            staging.replace(self._settings.folder / name)
        except OSError as error:
            raise LettersUnavailable("cannot write to the dead-letter directory") from error

    async def depth(self) -> int:
        return len(letters(self._settings, DeadLetterQueue.WAITING))

    async def poison(self) -> int:
        return len(letters(self._settings, DeadLetterQueue.POISON))

    async def check(self) -> None:
        if not self._settings.folder.is_dir():
            raise LettersUnavailable("the dead-letter directory does not exist")

    async def close(self) -> None:
        """See Letters."""


class FolderSessions:
    """See QueueSessions."""

    def __init__(self, settings: FolderSettings) -> None:
        self._settings = settings
        self._http = urllib3.PoolManager(timeout=_SECONDS, retries=False)

    @asynccontextmanager
    async def open(self, place: DeadLetterQueue) -> AsyncIterator[QueueSession]:
        try:
            lock = (self._settings.folder / _LOCK).open("w")
        except OSError as error:
            raise LettersUnavailable("cannot access the dead-letter directory") from error
        with lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise QueueInUse("the dead-letter queue is locked by another request; retry later") from None
            yield FolderSession(self._settings, place, self._http)


class FolderSession:
    """See QueueSession. The file of a letter stays in its place until the letter is removed."""

    def __init__(self, settings: FolderSettings, place: DeadLetterQueue, http: urllib3.PoolManager) -> None:
        self._settings = settings
        self._place = place
        self._http = http

    async def look(self, wish: Callable[[Message], Visit]) -> tuple[list[TakenMessage], bool]:
        held = []
        for path, message in letters(self._settings, self._place).items():
            match wish(message):
                case Visit.HOLD:
                    held.append(TakenMessage(message=message, receipt=path))
                case Visit.STOP:
                    return held, False
        return held, True

    async def target(self) -> ReplayTarget:
        """See QueueSession. A Broker reports no queue, so the target always counts as ready."""
        return ReplayTarget(waiting=0, takers=1)

    async def send(self, held: TakenMessage, message: Message) -> None:
        await asyncio.to_thread(self._post, message.body)
        await self.drop(held)

    async def drop(self, held: TakenMessage) -> None:
        held.receipt.unlink(missing_ok=True)

    def _post(self, body: bytes) -> None:
        headers = {"content-type": STRUCTURED}
        try:
            answer = self._http.request("POST", self._settings.target_url, body=body, headers=headers)
        except urllib3.exceptions.HTTPError as error:
            raise TargetRefuses(f"the Broker did not respond: {error}") from error
        if answer.status >= 300:
            said = answer.data[:200].decode(errors="replace")
            raise TargetRefuses(f"the Broker returned {answer.status}: {said}")


def letters(settings: FolderSettings, place: DeadLetterQueue) -> dict[Path, Message]:
    """Return the letters of one queue by their files, oldest first. Raises LettersUnavailable."""
    found = {}
    try:
        for path in sorted(settings.folder.glob("[!.]*.json")):
            message = _message(json.loads(path.read_bytes()))
            is_poison = replays_of(inside(message.body)) >= settings.most_replays
            if is_poison == (place is DeadLetterQueue.POISON):
                found[path] = message
    except (OSError, ValueError) as error:
        raise LettersUnavailable("cannot read the dead-letter directory") from error
    return found


def _message(document: dict[str, Any]) -> Message:
    letter = receive([("content-type", STRUCTURED)], json.dumps(document["event"]).encode())
    now = datetime.datetime.fromisoformat(document["received"])
    return keep(letter, retries=_RETRIES, most_replays=1, now=now)


def _event(message: Message) -> dict[str, Any]:
    if is_structured(message.content_type):
        event: dict[str, Any] = json.loads(message.body)
        return event
    attributes = message.beside
    if message.content_type:
        attributes["datacontenttype"] = message.content_type
    return {**attributes, "data_base64": base64.b64encode(message.body).decode()}


# Extracts events that functions refused for good from the responses that contain them.
#
# eventing-rabbitmq's dispatcher creates no dead letter for such an event: it counts a 4xx as delivered, and
# publishes the function's response to the Broker. A Trigger sends these responses to the sink.


def refused_event(letter: Letter, host: str) -> Letter:
    """Return the refused event in a function's response as a dead letter; other letters unchanged.

    `host` is the sink's own host, from the request. A response that another receiver did not accept is a dead
    letter itself. A response that cannot be read stays unchanged.
    """
    destination = letter.attributes.get("knativeerrordest")
    if REFUSAL not in letter.attributes or (destination and urlsplit(destination).netloc != host):
        return letter
    try:
        return _event_in(letter)
    except (InvalidEvent, ValueError, KeyError, TypeError, AttributeError):
        return letter


def _event_in(answer: Letter) -> Letter:
    data: dict[str, Any] = json.loads(answer.body)
    refused = data.pop("deadLetter")
    event = refused["event"]
    body = base64.b64decode(event.pop("data_base64"), validate=True)
    content_type = event.pop("datacontenttype", "")
    function = f"http://{data['functionName']}.{data['namespace']}.svc.cluster.local"
    said = json.dumps(data, ensure_ascii=False, separators=(",", ":")).encode("utf-8", "replace")
    trace = {name: answer.attributes[name] for name in TRACE if name in answer.attributes}
    attributes = {**trace, **event, **explanations(refused["status"], function, said)}
    letter = receive([("content-type", STRUCTURED)], json.dumps(attributes).encode())
    return dataclasses.replace(letter, content_type=content_type, body=body, structured=False)
