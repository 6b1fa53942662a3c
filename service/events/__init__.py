"""Processes the events in a request: their checks, their quota, and the dead letters of rejected ones."""
