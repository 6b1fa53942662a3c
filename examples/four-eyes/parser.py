"""Returns a price. On the local platform, every change to this function requires a second user's approval."""

PRICES = {"tea": 4, "cake": 6}


def handler(event):
    return {"price": PRICES[event["item"]]}
