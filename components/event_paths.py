"""Paths of the control plane that receive events."""

from typing import Final

EVENT_PATHS: Final = ("/", "/events", "/cloud-events", "/cloudevents", "/build")
"""Paths of the control plane that receive events, with the aliases that older senders use."""
CUSTOM_EVENTS_PATH: Final = "/foreign-events"
"""The path that receives all of the Broker's events and routes them to their subscribers."""
BUILD_RESULTS_PATH: Final = "/build-results"
"""The path that receives the results of isolated builds from their monitors."""
START_EVENTS_PATH: Final = "/start-events"
"""The path that receives the events addressed to a durable function."""
FUNCTION_DELIVERY_PATH: Final = "/delivery/{third_party_id}/{parser_id}"
"""Where the consumer reads a function's delivery settings, and where an isolated function's Trigger posts."""
PUBLISH_PATH: Final = "/publish/{third_party_id}/{parser_id}"
"""Where a function publishes events."""
ACCEPTED_HEADER: Final = "x-knative-lambda-accepted"
"""Tells the consumer that an event results from an accepted one, whose sender can no longer retry."""
CALLBACK_RECEIVER_HEADER: Final = "x-knative-lambda-receiver"
"""Names the only receiver whose callback has failed, in the control plane's response and in the retries."""
SINGLE_ATTEMPT_QUERY: Final = "attempts=1"
"""Query of FUNCTION_DELIVERY_PATH for a function without retries, so that no record has to be read."""
