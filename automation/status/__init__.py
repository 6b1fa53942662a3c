"""Reads what is not in a function's record: its live status, its backlog, and its tenant's usage."""
