def handler(event):
    """Greets whoever the event names."""
    name = event.get("name", "world")
    print("greeting", name)
    return {"greeting": f"Hello, {name}!"}
