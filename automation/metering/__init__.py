"""Measures what tenants use over time, for chargeback."""
