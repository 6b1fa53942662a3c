"""The local platform's dead-letter store, which keeps one file per dead letter in a folder.

Each file is `{"received": time, "event": CloudEvent as JSON}`, as written by local.emulator.eventing.
Replays are posted to a Broker. A file lock admits one process at a time. Each call reads all files, which
is fast enough for hundreds of dead letters but not for thousands.
"""

import asyncio
import base64
import datetime
import fcntl
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from pathlib import Path
from typing import Final
from urllib.parse import quote

import urllib3

from automation.dead_letters.causes import REJECTED
from automation.dead_letters.model import replay_count, to_stored_message
from automation.dead_letters.stores import (
    DeadLetterQueue,
    DeadLetterStoreUnavailable,
    QueueInUse,
    QueueSession,
    ReplayRejected,
    ReplayTarget,
    SelectedMessage,
    Visit,
)
from automation.errors import InvalidEvent
from automation.events.amqp_message import AmqpMessage
from automation.events.broker_escapes import escape_structured
from automation.events.http_binding import STRUCTURED, is_structured
from automation.events.http_event import parse_http_event, structured_attributes
from automation.events.json_members import read_members
from automation.events.json_text import JsonText, encode, to_json_text
from components.manifests.amqp_variables import FolderSettings
from kn_common.system import REAL, System

_LOCK_FILE: Final = ".desk"
_TIMEOUT_SECONDS: Final = 10.0
_RETRIES: Final = 5
"""Retry count of local Triggers, the same as in a cluster. Used only for `x-death-count`."""


class FolderDeadLetterStore:
    """See DeadLetterStore. A dead letter is stored once its file exists."""

    def __init__(self, settings: FolderSettings, system: System = REAL) -> None:
        self._settings = settings
        self._system = system
        self._broker = _Broker(settings.target_url)

    async def put(self, message: AmqpMessage) -> None:
        now = self._system.now()
        document = {"received": now.isoformat(), "event": _event(message)}
        name = f"{now:%Y%m%dT%H%M%S.%f}-{self._system.uuid().hex[:8]}.json"
        staging = self._settings.folder / f".{name}"
        try:
            staging.write_bytes(encode(document))
            staging.replace(self._settings.folder / name)
        except OSError as error:
            raise DeadLetterStoreUnavailable("cannot write to the dead-letter directory") from error

    async def publish(self, event: AmqpMessage) -> None:
        try:
            await asyncio.to_thread(self._broker.publish, event)
        except ReplayRejected as error:
            raise DeadLetterStoreUnavailable(str(error)) from error

    async def announce_shares(self, body: bytes) -> None:
        """See DeadLetterStore. The local platform has no consumers."""

    async def depth(self) -> int:
        return len(read_dead_letters(self._settings, DeadLetterQueue.WAITING))

    async def poison_depth(self) -> int:
        return len(read_dead_letters(self._settings, DeadLetterQueue.POISON))

    async def backlog_depth(self, queue: str) -> int:
        raise DeadLetterStoreUnavailable("there is no RabbitMQ; the local Broker reports its own backlogs")

    async def check(self) -> None:
        if not self._settings.folder.is_dir():
            raise DeadLetterStoreUnavailable("the dead-letter directory does not exist")

    async def close(self) -> None:
        """See DeadLetterStore."""


class FolderSessions:
    """See QueueSessions."""

    def __init__(self, settings: FolderSettings) -> None:
        self._settings = settings
        self._broker = _Broker(settings.target_url)

    @asynccontextmanager
    async def open(self, place: DeadLetterQueue) -> AsyncIterator[QueueSession]:
        try:
            lock = (self._settings.folder / _LOCK_FILE).open("w")
        except OSError as error:
            raise DeadLetterStoreUnavailable("cannot access the dead-letter directory") from error
        with lock:
            try:
                fcntl.flock(lock, fcntl.LOCK_EX | fcntl.LOCK_NB)
            except BlockingIOError:
                raise QueueInUse("the dead-letter queue is locked by another request; retry later") from None
            yield FolderSession(self._settings, place, self._broker)


