"""The annotation that proves which create call made an object.

It is written with the object and never recorded in inputs or outputs, so it causes no diff. It stays on the
object: the first update releases its ownership (see `field_ownership`).
"""

from typing import Any, Final

from engine.kubernetes.objects.annotations import annotations_of
from engine.kubernetes.objects.diff import AUTONAMED

Json = dict[str, Any]

ANNOTATION: Final = "engine.notifi.network/creation-id"


def add(document: Json, creation_id: str | None) -> Json:
    """Return the document with the id, if there is one."""
    if not creation_id:
        return document
    annotations = {**annotations_of(document), ANNOTATION: creation_id}
    return {**document, "metadata": {**document["metadata"], "annotations": annotations}}


def remove(live: Json) -> Json:
    """Return the object without the id."""
    annotations = annotations_of(live)
    if ANNOTATION not in annotations:
        return live
    metadata = {key: value for key, value in live["metadata"].items() if key != "annotations"}
    other_annotations = {key: value for key, value in annotations.items() if key != ANNOTATION}
    return {
        **live,
        "metadata": {**metadata, "annotations": other_annotations} if other_annotations else metadata,
    }


def read(document: Json) -> str | None:
    """Return the creation ID of a document or an object, or None if it has none."""
    return annotations_of(document).get(ANNOTATION)


def has_generated_name(document: Json) -> bool:
    """Return whether the name has a random suffix, which identifies the create call like an ID."""
    return annotations_of(document).get(AUTONAMED) == "true"
