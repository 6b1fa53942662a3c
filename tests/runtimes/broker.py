"""What Knative's Broker does to a message on its way to a function: tests/rabbitmq has the real programs."""

from typing import Any

from emulator.eventing.messages import decode
from tests.runtimes.process import FunctionProcess, Reply


def deliver(function: FunctionProcess, message: Any) -> Reply:
    """Hand a message of the service on to a function: structured in, binary out."""
    (event,) = decode({"content-type": message.content_type}, message.body)
    sent = event.to_http()
    return function.request("POST", "/", sent.body, sent.headers)
