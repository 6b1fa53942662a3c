"""Delivers events and invocations between the functions of `kn-lambda dev`.

It uses the control plane's validation, subscription matching and loop protection. Events wait in memory,
and only a function with `spec.retries` gets retries.
"""

import itertools
import threading
import time
import uuid
from collections.abc import Collection, Iterable, Mapping
from http import HTTPStatus
from typing import Any, Final

from automation.durable.operations import RequestRejected
from automation.errors import InvalidEvent
from automation.events import event_rules
from automation.events.filter_inputs import AliasedEvent
from automation.events.http_binding import HOLDS_EVENTS
from automation.events.model import FunctionId
from automation.events.tenant_checks import translate_violations
from automation.invocations.chains import CHAIN_ATTRIBUTES, extend_chain
from automation.invocations.event_sources import PREFIX
from automation.invocations.loops import LoopStopped, find_looping
from automation.invocations.subscribers import Subscribers, Subscription
from components.manifests.function_defaults import RETRY_SECONDS
from kn_lambda.dev.client import TENANT, Reply, Target, is_refused
from kn_lambda.dev.durable import LocalRuns
from kn_lambda.terminal.output import Output

_INHERITED_ATTRIBUTES: Final = (
    *CHAIN_ATTRIBUTES,
    "causationid",
    "correlationid",
    "traceparent",
    "tracestate",
)
_POLL_SECONDS: Final = 0.1


class Router:
    """Routes events to the functions in `targets`, by name. Thread-safe.

    `tenants` are those to which the functions would be deployed, whose names are in their sources there.
    """

    def __init__(self, targets: Mapping[str, Target], output: Output, tenants: Collection[str] = ()) -> None:
        self.targets = targets
        self._source_aliases = {
            PREFIX + name: [
                PREFIX + alias for tenant in tenants for alias in FunctionId(tenant, name).possible_names
            ]
            for name in targets
        }
        self._output = output
        self.runs = LocalRuns(targets, output, self._publish_returned_events)
        self._subscribers = Subscribers(
            on_error=lambda function, _, why: self._output.warn(f"{function.parser_id}: {why}")
        )
        self._lock = threading.Lock()

    def subscribe(self, name: str, on: str, answers: str = "") -> None:
        """Replace a function's subscriptions. The arguments are the JSON of `spec.on` and `spec.answers`."""
        with self._lock:
            self._subscribers.put(FunctionId(TENANT, name), Subscription(on, answers))

    def publish(self, event: Mapping[str, Any], sender: str) -> list[str]:
        """Start to deliver a structured event, and return its subscribers. Raises InvalidEvent."""
        with translate_violations():
            event_rules.check_published(event)
        event = {**event, "thirdpartyid": TENANT}
        attributes = {name: value for name, value in event.items() if name not in event_rules.DATA_FIELDS}
        aliases = self._source_aliases.get(attributes["source"], ())
        functions = self._subscribers.matching(AliasedEvent(attributes, aliases))
        names = [function.parser_id for function in functions]
        self._output.info(f"{event['type']} from {sender} triggers {', '.join(names) or 'no function'}")
        texts = {name: str(value) for name, value in attributes.items()}
        stopped = find_looping(texts, functions, self._subscribers.subscriptions)
        if stopped:
            self._output.warn(LoopStopped(stopped).message)
        for function in (function for function in functions if function not in stopped):
            try:
                chain = extend_chain(function, texts)
            except InvalidEvent as error:
                self._output.warn(error.message)
            else:
                self.enqueue(function.parser_id, {**event, **chain})
        return names

    def enqueue(self, name: str, event: Mapping[str, Any]) -> None:
        """Deliver an event to a function in the background, once it is ready."""
        threading.Thread(target=self._deliver, args=(name, event), daemon=True).start()

    def invoke(self, name: str, event: Mapping[str, Any], timeout: float) -> Reply:
        """Invoke a function synchronously. Raises OSError if it does not respond, and RequestRejected.

        `timeout` limits the wait for the function's start, and for the end of a durable run.
        """
        target = self.targets[name]
        if not target.is_ready.wait(timeout):
            raise ConnectionError("it has not started")
        return (
            self.runs.wait(self.runs.start(name, event).id, timeout)
            if target.durable
            else self._post(name, event)
        )

    def _deliver(self, name: str, event: Mapping[str, Any]) -> None:
        target = self.targets[name]
        with target.slots:
            for attempt in itertools.count(1):
                try:
                    if self._attempt(name, event) < HTTPStatus.INTERNAL_SERVER_ERROR:
                        return
                except RequestRejected as error:
                    self._output.warn(f"{name} did not start a run for {event['type']}: {error}")
                    return
                except OSError:
                    dropped = "; the event is dropped" if attempt >= target.attempts else ""
                    self._output.warn(f"{name} stopped before it had handled {event['type']}{dropped}")
                if attempt >= target.attempts:
                    return
                delay = RETRY_SECONDS * 2 ** (attempt - 1)
                self._output.info(
                    f"{name} failed attempt {attempt} of {target.attempts}; retrying in {delay} s"
                )
                time.sleep(delay)

    def _attempt(self, name: str, event: Mapping[str, Any]) -> int:
        """Return a status once the handler was called or a run has started. The function logs a failure."""
        target = self.targets[name]
        while True:
            target.is_ready.wait()
            if target.durable:
                self.runs.start(name, event)
                return HTTPStatus.ACCEPTED
            try:
                if (status := self._post(name, event).status) != HTTPStatus.SERVICE_UNAVAILABLE:
                    return status
            except OSError as error:
                if not is_refused(error):
                    raise
            time.sleep(_POLL_SECONDS)

    def _post(self, name: str, event: Mapping[str, Any]) -> Reply:
        reply = self.targets[name].post(event)
        self._publish_returned_events(name, reply)
        return reply

    def _publish_returned_events(self, name: str, reply: Reply) -> None:
        if HOLDS_EVENTS not in reply.attributes:
            return
        try:
            with translate_violations():
                events = list(_returned_events(reply))
            for returned in events:
                self.publish(returned, name)
        except InvalidEvent as error:
            self._output.warn(f"{name} returned an invalid event: {error.message}")


def _returned_events(reply: Reply) -> Iterable[dict[str, Any]]:
    body, attributes = reply.body["result"]["body"], reply.attributes
    inherited = {name: attributes[name] for name in _INHERITED_ATTRIBUTES if name in attributes}
    for event in body if isinstance(body, list) else [body]:
        defaults = {"id": str(uuid.uuid4()), "source": attributes["source"], "time": attributes["time"]}
        explicit = {name: value for name, value in event.items() if value is not None}
        completed = {**defaults, **explicit, **inherited}
        event_rules.check_returned_type(completed.get("type"))
        event_rules.check_published(completed)  # As on the platform, one invalid event stops all of them.
        yield completed
