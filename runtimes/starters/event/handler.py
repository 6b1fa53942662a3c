from kn_lambda import Context


def handler(event: dict, context: Context) -> dict:
    """Confirms an order. An event can be delivered twice, with the same context.event.id."""
    if "rawPath" in event:  # an HTTP request, for example from a browser
        return {"text": "This function handles order.created events."}
    text = f"Thank you, {event['name']}! We have your order {event['order']}."
    context.logger.info(text)
    return {"text": text}
