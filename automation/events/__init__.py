"""Parses and validates incoming events, function specs and other JSON from tenants. No I/O."""
