"""Keeps the dead letter of a tenant from being replayed as a command.

The Broker trusts a replayed event, and storing an event can change it: the sink decodes percent signs and
quotes. A type that the Broker took for a custom one can therefore be stored as a command. The check runs at
the replay, so that it also covers the dead letters of earlier releases.
"""

import json
from collections.abc import Mapping
from urllib.parse import unquote

from automation.dead_letters.views import NotReplayable
from automation.errors import EventNotAllowed, InvalidEvent
from automation.events.amqp_message import AmqpMessage
from automation.events.field_readers import header_text
from automation.events.function_ids import TENANT_ATTRIBUTE
from automation.events.http_binding import HOLDS_EVENTS, is_structured
from automation.events.http_event import structured_attributes
from automation.events.tenant_checks import INVOCATION_TYPE, check_tenant_event, read_invoked_function
from components.manifests.function import START_EVENT


def check_replay(event: AmqpMessage) -> None:
    """Raise NotReplayable if an event is marked as a tenant's, but could act as more than that."""
    attributes = {name: str(value) for name, value in event.binary_attributes.items()}
    if is_structured(event.content_type):
        attributes |= structured_attributes(event.body)
    else:
        attributes["datacontenttype"] = event.content_type or ""
    if not any(name.lower() == TENANT_ATTRIBUTE for name in attributes):
        return
    attributes.pop(HOLDS_EVENTS, None)  # A start event inherits it from a response.
    try:
        check_tenant_event(attributes.items(), also_allowed=(START_EVENT, INVOCATION_TYPE))
        if attributes["type"] == INVOCATION_TYPE:
            _check_invocation(attributes, event)
    except InvalidEvent as error:
        raise NotReplayable(
            f"cannot replay this dead letter: its {TENANT_ATTRIBUTE} marks it as a tenant's event, and a "
            f"tenant cannot publish it ({error.message}); inspect it, then purge it"
        ) from None


def _check_invocation(attributes: Mapping[str, str], event: AmqpMessage) -> None:
    """Allow the response with which a durable function starts a run, but only within its tenant."""
    data = event.body
    if is_structured(event.content_type):
        document = json.loads(event.body)
        if document.get("data_base64") is not None:
            raise InvalidEvent(f"the data of {INVOCATION_TYPE} must be JSON")
        data = json.dumps(document.get("data")).encode()
    # Whether the attributes are decoded again depends on the delivery mode.
    for spelling in (attributes, {name: unquote(header_text(text)) for name, text in attributes.items()}):
        function = read_invoked_function(spelling, data)
        if function is None or function.third_party_id != attributes[TENANT_ATTRIBUTE]:
            raise EventNotAllowed("it invokes a function of another tenant")
