"""The path of a result to the backend. Start with `outcome_callbacks`.

The consumer makes a result's first attempt with `callback_requests`, and keeps its retries in RabbitMQ. With
Triggers, they wait in `stored_callbacks`.
"""
