"""Messages of RabbitMQ as the requests that deliver them."""

import pytest

from automation.consumer import attributes, request
from automation.dead_letters.letters import Message

EVENT = {"ce-specversion": "1.0", "ce-id": "1", "ce-source": "shop", "ce-type": "order.paid"}
STRUCTURED = "application/cloudevents+json"


def message(said=None, headers=None, body=b"{}"):
    """Return a message with a content type as its property, and these headers."""
    return Message(
        routing_key="order.paid",
        message_id=None,
        content_type=said,
        headers={**EVENT, **(headers or {})},
        body=body,
        timestamp=None,
    )


@pytest.mark.parametrize(
    ("sent", "content_type"),
    [
        pytest.param(message("text/csv"), "text/csv", id="property"),
        pytest.param(message(None, {"Content-Type": "text/csv"}), "text/csv", id="header"),
        pytest.param(message(None, {"cloudEvents:datacontenttype": "text/csv"}), "text/csv", id="attribute"),
        pytest.param(message("text/plain", {"content-type": "a/json"}), "a/json", id="both"),
        pytest.param(message("a/b\r\nx: y"), "a/b%0D%0Ax: y", id="more than a header"),
        pytest.param(message(), None, id="none"),
    ],
)
def test_the_content_type_is_read_from_property_or_header(sent, content_type):
    headers = request(sent)

    assert headers.get("content-type") == content_type
    assert "ce-datacontenttype" not in headers


@pytest.mark.parametrize("place", [(STRUCTURED, {}), (None, {"content-type": STRUCTURED})])
def test_attributes_of_a_structured_event_are_read_from_its_body(place):
    sent = message(*place, body=b'{"type": "t", "id": "2"}')

    assert attributes(sent) == {"type": "t", "id": "2"}
    assert request(sent)["content-type"] == STRUCTURED
