"""Lists the blobs that an image manifest references."""

import json
import re
from collections.abc import Mapping
from typing import Any, Final

from automation.adapters.registry_client import MANIFEST_TYPES
from service.registry_proxy.errors import ManifestInvalid

MAX_BYTES: Final = 1024 * 1024
DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}")

_MANIFEST_FIELDS: Final = frozenset({"schemaVersion", "mediaType", "config", "layers", "annotations"})
_DESCRIPTOR_FIELDS: Final = frozenset({"mediaType", "digest", "size", "annotations", "data"})
_CONFIG_TYPE: Final = re.compile(r"application/vnd\.(oci\.image\.config|docker\.container\.image)\.v1\+json")
_LAYER_TYPE: Final = re.compile(
    r"application/vnd\.(oci\.image\.layer\.v1|docker\.image\.rootfs\.diff)\.tar([+.](gzip|zstd))?"
)


def list_blobs(manifest: Mapping[str, Any]) -> set[str]:
    """Return the digests of a manifest's configuration and layers. An index has none."""
    descriptors = [manifest.get("config"), *(manifest.get("layers") or ())]
    return {str(descriptor.get("digest")) for descriptor in descriptors if isinstance(descriptor, dict)}


def validate(body: bytes, content_type: str) -> set[str]:
    """Return the blobs of a manifest that a build pushes. Raises ManifestInvalid.

    The registry and the nodes must find the same blobs in it. Their parsers ignore the case of field names,
    and they follow URLs and nested manifests. Only known fields and media types are therefore accepted.
    """
    if content_type not in MANIFEST_TYPES:
        raise ManifestInvalid(f"content type {content_type!r}; allowed: {', '.join(MANIFEST_TYPES)}")
    try:
        manifest = json.loads(body.decode(), object_pairs_hook=_reject_duplicate_fields)
    except (ValueError, RecursionError) as error:
        raise ManifestInvalid(f"the manifest is not valid JSON: {error}") from error
    _require_fields(manifest, _MANIFEST_FIELDS)
    if manifest.get("schemaVersion") != 2 or manifest.get("mediaType", content_type) != content_type:
        raise ManifestInvalid(f"schemaVersion must be 2, and mediaType must be {content_type}")
    layers = manifest.get("layers") or []
    if not isinstance(layers, list):
        raise ManifestInvalid("layers must be a list")
    _validate_descriptor(manifest.get("config"), _CONFIG_TYPE)
    for layer in layers:
        _validate_descriptor(layer, _LAYER_TYPE)
    return list_blobs(manifest)


def _validate_descriptor(descriptor: Any, media_types: re.Pattern[str]) -> None:
    _require_fields(descriptor, _DESCRIPTOR_FIELDS)
    if not media_types.fullmatch(str(descriptor.get("mediaType"))):
        raise ManifestInvalid(
            f"media type {descriptor.get('mediaType')!r}; allowed: an image's configuration and tar layers"
        )
    if not DIGEST.fullmatch(str(descriptor.get("digest"))) or type(descriptor.get("size")) is not int:
        raise ManifestInvalid("each blob must have a SHA-256 digest and a size")


def _require_fields(value: Any, allowed: frozenset[str]) -> None:
    if not isinstance(value, dict) or value.keys() - allowed:
        raise ManifestInvalid(f"expected an object with only the fields {', '.join(sorted(allowed))}")


def _reject_duplicate_fields(pairs: list[tuple[str, Any]]) -> dict[str, Any]:
    fields = dict(pairs)
    if len(fields) != len(pairs):
        raise ValueError("a field occurs twice")
    return fields
