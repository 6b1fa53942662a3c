"""A small Knative Serving: revisions, routes, scaling from and to zero, and the gateway."""

from local.emulator.serving.autoscaling import ServingOptions
from local.emulator.serving.serving import Serving

__all__ = ["Serving", "ServingOptions"]
