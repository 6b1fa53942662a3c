"""Stages of a tenant: listing and deleting them, and the expiry of temporary ones."""
