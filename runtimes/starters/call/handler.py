def handler(event):
    """Returns a greeting for the name in the event."""
    name = event.get("name", "world")
    print("greeting", name)
    return {"greeting": f"Hello, {name}!"}
