"""The control plane's HTTP API: receives CloudEvents, passes them to `automation`, and replies."""

from components.version import VERSION

__all__ = ["VERSION"]
