"""Calls functions, and tells why one did not answer."""

import asyncio
import datetime
import hashlib
import json
import logging
from collections import deque
from collections.abc import Awaitable, Callable, Iterable, Mapping
from typing import Any, Final, Protocol

from automation import long_messages
from automation.calls import messages
from automation.calls.messages import MAX_ANSWER_BYTES, CallBrokenOff, FunctionResponse, ResponseWithheld
from automation.calls.slots import InvocationSlots
from automation.errors import (
    CallUnderWay,
    DependencyUnavailable,
    FunctionBroken,
    FunctionNotReady,
    FunctionUnknown,
    InvalidEvent,
    PlatformError,
    Saturated,
)
from automation.events.model import EventMeta, FunctionAnswer, FunctionId, Invocation, Reply
from automation.functions.pods import ProcessEnd, ends, last_end
from automation.functions.replies import ACCEPTED, nothing_planned
from automation.functions.state import Deployment, FunctionState
from automation.outbox.cloudevents import Message
from automation.outbox.outbox import EventRefused, EventSink
from automation.periodic_tasks import Isolated
from automation.ports import Objects
from automation.threads import BoundedExecutor
from state_storage.system import REAL, System

# Has a signed call of functions carried out once, over all replicas: whoever saw it could send it again.
#
#     runs/signed/{hash of message and event}/{try}    until when the try may take, or the reply
#
# Whoever creates the object of a try has it. A try that failed, or whose replica is gone, is followed by the
# next, so a sender that repeats a message after an error or a timeout gets its answer, or a new try.

FOLDER: Final = "runs/signed/"
MAX_TRIES: Final = 100

_LOG: Final = logging.getLogger(__name__)


class SignedCalls:
    """Carries out signed calls. A try takes less than `seconds`."""

    def __init__(
        self, objects: Objects, now: Callable[[], datetime.datetime], *, seconds: float, system: System = REAL
    ) -> None:
        self._system = system
        self._objects = objects
        self._now = now
        self._seconds = seconds

    async def once(self, meta: EventMeta, call: Callable[[], Awaitable[Reply]]) -> Reply:
        """Return the reply of the call, or that of an earlier one with the same message and event.

        Raises CallUnderWay, Saturated, DependencyUnavailable, and as `call`.
        """
        if not meta.message_id or meta.dry_run:
            return await call()
        begun = await asyncio.to_thread(self._begin, meta)
        if isinstance(begun, Reply):
            return begun
        try:
            reply = await call()
        except PlatformError:
            await asyncio.to_thread(self._end, begun, _until(0))
            raise
        await asyncio.to_thread(self._end, begun, _dumps(reply) if _is_final(reply) else _until(0))
        return reply

    def _begin(self, meta: EventMeta) -> str | Reply:
        """Return the key of a new try, or the reply of an earlier one."""
        names = json.dumps([meta.message_id, meta.source, meta.id, meta.type])
        folder, now = FOLDER + hashlib.sha256(names.encode()).hexdigest(), self._now().timestamp()
        marker = json.dumps({"until": now + self._seconds, "attempt": self._system.uuid().hex}).encode()
        for number in range(MAX_TRIES):
            key = f"{folder}/{number}"
            stored = self._claim(key, marker)
            if stored == marker:
                return key
            head, _, body = (stored or _until(now + 1)).partition(b"\n")
            known = json.loads(head)
            if "reply" in known:
                return _loads(known, body)
            if known["until"] > now:
                raise CallUnderWay(
                    "this invocation is still in progress; resend it with the same IDs to get its response"
                )
        raise Saturated(
            f"this invocation has failed {MAX_TRIES} times; send it as a new message with new IDs"
        )

    def _claim(self, key: str, marker: bytes) -> bytes | None:
        """Create the object unless it exists, and return its content.

        A PUT whose response is lost ends in an error, or in a conflict when the client retries it. The marker
        is unique, so the content shows whether it was written.
        """
        try:
            return marker if self._objects.create(key, marker) else self._objects.get(key)
        except DependencyUnavailable:
            if self._objects.get(key) != marker:
                raise
            return marker

    def _end(self, key: str, outcome: bytes) -> None:
        """Record the outcome. If that fails, a repetition is a new try once this one's time is over."""
        try:
            self._objects.put(key, outcome, "application/octet-stream")
        except PlatformError as error:
            _LOG.warning("failed to store the response of a signed invocation", exc_info=error)