class FolderSession:
    """See QueueSession. A dead letter's file stays in place until it is removed."""

    def __init__(self, settings: FolderSettings, queue_kind: DeadLetterQueue, broker: "_Broker") -> None:
        self._settings = settings
        self._queue_kind = queue_kind
        self._broker = broker

    async def scan(self, visitor: Callable[[AmqpMessage], Visit]) -> tuple[list[SelectedMessage], bool]:
        selected = []
        for path, message in read_dead_letters(self._settings, self._queue_kind).items():
            match visitor(message):
                case Visit.HOLD | Visit.MARK:
                    selected.append(SelectedMessage(message=message, receipt=path))
                case Visit.DELETE:
                    path.unlink(missing_ok=True)
                case Visit.STOP:
                    return selected, False
        return selected, True

    async def target(self) -> ReplayTarget:
        """See QueueSession. A Broker reports no queue, so the target always counts as ready."""
        return ReplayTarget(waiting=0, takers=1)

    async def replay(self, selected: SelectedMessage, message: AmqpMessage) -> None:
        await asyncio.to_thread(self._broker.publish, message)
        await self.delete(selected)

    async def delete(self, selected: SelectedMessage) -> None:
        selected.receipt.unlink(missing_ok=True)

    async def purge_backlog(self, queue: str) -> int:
        """See QueueSession. The local Broker's queues have the names of their Triggers."""
        body = await asyncio.to_thread(
            self._broker.request, "DELETE", f"/backlogs/{quote(queue, safe='')}", b""
        )
        return int(json.loads(body)["purged"])


class _Broker:
    """The local Broker. Its methods raise ReplayRejected."""

    def __init__(self, url: str) -> None:
        self._url = url
        self._http = urllib3.PoolManager(timeout=_TIMEOUT_SECONDS, retries=False)

    def publish(self, message: AmqpMessage) -> None:
        event = message.body if is_structured(message.content_type) else _event(message)
        self.request("POST", "", escape_structured(event))

    def request(self, method: str, path: str, body: bytes) -> bytes:
        headers = {"content-type": STRUCTURED}
        try:
            response = self._http.request(method, self._url + path, body=body, headers=headers)
        except urllib3.exceptions.HTTPError as error:
            raise ReplayRejected(f"the Broker did not respond: {error}") from error
        if response.status >= 300:
            detail = response.data[:200].decode(errors="replace")
            raise ReplayRejected(f"the Broker returned {response.status}: {detail}")
        return response.data


def read_dead_letters(settings: FolderSettings, place: DeadLetterQueue) -> dict[Path, AmqpMessage]:
    """Return a queue's dead letters by file, oldest first. Raises DeadLetterStoreUnavailable."""
    messages = {}
    try:
        for path in sorted(settings.folder.glob("[!.]*.json")):
            message = _parse_file(path.read_bytes())
            is_poison = replay_count(structured_attributes(message.body)) >= settings.most_replays
            if is_poison == (place is DeadLetterQueue.POISON):
                messages[path] = message
    except OSError as error:
        raise DeadLetterStoreUnavailable("cannot read the dead-letter directory") from error
    return messages


def _parse_file(content: bytes) -> AmqpMessage:
    """Return a file's dead letter. An unreadable one has no attributes, but can be shown and purged."""
    try:
        members = read_members(content)
        dead_letter = parse_http_event([("content-type", STRUCTURED)], members["event"])
        received_at = datetime.datetime.fromisoformat(json.loads(members["received"]))
    except (InvalidEvent, ValueError, KeyError, TypeError, RecursionError):
        headers = {"x-death-reason": REJECTED}
        return AmqpMessage(
            routing_key="", message_id=None, content_type=None, headers=headers, body=content, timestamp=None
        )
    return to_stored_message(dead_letter, retries=_RETRIES, most_replays=1, now=received_at)


def _event(message: AmqpMessage) -> JsonText:
    if is_structured(message.content_type):
        return encode(read_members(message.body))
    attributes = message.binary_attributes
    if message.content_type:
        attributes["datacontenttype"] = message.content_type
    return to_json_text({**attributes, "data_base64": base64.b64encode(message.body).decode()})
