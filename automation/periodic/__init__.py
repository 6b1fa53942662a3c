"""Runs periodic tasks, and decides which replica runs each. Each task is in its subject's package."""
