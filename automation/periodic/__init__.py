"""Runs periodic tasks, and decides which replica runs each. Most tasks are in `automation.background`."""
