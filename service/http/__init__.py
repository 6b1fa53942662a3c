"""Requests and responses of all servers: bodies, errors, rate limits and the CloudEvents binding."""
