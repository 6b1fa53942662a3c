"""REST API for builds, functions, plans, logs and the event queue.

Every request needs a token. A request that changes something becomes an event and is processed like any
other.
"""
