"""The control plane's response when the consumer asks for the subscribers of an event.

The consumer then publishes the start events itself. It reuses a decision briefly, so that a busy stream of
events causes a few requests per second instead of one per event.
"""

import contextlib
import functools
import itertools
import json
from collections.abc import Iterable, Mapping
from types import MappingProxyType
from typing import Any, Final, NamedTuple

from automation.errors import InvalidEvent
from automation.events.event_content import Content
from automation.events.function_ids import tenant_of
from automation.events.model import FunctionId
from components.naming import stages

MEDIA_TYPE: Final = "application/vnd.knative-lambda.subscribers+json"
NO_SUBSCRIBERS_HEADER: Final = "x-no-subscribers"
"""Response header that says that no function subscribes to an event's type."""
REUSE_SECONDS: Final = 0.25
"""How long the consumer reuses a decision. A changed subscription applies this much later."""

_ORIGIN_ATTRIBUTES: Final = frozenset({"type", "source"})
_FAN_OUT_ATTRIBUTES: Final = frozenset({"id", "type", "source", "correlationid"})


class Audience(NamedTuple):
    """The subscribers of an event."""

    functions: tuple[FunctionId, ...] = ()
    missed: Mapping[FunctionId, str] = MappingProxyType({})
    """Those among them that must not run, with the reason. Each gets a dead letter and a failure callback."""

    def as_json(self) -> dict[str, object]:
        """Return the members with which a request or a response names them."""
        return {
            "functions": [[function.third_party_id, function.parser_id] for function in self.functions],
            "missed": {str(function): reason for function, reason in self.missed.items()},
        }

    @classmethod
    def from_json(cls, members: Mapping[str, Any]) -> "Audience":
        """Parse the result of `as_json`. The control plane of 0.7.0 names no missed events."""
        functions, reasons = tuple(itertools.starmap(FunctionId, members["functions"])), members.get("missed")
        missed = {each: reasons[str(each)] for each in functions if str(each) in reasons} if reasons else {}
        return cls(functions, missed)


class RoutingDecision(NamedTuple):
    """The response to the consumer's question for an event's subscribers."""

    audience: Audience
    is_reusable: bool
    """Whether all events with the same `origin_of` have these subscribers."""

    def encode(self) -> bytes:
        """Return the body of the response."""
        return json.dumps({**self.audience.as_json(), "reusable": self.is_reusable}).encode()

    @classmethod
    def decode(cls, body: bytes) -> "RoutingDecision":
        """Parse the result of `encode`."""
        members = json.loads(body)
        return cls(Audience.from_json(members), members["reusable"])


class FanOut(NamedTuple):
    """The control plane's request to queue an event for each of its subscribers."""

    attributes: Mapping[str, str]
    content: Content
    audience: Audience
    ordered: frozenset[FunctionId] = frozenset()
    """The ordered functions in the audience, with their Kubernetes names."""

    def encode(self) -> bytes:
        """Return the body of the request: a line of JSON, and the data."""
        members = {
            **self.audience.as_json(),
            "attributes": self.attributes,
            "content": [self.content.content_type, self.content.member],
            "ordered": {str(function): function.name for function in self.ordered},
        }
        return b"%b\n%b" % (json.dumps(members).encode(), self.content.data)

    @classmethod
    def decode(cls, body: bytes) -> "FanOut":
        """Parse the result of `encode`. Raises InvalidEvent."""
        with contextlib.suppress(AttributeError, KeyError, TypeError, ValueError, RecursionError):
            line, _, data = body.partition(b"\n")
            members = json.loads(line)
            attributes, names, (content_type, member) = (
                members["attributes"],
                members["ordered"],
                members["content"],
            )
            audience = Audience.from_json(members)
            ids = itertools.chain(*members["functions"])
            texts = (*attributes.values(), *ids, *audience.missed.values(), content_type, member)
            if (
                audience.functions
                and attributes.keys() >= _FAN_OUT_ATTRIBUTES
                and all(type(text) is str for text in texts)
            ):
                ordered = (
                    each.with_name(names[str(each)]) for each in audience.functions if str(each) in names
                )
                return cls(attributes, Content(content_type, data, member), audience, frozenset(ordered))
        raise InvalidEvent("only the control plane uses this path; send events to /")


def origin_of(attributes: Mapping[str, str]) -> tuple[str, str, str]:
    """Return an event's type, source and tenant."""
    return attributes["type"], attributes["source"], tenant_of(attributes)


def find_only_tenant(attributes: Mapping[str, str], subscribers: Iterable[FunctionId]) -> str:
    """Return an event's tenant if the event reaches no other, and "" for a shared event."""
    tenant = stages.owner_of(tenant_of(attributes))
    return tenant if all(function.owner == tenant for function in subscribers) else ""


@functools.lru_cache(maxsize=10_000)
def filters_only_on_origin(on: str) -> bool:
    """Return whether a function's `spec.on` reads no attributes except type and source."""
    return all(entry.keys() <= _ORIGIN_ATTRIBUTES for entry in json.loads(on or "[]"))


def describe_missed(reason: str) -> tuple[int, bytes]:
    """Return the status and the response for the dead letter of an event that its function must not get.

    The status is permanent, because an automatic replay would run the function after all.
    """
    return 422, json.dumps({"error": {"code": "SYSTEM_ERROR", "message": reason}}).encode()
