"""Determines from a function's pod how its invocations are recorded."""

from collections.abc import Mapping
from typing import Any

from components.manifests import invocation_records


def sends_records(pod: Mapping[str, Any]) -> bool:
    """Whether a pod sends its invocation records to the control plane. If so, its log is only text."""
    return invocation_records.ANNOTATION in (pod["metadata"].get("annotations") or {})
