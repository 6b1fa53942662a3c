"""Starts functions with events that they ask for, whoever sent them.

Each function gets the event as its own start event, by its one Trigger, as for `invoke.async`. RabbitMQ's
Broker cannot tell apart more than equal attributes, and a Trigger for each filter would keep a pod running.
So one Trigger of the platform brings all events here, where one that nobody takes costs a look at its type.

A function's answer that holds events of its handler comes here, too, and they are put into the Broker. If a
caller has waited for the answer, these events start functions straight from here.

An event that nobody takes costs 0.2 ms of CPU time, or 1.5 ms where 500 functions compare more than its type.
Events reach functions 1 ms later with 2,000 filters than with 200.
"""

import base64
import difflib
import json
from collections.abc import Iterable, Iterator, Mapping
from dataclasses import dataclass, replace
from typing import Any, Final, Protocol

from automation import long_messages
from automation.calls import subscribers as chains
from automation.calls.messages import start_id
from automation.calls.subscribers import Said, Subscribers, SubscriptionWatcher
from automation.dead_letters.letters import Letter, explained, explanations, receive
from automation.errors import DependencyUnavailable, InvalidEvent
from automation.events.field_readers import OWNER, shown, third_party_of
from automation.events.http_binding import media_type
from automation.events.model import (
    EventMeta,
    ForeignEvent,
    FunctionAnswer,
    FunctionDeploy,
    FunctionId,
    Invocation,
    JsonText,
    encode,
    identity,
    text_of,
)
from automation.events.parser import SERVED, is_foreign
from automation.events.types import NEWER
from automation.outbox.cloudevents import Message, structured
from automation.outbox.outbox import EventRefused, EventSink
from automation.rollout_watcher import FunctionTriggers
from automation.threads import BoundedExecutor
from components.manifests.function import START_EVENT, start_source
from state_storage.system import REAL, System

_UNREACHED: Final = 424
"""Status of the dead letter of a function that nothing reaches. One worth a retry would be sent again by
itself, and be lost."""
HOLDS_EVENTS: Final = "holdsevents"
"""Extension attribute of answers whose body is an event, or a list of them."""
STARTS: Final = 8
"""Maximum number of events that are sent on at one time."""
MAX_STARTS: Final = 256
"""Maximum number of events that are sent on or wait for it; further ones come again."""

_OWN: Final = frozenset({"specversion", "id", "source", "type", "subject", "time", "dataschema"})
_RESTORED: Final = ("id", "source", "type", "subject")
"""Attributes that the start event needs for itself; functions' wrappers restore them."""


@dataclass(frozen=True, kw_only=True)
class Trace:
    """What ties events together."""

    correlation_id: str
    traceparent: str | None
    tracestate: str

    def attributes(self) -> dict[str, str | None]:
        """Return the extension attributes."""
        return {
            "correlationid": self.correlation_id,
            "traceparent": self.traceparent,
            "tracestate": self.tracestate or None,
        }


class DeadLetters(Protocol):
    """Keeps events until they are sent again."""

    def keep(self, headers: dict[str, str], body: bytes) -> None:
        """Return once a letter is stored. Raises DependencyUnavailable, or EventRefused for good."""

    def close(self) -> None:
        """Release connections."""


