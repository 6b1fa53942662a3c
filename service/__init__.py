"""HTTP API of Knative Lambda: receives CloudEvents, has `automation` process them, and sends replies."""

from components.version import VERSION

__all__ = ["VERSION"]
