"""The benchmark of event delivery. See `__main__`."""
