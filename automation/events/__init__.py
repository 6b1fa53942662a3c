"""Parses and validates incoming events and function specs into typed events. No I/O."""
