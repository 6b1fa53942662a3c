"""A parser that adds up the transfers of a block."""


def handler(event):
    return {"block": event["block"], "total": sum(event["transfers"])}
