"""Delivers events from RabbitMQ without Knative Eventing, like a Broker's ingress and dispatchers.

docs/operations/event-delivery.md describes the queues and the guarantees.
"""