def _is_final(reply: Reply) -> bool:
    """Return whether a repetition gets this reply. A run with an id knows its event itself."""
    return reply.answer.status < messages.FAILS if reply.answer else "run_id" not in reply.fields


def _until(time: float) -> bytes:
    return json.dumps({"until": time}).encode()


def _dumps(reply: Reply) -> bytes:
    """Return a reply as a line of JSON and the body of the function's answer, which may be megabytes."""
    answer = reply.answer
    head = {"reply": [reply.status, reply.message, reply.fields]}
    more = {"answer": [answer.status, dict(answer.headers)]} if answer else {}
    return json.dumps({**head, **more}).encode() + b"\n" + (answer.body if answer else b"")


def _loads(known: Mapping[str, Any], body: bytes) -> Reply:
    status, message, fields = known["reply"]
    answer = None
    if "answer" in known:
        answer = FunctionAnswer(status=known["answer"][0], headers=known["answer"][1], body=body)
    return Reply(status=status, message=message, fields=fields, answer=answer, repeated=True)


# Remembers how functions' processes ended: Kubernetes forgets it with their pods.

ENDS_SECONDS: Final = 10.0
"""How often functions' pods are read, to learn how their processes ended; idle pods stay for 30 seconds."""

Json = Mapping[str, Any]

RESTART_SECONDS: Final = 300.0
"""Longest time that Kubernetes waits before it starts a container again."""
APPEARS_SECONDS: Final = 3.0
"""Time until an end is in a pod's status: the kubelet looks every second."""
_PAUSE_SECONDS: Final = 0.2
_REMEMBERED: Final = datetime.timedelta(days=1)
_EACH: Final = 16
"""Ends that are remembered of one function."""
_SERVICE: Final = "serving.knative.dev/service"


class ProcessEnds:
    """Remembers for a day how functions' processes ended, because their pods are gone after a minute.

    `pods` reads the pods of a function, or of all, and raises DependencyUnavailable. Thread-safe.
    """

    def __init__(self, pods: Callable[[FunctionId | None], Iterable[Json]], system: System = REAL) -> None:
        self._system = system
        self._pods = pods
        self._ends: dict[str, deque[ProcessEnd]] = {}
        self._lock = system.lock()

    def round(self, ended: Callable[[], bool]) -> int:
        """Read all pods, and return the number of functions with an end."""
        self._note(self._pods(None))
        oldest = self._system.now() - _REMEMBERED
        with self._lock:
            self._ends = {name: ends for name, ends in self._ends.items() if ends[-1].at > oldest}
            return len(self._ends)

    def wait(
        self, function: FunctionId, since: datetime.datetime, seconds: float = APPEARS_SECONDS
    ) -> ProcessEnd | None:
        """Return a function's last end since a time, once Kubernetes knows it; None if it does not."""
        deadline = self._system.monotonic() + seconds
        while True:
            try:
                pods = list(self._pods(function))
            except DependencyUnavailable:
                pods = []
            self._note(pods)
            found = last_end(pods, since)
            if found or self._system.monotonic() + _PAUSE_SECONDS > deadline:
                return found
            self._system.sleep(_PAUSE_SECONDS)

    def before(self, name: str, moment: datetime.datetime, revision: str = "") -> ProcessEnd | None:
        """Return the last known end up to a time; `name` is that of the function's Kubernetes objects.

        With `revision` those of other Knative revisions do not count.
        """
        with self._lock:
            known = [end for end in self._ends.get(name, ()) if end.at <= moment]
        return max((end for end in known if revision in ("", end.revision)), default=None)

    def count(self, name: str, since: datetime.datetime) -> int:
        """Return how many ends are known since a time; `name` is that of the function's objects."""
        with self._lock:
            return sum(end.at >= since for end in self._ends.get(name, ()))

    def _note(self, pods: Iterable[Json]) -> None:
        with self._lock:
            for pod in pods:
                name = pod["metadata"].get("labels", {}).get(_SERVICE, "")
                with Isolated("failed to parse a pod status", kl_pod=pod["metadata"].get("name", "")):
                    for end in ends(pod):
                        known = self._ends.setdefault(name, deque(maxlen=_EACH))
                        if end.at not in [one.at for one in known]:
                            known.append(end)


