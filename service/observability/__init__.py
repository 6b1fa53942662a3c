"""The servers' own logs, metrics and traces."""
