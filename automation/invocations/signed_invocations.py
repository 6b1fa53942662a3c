"""Runs a signed invocation only once across replicas, because anyone who saw it could replay it.

    runs/signed/{hash of message and event}/{attempt}    the attempt's deadline, or the reply

The replica that creates an attempt's object owns the attempt. If an attempt fails or its replica exits, the
next one follows. A sender that retries after an error or a timeout therefore gets the stored response or a
new attempt.
"""

import asyncio
import datetime
import hashlib
import json
import logging
from collections.abc import Awaitable, Callable, Mapping
from typing import Any, Final

from automation.concurrency.listings import ReadableBucket
from automation.errors import (
    DependencyUnavailable,
    InvocationInProgress,
    PlatformError,
    Saturated,
)
from automation.events.model import EventMeta, Reply, ResponseEvent
from automation.events.results import MIN_ERROR_STATUS
from automation.ports import ObjectStore
from components.naming import stages
from kn_common.system import REAL, System

FOLDER: Final = "runs/signed/"
MAX_ATTEMPTS: Final = 100

_LOG: Final = logging.getLogger(__name__)


class SignedInvocations:
    """Deduplicates signed invocations. An attempt takes less than `seconds`."""

    def __init__(
        self,
        objects: ObjectStore,
        now: Callable[[], datetime.datetime],
        *,
        seconds: float,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._objects = objects
        self._now = now
        self._seconds = seconds

    async def run_once(self, meta: EventMeta, invoke: Callable[[], Awaitable[Reply]]) -> Reply:
        """Return the reply of `invoke`, or of an earlier attempt with the same message and event.

        Raises InvocationInProgress, Saturated, DependencyUnavailable and the errors of `invoke`.
        """
        if not meta.message_id or meta.dry_run:
            return await invoke()
        attempt = await asyncio.to_thread(self._start_attempt, meta)
        if isinstance(attempt, Reply):
            return attempt
        try:
            reply = await invoke()
        except PlatformError:
            await asyncio.to_thread(self._finish_attempt, attempt, _deadline_marker(0))
            raise
        await asyncio.to_thread(
            self._finish_attempt, attempt, _encode_reply(reply) if _is_final(reply) else _deadline_marker(0)
        )
        return reply

    def _start_attempt(self, meta: EventMeta) -> str | Reply:
        """Return the key of a new attempt, or the reply of an earlier one."""
        names = json.dumps([meta.message_id, meta.source, meta.id, meta.type])
        folder, now = FOLDER + hashlib.sha256(names.encode()).hexdigest(), self._now().timestamp()
        marker = json.dumps({"until": now + self._seconds, "attempt": self._system.uuid().hex}).encode()
        for number in range(MAX_ATTEMPTS):
            key = f"{folder}/{number}"
            stored = self._claim(key, marker)
            if stored == marker:
                return key
            head, _, body = (stored or _deadline_marker(now + 1)).partition(b"\n")
            record = json.loads(head)
            if "reply" in record:
                return _decode_reply(record, body)
            if record["until"] > now:
                raise InvocationInProgress(
                    "this invocation is still in progress; resend it with the same IDs to get its response"
                )
        raise Saturated(
            f"this invocation has failed {MAX_ATTEMPTS} times; send it as a new message with new IDs"
        )

    def _claim(self, key: str, marker: bytes) -> bytes | None:
        """Create the object unless it exists, and return its content.

        If the response to a PUT is lost, the result is an error, or a conflict when the client retries. The
        marker is unique, so the content shows whether the write succeeded.
        """
        try:
            return marker if self._objects.create(key, marker) else self._objects.get(key)
        except DependencyUnavailable:
            if self._objects.get(key) != marker:
                raise
            return marker

    def _finish_attempt(self, key: str, outcome: bytes) -> None:
        """Record the outcome. If that fails, a retry starts a new attempt after this one expires."""
        try:
            self._objects.put(key, outcome, "application/octet-stream")
        except PlatformError as error:
            _LOG.warning("failed to store the response of a signed invocation", exc_info=error)


def find_keys(objects: ReadableBucket, tenant: str) -> list[str]:
    """Return the keys of a tenant's responses. It reads all replies. Raises DependencyUnavailable."""

    def is_own(key: str) -> bool:
        record = json.loads((objects.get(key) or b"{}").partition(b"\n")[0])
        # The message of a reply with a response starts with the function's full name.
        return "reply" in record and stages.includes(
            tenant, _decode_reply(record, b"").message.partition("/")[0]
        )

    return list(filter(is_own, objects.keys(FOLDER)))


def _is_final(reply: Reply) -> bool:
    """Return whether a duplicate gets this reply. A run with an ID deduplicates its own event."""
    return reply.answer.status < MIN_ERROR_STATUS if reply.answer else "run_id" not in reply.fields


def _deadline_marker(time: float) -> bytes:
    return json.dumps({"until": time}).encode()


def _encode_reply(reply: Reply) -> bytes:
    """Encode a reply as a JSON line followed by the response body, which may be megabytes."""
    response = reply.answer
    head = {"reply": [reply.status, reply.message, reply.fields]}
    response_head = {"answer": [response.status, dict(response.headers)]} if response else {}
    return json.dumps({**head, **response_head}).encode() + b"\n" + (response.body if response else b"")


def _decode_reply(record: Mapping[str, Any], body: bytes) -> Reply:
    status, message, fields = record["reply"]
    response = None
    if "answer" in record:
        response = ResponseEvent(status=record["answer"][0], headers=record["answer"][1], body=body)
    return Reply(status=status, message=message, fields=fields, answer=response, repeated=True)
