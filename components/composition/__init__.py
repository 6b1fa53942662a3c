"""What `Platform` does before it creates its parts: it checks the update, and derives their arguments."""
