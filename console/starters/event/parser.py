def handler(event, context):
    """Thanks for each order. An event may come twice, with the same context.event.id."""
    text = f"Thank you, {event['name']}! We have your order {event['order']}."
    context.logger.info(text)
    return {"text": text}