class ForeignEvents:
    """Hands events on to the functions that take them. For one event loop."""

    def __init__(
        self,
        subscribers: Subscribers,
        broker: EventSink,
        watcher: SubscriptionWatcher,
        triggers: FunctionTriggers,
        dead_letters: DeadLetters | None = None,
        system: System = REAL,
    ) -> None:
        self._subscribers = subscribers
        self._broker = broker
        self._watcher = watcher
        self._triggers = triggers
        self._dead_letters = dead_letters
        self._starts = BoundedExecutor(STARTS, MAX_STARTS, "events are being delivered to functions", system)

    def is_wanted(self, event_type: str, *, holds_events: bool) -> bool:
        """Return whether an event is worth reading. Raises DependencyUnavailable."""
        self._watcher.require()
        return holds_events or self._subscribers.may_take(event_type)

    def takers(self, attributes: Mapping[str, Any]) -> list[FunctionId]:
        """Return the functions that an event starts. Raises DependencyUnavailable."""
        self._watcher.require()
        return self._subscribers.of(attributes)

    def of_others(self, attributes: Mapping[str, Any]) -> list[FunctionId]:
        """Return the functions that an event would start if it were of their third party."""
        return self._subscribers.of_others(attributes)

    def refusal(self, attributes: Mapping[str, Any]) -> InvalidEvent:
        """Return the error for an event that nobody takes. It names types of its own third party only."""
        return untaken(attributes["type"], self._subscribers.types_of(third_party_of(attributes)))

    def foresee(self, event: FunctionDeploy) -> list[str]:
        """Return for a plan who else takes a function's events, and who its answers, once it is as planned.

        Raises InvalidEvent if functions would start each other in a circle that none of them asks for.
        """
        said, wanted = dict(self._subscribers.said), event.configuration
        now = said.get(event.function, Said())
        said[event.function] = Said(
            wanted.on if "on" in event.said else now.on,
            wanted.answers if "answers" in event.said else now.answers,
        )
        if not said[event.function].answers and not event.meta.dry_run:
            return []  # who starts nobody closes no circle
        links = {function: chains.link(*each) for function, each in said.items()}
        chains.refuse_circle(event.function, links)
        return chains.told(event.function, links) if event.meta.dry_run else []

    def around(self, function: FunctionId) -> tuple[list[chains.Way], list[chains.Way]]:
        """Return what starts a function, and what its answers start, as functions say now."""
        return chains.around(
            function, {one: chains.link(*said) for one, said in self._subscribers.said.items()}
        )

    async def take(self, event: Letter, trace: Trace) -> list[FunctionId]:
        """Return the functions that an event starts, once the Broker has all that follows from it.

        An event that comes again leads to events with the same ids. Raises PlatformError.
        """
        functions = self.takers(event.attributes)
        if functions or HOLDS_EVENTS in event.attributes:
            await self._starts.run(lambda: self._hand_on(event, functions, trace))
        return functions

    async def take_answer(self, call: Invocation, answer: FunctionAnswer) -> None:
        """Start the functions that take the events of an answer to a waiting caller. Raises PlatformError."""
        trace = Trace(
            correlation_id=call.correlation_id,
            traceparent=answer.headers.get("ce-traceparent") or call.meta.traceparent,
            tracestate=call.meta.tracestate,
        )
        for event in await long_messages.run(len(answer.body), events_of, answer, trace):
            await self.take(event, trace)

    async def publish(self, event: ForeignEvent) -> None:
        """Put an event into the Broker. Raises PlatformError."""
        meta = event.meta
        trace = Trace(
            correlation_id=meta.correlation_id, traceparent=meta.traceparent, tracestate=meta.tracestate
        )
        said = {**event.attributes, **trace.attributes(), "data": event.payload}

        def send() -> None:
            self._triggers.require_subscriptions()
            self._send([structured(said)])

        await self._starts.run(send)

    def close(self) -> None:
        """Accept no more events."""
        self._watcher.close()
        self._starts.close()

    def _hand_on(self, event: Letter, functions: list[FunctionId], trace: Trace) -> None:
        """Send an event to its takers, or to none of them: who has it must not get it again.

        One that nothing has reached for long does not hold up the others: its event becomes a dead letter.
        """
        if HOLDS_EVENTS in event.attributes:
            self._triggers.require_subscriptions()
        held = {one: found for one in functions if (found := self._triggers.held(one))}
        is_for_others = len(held) < len(functions) or HOLDS_EVENTS in event.attributes
        for function, found in held.items():
            if not (found.is_cut_off and is_for_others and self._dead_letters):
                self._triggers.require(function)
        for function, found in held.items():
            self._keep(start(function, event.attributes, _content(event), trace), found.why)
        self._send(following(event, [one for one in functions if one not in held], trace))

    def _keep(self, message: Message, why: str) -> None:
        assert self._dead_letters is not None
        told = explanations(_UNREACHED, "", encode({"error": why}))
        try:
            self._dead_letters.keep(*explained({"content-type": message.content_type}, message.body, told))
        except EventRefused as error:
            raise DependencyUnavailable(f"{why}; the event could not be stored either: {error}") from error

    def _send(self, messages: Iterable[Message]) -> None:
        for message in messages:
            try:
                self._broker.send(message)
            except EventRefused as error:
                raise InvalidEvent(f"the Broker rejected the event: {error}") from error


