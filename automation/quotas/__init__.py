"""Enforces the quotas of tenants, and records how long their temporary stages may exist."""
