"""Locates the code of a build."""

import contextlib
from typing import Final

from automation.errors import InvalidEvent, SourceNotFound
from automation.events.model import BuildRequest, BuildStart
from automation.ports import ObjectLocation, SourceStore
from automation.settings import AutomationSettings
from automation.source.code import Code
from components import naming

_MAX_SHOWN_CHARACTERS: Final = 200


def find_code(locations: list[ObjectLocation], store: SourceStore) -> tuple[ObjectLocation, Code]:
    """Return the first location that has code, and the code. Raises PlatformError."""
    *earlier, last = locations
    for location in earlier:
        with contextlib.suppress(SourceNotFound):
            return location, store.read(location)
    return last, store.read(last)


def source_locations(event: BuildRequest, settings: AutomationSettings) -> list[ObjectLocation]:
    """Return the possible locations of the event's code, in search order. Raises InvalidEvent."""
    bucket = event.source_bucket or settings.source_bucket
    policy = settings.build.source_place or naming.SHARED
    ids = event.function.third_party_id, event.function.parser_id
    own_prefix, shared_prefix = naming.own_source_prefix(*ids), naming.source_prefix(event.function.parser_id)
    if event.source_prefix:
        is_upload = bucket == settings.context_bucket
        if policy == naming.OWN and not naming.is_own_source(event.source_prefix, *ids, is_upload=is_upload):
            raise InvalidEvent(
                f"source location {event.source_prefix[:_MAX_SHOWN_CHARACTERS]!r} is not allowed; allowed: "
                f"{own_prefix} and "
                "uploads for this function; move the code there"
            )
        return [ObjectLocation(bucket=bucket, key=event.source_prefix)]
    may_read_shared = isinstance(event, BuildStart) and event.may_read_shared
    if settings.source_fallback and may_read_shared and bucket == settings.source_bucket:
        policy = naming.OWN_FIRST
    keys = {
        naming.SHARED: [shared_prefix],
        naming.OWN_FIRST: [own_prefix, shared_prefix],
        naming.OWN: [own_prefix],
    }
    return [ObjectLocation(bucket=bucket, key=key) for key in keys[policy]]