def untaken(event_type: str, known: Iterable[str] = ()) -> InvalidEvent:
    """Return the error for an event that starts nothing; `known` are types that start something."""
    ours = [name for name in SERVED if name.endswith(f".{event_type}")]
    near = ours[:3] or difflib.get_close_matches(event_type, known, n=3)
    meant = f" (did you mean {' or '.join(near)}?)" if near else ""
    said = f"type: no function subscribes to {shown(event_type)}"
    remedy = "; the event was not published; to subscribe, add the type to spec.on in function.yaml"
    return InvalidEvent(said + meant + remedy, public=None if ours else said + remedy)


def following(event: Letter, functions: Iterable[FunctionId], trace: Trace) -> Iterator[Message]:
    """Yield the events that a function has answered with, and those that start functions.

    Raises InvalidEvent.
    """
    if HOLDS_EVENTS in event.attributes:
        yield from answered_events(event, trace)
    content = _content(event) if functions else {}
    for function in functions:
        yield start(function, event.attributes, content, trace)


def start(
    function: FunctionId, attributes: Mapping[str, str], content: Mapping[str, Any], trace: Trace
) -> Message:
    """Return the event for the function's Trigger, with what the original one was."""
    beside = {name: value for name, value in attributes.items() if name not in _OWN}
    return structured(
        {
            **beside,
            chains.HOPS: chains.next_hop(function, attributes),
            "id": start_id(function, attributes["source"], attributes["id"]),
            "type": START_EVENT,
            "source": start_source(function.third_party_id),
            "subject": function.parser_id,
            "time": attributes.get("time"),
            "dataschema": attributes.get("dataschema"),
            **trace.attributes(),
            "invocation": json.dumps({name: attributes.get(name) for name in _RESTORED}),
            **content,
        }
    )


def holds_events(answer: FunctionAnswer) -> bool:
    """Return whether a function's answer holds events, or is one of a type of its own."""
    return f"ce-{HOLDS_EVENTS}" in answer.headers or is_foreign(answer.headers.get("ce-type"))


def are_events(result: Any) -> bool:
    """Return whether a handler's result is an event, or a list of them; functions' wrappers ask the same."""
    events = result if isinstance(result, list) else [result]
    return bool(events) and all(
        isinstance(each, dict) and each.get("specversion") == "1.0" and each.get("type") for each in events
    )


def events_of(answer: FunctionAnswer, trace: Trace) -> list[Letter]:
    """Return the events that an answer holds, or is. Raises InvalidEvent."""
    letter = receive(answer.headers.items(), answer.body)
    if HOLDS_EVENTS not in letter.attributes:
        return [letter]
    messages = answered_events(letter, trace)
    return [receive([("content-type", each.content_type)], each.body) for each in messages]


def answered_events(answer: Letter, trace: Trace) -> list[Message]:
    """Return the events that a handler has answered with. Raises InvalidEvent."""
    try:
        document = json.loads(answer.body)
        found = (document["data"] if answer.structured else document)["result"]["body"]
    except (ValueError, TypeError, KeyError):
        raise InvalidEvent(f"a response with {HOLDS_EVENTS} must have its events in result.body") from None
    events = found if isinstance(found, list) else [found]
    return [_answered(event, at, answer.attributes, trace) for at, event in enumerate(events)]


def _answered(event: Any, at: int, answer: Mapping[str, str], trace: Trace) -> Message:
    event_type = event.get("type") if isinstance(event, dict) else None
    if not event_type or not is_foreign(event_type):
        raise InvalidEvent(
            f"type: {shown(event_type)} is not allowed in a function's response; allowed: custom event types"
        )
    made = {
        "id": identity(answer["source"], answer["source"], answer["id"], f"{at} {event_type}"),
        "source": answer["source"],
        "time": answer.get("time"),
        **({"datacontenttype": "application/json"} if "data" in event else {}),
    }
    said = {name: value for name, value in event.items() if value is not None}
    whose = {name: answer.get(name) for name in (OWNER, chains.HOPS, "causationid")}
    return structured({**made, **said, **whose, **trace.attributes()})


