"""A minimal Python function. It returns a greeting and the event data."""


def handler(event):
    name = event.get("name", "world")
    return {"greeting": f"Hello, {name}!", "received": event}
