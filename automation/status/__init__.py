"""Reads what is not in a function's record: its live status and its backlog."""
