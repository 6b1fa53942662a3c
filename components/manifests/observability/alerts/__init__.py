"""Alerts, grouped by platform component."""
