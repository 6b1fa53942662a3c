"""Reads what is not in a function's record: its live status and backlog, and its tenant's usage."""
