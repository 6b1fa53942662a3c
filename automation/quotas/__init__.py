"""Enforces the quotas of tenants."""
