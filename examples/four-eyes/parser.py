"""Tells a price. On `make run` each change of it waits until a second person approves."""

PRICES = {"tea": 4, "cake": 6}


def handler(event):
    return {"price": PRICES[event["item"]]}