# Calls functions: through the Broker, or directly if the sender waits for the response.

CALLS: Final = 32
"""Maximum number of direct calls of one function at one time; each holds a thread that only waits."""
STARTS: Final = 8
"""Maximum number of calls that are sent to the Broker at one time."""
MAX_STARTS: Final = 256
"""Maximum number of calls that are sent to the Broker or wait for it; further ones are refused."""

MARGIN_SECONDS: Final = 0.5
"""Extra wait for a response beyond the function's own time limit, so that the function's own timeout error
arrives."""


class FunctionClient(Protocol):
    """HTTP client for running functions."""

    def call(
        self, name: str, message: Message, seconds: float, most_bytes: int = MAX_ANSWER_BYTES
    ) -> FunctionResponse | None:
        """Post to a function by the name of its Kubernetes objects; None: no response in time.

        Raises ResponseWithheld, CallBrokenOff, and DependencyUnavailable if the function was not reached.
        """

    def obstacle(self, name: str, path: str) -> str:
        """Return why no request reaches a function by its gateway; empty if they arrive. Calls no handler."""

    def probe(self, name: str, headers: Mapping[str, str]) -> int:
        """Return the status with which a function responds to `GET /`.

        Raises DependencyUnavailable if only a gateway responds, or nothing does.
        """

    def close(self) -> None:
        """Release connections; further calls fail."""


class DurableCalls(Protocol):
    """Begins runs of durable functions."""

    def call(self, call: Invocation, state: FunctionState, seconds: float) -> Reply:
        """Begin a run, and wait so long for its end. Raises PlatformError."""


