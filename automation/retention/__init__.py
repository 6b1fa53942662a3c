"""Deletes expired objects, keeps those that are still needed, and keeps room on the volume."""
