"""Transactional outbox: events are derived with each decision, recorded with it, and sent later.

The function's record is the only durable queue, because a sender's memory may be lost at any time.
"""
