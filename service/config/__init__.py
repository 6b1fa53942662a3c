"""Reads the settings of the servers from environment variables."""
