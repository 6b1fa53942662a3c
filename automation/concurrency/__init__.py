"""Threads, slots, parser processes and the listings of indexes, which are divided fairly among tenants."""
