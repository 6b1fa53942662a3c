def handler(event, context):
    """Thanks for each order. An event may come twice, with the same context.event.id."""
    if "rawPath" in event:  # a request of the web, as from a browser
        return {"text": "I thank for orders, which come as events."}
    text = f"Thank you, {event['name']}! We have your order {event['order']}."
    context.logger.info(text)
    return {"text": text}
