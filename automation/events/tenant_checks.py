"""Applies `event_rules` to each event that goes from a tenant to the Broker.

The events of functions, those of a tenant's credentials and the replays of dead letters share this check.
"""

import contextlib
import json
from collections.abc import Container, Iterable, Iterator
from typing import Any, Final

from automation.errors import EventNotAllowed, InvalidEvent
from automation.events import event_rules
from automation.events.event_rules import Attributes
from automation.events.model import FunctionId
from automation.events.parser import parse
from automation.events.types import TYPE_PREFIX

INVOCATION_TYPE: Final = f"{TYPE_PREFIX}invoke.async"
"""The wrapper of a durable function responds with this type, to make the control plane start a run."""


@contextlib.contextmanager
def translate_violations() -> Iterator[None]:
    """Raise a violation of `event_rules` as InvalidEvent, or as EventNotAllowed."""
    try:
        yield
    except event_rules.ReservedForPlatform as error:
        raise EventNotAllowed(str(error)) from None
    except event_rules.RuleViolation as error:
        raise InvalidEvent(str(error)) from None


@translate_violations()
def check_tenant_event(members: Iterable[tuple[str, Any]], also_allowed: Container[str] = ()) -> Attributes:
    """Return the attributes of a tenant's event, if every receiver reads it as a custom event or a response.

    `also_allowed` has types of the platform whose target the caller checks. Raises InvalidEvent, or
    EventNotAllowed.
    """
    attributes = event_rules.check_attributes(members)
    if attributes["type"] not in also_allowed:
        event_rules.check_type(attributes["type"])
        if attributes["type"] not in event_rules.RESPONSE_TYPES:
            event_rules.check_deliverable(attributes)
    return attributes


def read_invoked_function(attributes: Attributes, body: bytes) -> FunctionId | None:
    """Return the function that an invocation in binary mode names. Raises InvalidEvent."""
    try:
        data = json.loads(body.decode())
    except (ValueError, RecursionError):
        raise InvalidEvent(f"the data of {INVOCATION_TYPE} must be JSON in UTF-8") from None
    return parse(attributes, data, correlation_id="", traceparent=None).function
