"""The ways in which events reach functions."""

from typing import Final

TRIGGERS: Final = "triggers"
AMQP: Final = "amqp"
DELIVERIES: Final = (TRIGGERS, AMQP)
"""Knative Eventing's Broker and Triggers, or the platform's consumer that reads RabbitMQ directly."""
