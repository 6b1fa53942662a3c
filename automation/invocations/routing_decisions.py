"""The control plane's response when the consumer asks for the subscribers of an event.

The consumer then publishes the start events itself. It reuses a decision briefly, so that a busy stream of
events causes a few requests per second instead of one per event.
"""

import contextlib
import functools
import itertools
import json
from collections.abc import Iterable, Mapping
from typing import Final, NamedTuple

from automation.errors import InvalidEvent
from automation.events.function_ids import tenant_of
from automation.events.model import FunctionId
from automation.events.stored_data import Reference
from components import stages

MEDIA_TYPE: Final = "application/vnd.knative-lambda.subscribers+json"
NO_SUBSCRIBERS_HEADER: Final = "x-no-subscribers"
"""Response header that says that no function subscribes to an event's type."""
REUSE_SECONDS: Final = 0.25
"""How long the consumer reuses a decision. A changed subscription applies this much later."""

_ORIGIN_ATTRIBUTES: Final = frozenset({"type", "source"})
_FAN_OUT_ATTRIBUTES: Final = frozenset({"id", "type", "source", "correlationid"})


class RoutingDecision(NamedTuple):
    """The subscribers of an event."""

    functions: tuple[FunctionId, ...]
    is_reusable: bool
    """Whether all events with the same `origin_of` have these subscribers."""

    def encode(self) -> bytes:
        """Return the body of the response."""
        functions = [[function.third_party_id, function.parser_id] for function in self.functions]
        return json.dumps({"functions": functions, "reusable": self.is_reusable}).encode()

    @classmethod
    def decode(cls, body: bytes) -> "RoutingDecision":
        """Parse the result of `encode`."""
        fields = json.loads(body)
        return cls(tuple(FunctionId(*names) for names in fields["functions"]), fields["reusable"])


class FanOut(NamedTuple):
    """The control plane's request to queue an event with stored data for each of its subscribers."""

    attributes: Mapping[str, str]
    reference: Reference
    functions: tuple[FunctionId, ...]

    def encode(self) -> bytes:
        """Return the body of the request."""
        functions = [[function.third_party_id, function.parser_id] for function in self.functions]
        reference = self.reference.encode().decode()
        return json.dumps({"attributes": self.attributes, "data": reference, "functions": functions}).encode()

    @classmethod
    def decode(cls, body: bytes) -> "FanOut":
        """Parse the result of `encode`. Raises InvalidEvent."""
        with contextlib.suppress(AttributeError, KeyError, TypeError, ValueError, RecursionError):
            fields = json.loads(body)
            attributes, names = fields["attributes"], fields["functions"]
            texts = (*attributes.values(), *itertools.chain(*names))
            if (
                names
                and attributes.keys() >= _FAN_OUT_ATTRIBUTES
                and all(type(text) is str for text in texts)
            ):
                functions = tuple(itertools.starmap(FunctionId, names))
                return cls(attributes, Reference.decode(fields["data"]), functions)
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
