"""Computes values from arguments that can be Pulumi outputs.

The control plane renders the same manifests from plain values, and does not import Pulumi's SDK.
"""

from collections.abc import Callable
from typing import Any


def derive(compute: Callable[..., object], *inputs: Any) -> Any:
    """Return `compute(*inputs)`. If an input is an output, or a dict with one, the result is an output."""
    for value in inputs:
        for item in value.values() if isinstance(value, dict) else (value,):
            if hasattr(item, "apply"):
                return type(item).all(*inputs).apply(lambda values: compute(*values))
    return compute(*inputs)
