"""Computes values from arguments that can be Pulumi outputs.

The control plane renders the same manifests from plain values, and does not import Pulumi's SDK.
"""

from collections.abc import Callable
from typing import Any


def derive(compute: Callable[..., object], *inputs: Any) -> Any:
    """Return `compute(*inputs)`. If an input is an output, so is the result."""
    for value in inputs:
        if hasattr(value, "apply"):
            return type(value).all(*inputs).apply(lambda values: compute(*values))
    return compute(*inputs)
