"""Threads, slots and parser processes, which are divided fairly among tenants."""