def _content(event: Letter) -> dict[str, Any]:
    """Return an event's data with its type.

    It is never parsed and written into the start event as it is: what is no JSON could pass for attributes.
    """
    if not event.structured:
        kind = event.content_type or "application/json"
        data = {"data_base64": base64.b64encode(event.body).decode()} if event.body else {}
        return {"datacontenttype": kind, **data}
    document = json.loads(event.body)
    kept = {name: document[name] for name in ("data", "data_base64") if document.get(name) is not None}
    return {"datacontenttype": document.get("datacontenttype") or "application/json", **kept}


# Reads the events that name a durable function, as calls that begin runs.
#
# They come to the service, which calls the handler with a run's history and with the event's data as the
# input. So data reaches the handler as data, whatever it looks like, and no pod has to start only to hand an
# event on.

_JSON: Final = "application/json"


def call_of(event: Letter, meta: EventMeta) -> Invocation:
    """Return the call that an event stands for; `meta` has the request's ids. Raises InvalidEvent.

    Functions' wrappers make the same call of it (`runtimes/*/wrapper/durable`), so an event that comes both
    ways begins one run.
    """
    attributes = event.attributes
    function, said = _function(attributes), _original(attributes)
    try:
        payload, is_bytes = _payload(event)
    except ValueError as error:
        raise InvalidEvent(f"cannot read the event data: {error}") from error
    own = {name: str(said.get(name) or attributes[name]) for name in ("id", "source", "type")}
    about = {"type": own["type"], "subject": said.get("subject") or ""}
    metadata = said.get("metadata")
    return Invocation(
        meta=replace(meta, id=own["id"], source=own["source"], type=f"{NEWER}invoke.async"),
        function=function,
        waits=False,
        payload=payload,
        is_bytes=is_bytes,
        invocation_id=identity(str(function), own["source"], own["id"], "invocation"),
        correlation_id=meta.correlation_id,
        metadata={**(metadata if isinstance(metadata, dict) else {}), "event": about},
    )


def _function(attributes: Mapping[str, str]) -> FunctionId:
    """Return the function that source and subject name."""
    kind, source, parser = (attributes.get(name, "") for name in ("type", "source", "subject"))
    third_party = source.removeprefix(start_source(""))
    if kind != START_EVENT or not third_party or third_party == source or not parser:
        raise InvalidEvent(
            f"{shown(kind)} from {shown(source)} for {shown(parser)} does not identify a function; "
            f"allowed: {START_EVENT} from {start_source('TENANT')}, with the function name as the subject"
        )
    return FunctionId(third_party, parser)


def _original(attributes: Mapping[str, str]) -> Mapping[str, Any]:
    """Return what the event was before it took the function's address; itself if it always had that."""
    try:
        said = json.loads(attributes["invocation"]) if "invocation" in attributes else attributes
    except ValueError:
        said = None
    if not isinstance(said, Mapping):
        raise InvalidEvent("the invocation attribute is not a JSON object")
    return said


def _payload(event: Letter) -> tuple[JsonText | None, bool]:
    """Return the data as JSON, and whether it is a text with bytes in base64. Raises ValueError."""
    body, kind = event.body, event.content_type
    if event.structured:
        document = json.loads(body)
        if document.get("data_base64") is None:
            return _text_of(document.get("data")), False
        body, kind = base64.b64decode(document["data_base64"], validate=True), document.get("datacontenttype")
    kind = media_type(kind or _JSON)
    if not body:
        return None, False
    if kind == _JSON or kind.endswith("+json"):
        return _text_of(json.loads(body)), False
    if kind.startswith("text/"):
        return text_of(body.decode()), False
    return text_of(base64.b64encode(body).decode()), True


def _text_of(data: Any) -> JsonText | None:
    return None if data is None else text_of(data)
