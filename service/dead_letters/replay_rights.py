"""Which right it takes to send a dead letter again: that of its event, as the service will read it."""

from typing import Final
from urllib.parse import quote

from automation.dead_letters.letters import Message, inside
from automation.errors import InvalidEvent
from automation.events.http_binding import PREFIX, is_structured
from automation.events.parser import CHANGING
from components.settings.token_rules import DEPLOY, OPERATE
from service import event_authorization
from service.received_events import read
from service.request_context import begin

_EVENTS: Final = "application/cloudevents"
"""How the content types of events begin, alone and in batches."""


def right_for(event: Message) -> str:
    """Return the right for the event of a replay.

    Only events that may change a function are parsed: calls may be long, and this program has little memory.
    """
    content_type = event.content_type or ""
    data_type = inside(event.body).get("datacontenttype", "") if is_structured(content_type) else content_type
    if data_type.strip().lower().startswith(_EVENTS):
        return DEPLOY  # the Broker delivers data of this type as events of their own
    if event.routing_key not in CHANGING:
        return OPERATE
    attributes = {name: text for name, text in event.headers.items() if name.startswith(PREFIX)}
    headers = {name: quote(str(text)) for name, text in attributes.items()} | {"content-type": content_type}
    try:
        found = read(headers.items(), event.body, begin({})).event
    except InvalidEvent as error:
        found = error
    # What cannot be read here may be carried out by a service of another version.
    return DEPLOY if isinstance(found, InvalidEvent) else event_authorization.needed(found, again=True)
