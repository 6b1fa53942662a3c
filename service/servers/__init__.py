"""Runs a server: its connections, its outermost middleware, its probes and its shutdown."""
