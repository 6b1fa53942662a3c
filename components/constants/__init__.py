"""Pinned releases, and the values on which the stack and the platform's programs agree."""
