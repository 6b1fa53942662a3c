"""Emits the event that its data describes. With `returns`, it returns that value instead."""

SPECIAL_DATA = {"bytes": b"\x00\xff", "large": "x" * 11 * 2**20, "infinite": {"total": float("inf")}}


def handler(event, context):
    if "returns" in event:
        return event["returns"]
    data = SPECIAL_DATA[event["special"]] if "special" in event else event.get("data", ...)
    context.emit(event["type"], data, **event.get("attributes", {}))
    return "emitted"