class Caller:
    """Calls functions. For one event loop. `find` reads a function's state and raises PlatformError.

    So does `require_trigger` while the Broker would lose a function's events.
    """

    def __init__(
        self,
        find: Callable[[FunctionId], FunctionState],
        broker: EventSink,
        functions: FunctionClient,
        ends: ProcessEnds,
        now: Callable[[], datetime.datetime],
        *,
        seconds: float,
        durable: DurableCalls | None = None,
        require_trigger: Callable[[FunctionId], None] = lambda function: None,
        system: System = REAL,
    ) -> None:
        self._find = find
        self._broker = broker
        self._functions = functions
        self._ends = ends
        self._now = now
        self._durable = durable
        self._require_trigger = require_trigger
        self._seconds = seconds
        """Maximum wait of a sender."""
        self._calls = InvocationSlots(CALLS, system)
        self._nested_calls = InvocationSlots(CALLS, system)
        """Slots for invocations by functions, whose own invocations hold the other slots meanwhile."""
        self._starts = BoundedExecutor(STARTS, MAX_STARTS, "invocations are being published", system)

    async def take(self, call: Invocation) -> Reply:
        """Return the function's response, or return once the Broker has accepted the call.

        Raises PlatformError.
        """
        if not call.waits:
            return await self._starts.run(lambda: self._take(call), call.function.third_party_id)
        slots = self._nested_calls if call.meta.is_nested else self._calls
        return await slots.run(lambda: self._take(call), call.function)

    async def begin(self, call: Invocation) -> Reply:
        """Begin the run of a durable function for an event that names it. Raises PlatformError."""
        return await self._starts.run(lambda: self._begin(call), call.function.third_party_id)

    def close(self) -> None:
        """Accept no more calls."""
        self._calls.close()
        self._nested_calls.close()
        self._starts.close()
        self._functions.close()
        self._broker.close()

    def _begin(self, call: Invocation) -> Reply:
        state = self._find(call.function)
        require_deployment(state)
        if not (self._durable and state.is_durable):  # sent on, the event could come back here
            raise FunctionNotReady(
                f"{call.function} is no longer durable, and its Trigger has not been updated yet"
            )
        return self._durable.call(call, state, 0)

    def _take(self, call: Invocation) -> Reply:
        state = self._find(call.function)
        require_deployment(state)
        if call.waits and state.rollout and state.rollout.has_failed:
            said = f"{call.function} is not healthy"
            raise FunctionBroken(f"{said}: {state.rollout.failure}", public=said)
        if call.meta.dry_run:
            return nothing_planned(f"{call.meta.type} would invoke {call.function} without changing it")
        if self._durable and state.is_durable:
            return self._durable.call(call, state, self._seconds if call.waits else 0)
        return self._call(call, state) if call.waits else self._start(call, state.function.name)

    def _start(self, call: Invocation, name: str) -> Reply:
        self._require_trigger(call.function)
        try:
            self._broker.send(messages.start(call))
        except EventRefused as error:
            raise InvalidEvent(f"the Broker rejected the invocation: {error}") from error
        return Reply(
            status=ACCEPTED,
            message=f"invocation of {call.function} queued",
            fields={"service_name": name, "invocation_id": call.invocation_id},
        )

    def _call(self, call: Invocation, state: FunctionState) -> Reply:
        name, now = state.function.name, self._now()
        latest = now + datetime.timedelta(seconds=self._seconds - MARGIN_SECONDS)
        deadline = min(call.deadline or latest, latest)
        seconds = max(0.0, (deadline - now).total_seconds())
        answered = None
        try:
            if seconds:
                request = messages.request(call, deadline)
                answered = self._functions.call(name, request, seconds + MARGIN_SECONDS)
        except ResponseWithheld as error:
            return _answer(call, messages.withheld(call, name, str(error), self._now()))
        except CallBrokenOff as error:
            end = self._ends.wait(call.function, now)
            why = f"the function exited during this invocation: {end.why}" if end else str(error)
            return _answer(call, messages.broken_off(call, name, why, self._now()))
        if answered and messages.has_no_revision(answered, state):
            raise FunctionNotReady(f"{call.function} is not ready yet: no revision is serving traffic")
        if answered is None:
            since = now - datetime.timedelta(seconds=RESTART_SECONDS)
            end = self._ends.wait(call.function, since, 0)
            why = f"; it exited and has not restarted yet: {end.why}" if end and not end.is_back else ""
            return _answer(call, messages.late(call, name, seconds, self._now(), why))
        parts = (answered.status, answered.headers, answered.body)
        # Only a response that is no event yet has to be parsed.
        length = 0 if "ce-type" in answered.headers else len(answered.body)
        return _answer(
            call, long_messages.wait_for(length, messages.answered, call, name, *parts, self._now())
        )


def require_known(state: FunctionState) -> None:
    """Raise FunctionUnknown if there is no such function."""
    if state.is_gone:
        raise FunctionUnknown(f"there is no function {state.function}; GET /functions lists all functions")


def require_deployment(state: FunctionState) -> Deployment:
    """Return a function's deployment. Raises FunctionUnknown or FunctionNotReady if it has none."""
    require_known(state)
    if state.deployment is None:
        raise FunctionNotReady(f"{state.function} is {state.phase}: it has no deployed revision yet")
    return state.deployment


def _answer(call: Invocation, answer: FunctionAnswer) -> Reply:
    return Reply(status="answered", message=f"{call.function} returned {answer.status}", answer=answer)
