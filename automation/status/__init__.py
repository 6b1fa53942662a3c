"""Reads what is not in a function's record: its live status and backlog, and the platform's health."""
