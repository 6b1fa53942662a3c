"""Runs: invocations that are recorded because they failed, are waiting or run for a long time."""
