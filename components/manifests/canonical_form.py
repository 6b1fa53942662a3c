"""Writes the quantities of custom resources in canonical form, such as `1` for `1000m`.

The API server stores a custom resource as it is written. An operator that updates it rewrites each quantity,
and becomes the owner of those that change. The stack's next update would then conflict with that operator.
In built-in kinds, the API server converts quantities before it records their owner.
"""

from typing import Any, Final

from components.manifests.metadata import Manifest
from kn_common.quantities import canonical

_QUANTITY_MAPS: Final = ("requests", "limits")
_QUANTITY_FIELDS: Final = ("storage", "sizeLimit")


def canonicalize(manifest: Manifest) -> Manifest:
    """Return a custom resource with canonical quantities, and any other object unchanged."""
    group = manifest["apiVersion"].rpartition("/")[0]
    return _convert(manifest) if "." in group and not group.endswith(".k8s.io") else manifest


def _convert(value: Any, field: str = "", parent: str = "") -> Any:
    if isinstance(value, dict):
        return {key: _convert(item, key, field) for key, item in value.items()}
    if isinstance(value, list):
        return [_convert(item) for item in value]
    if isinstance(value, str) and (field in _QUANTITY_FIELDS or parent in _QUANTITY_MAPS):
        return canonical(value) or value
    return value
