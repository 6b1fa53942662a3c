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
    ids = event.function.third_party_id, event.function.parser_id
    own_prefix, shared_prefix = naming.own_source_prefix(*ids), naming.source_prefix(event.function.parser_id)
    is_operators = (
        isinstance(event, BuildStart) and event.may_read_shared and bucket == settings.source_bucket
    )
    reads_shared = settings.build.source_place == naming.OWN_FIRST and (
        is_operators or not settings.tenants.isolation
    )
    if event.source_prefix:
        is_own = naming.is_own_source(event.source_prefix, *ids, is_upload=bucket == settings.context_bucket)
        is_shared = reads_shared and f"{event.source_prefix.removesuffix('/')}/" == shared_prefix
        if settings.confines_code and not (is_own or is_shared):
            raise InvalidEvent(
                f"source location {event.source_prefix[:_MAX_SHOWN_CHARACTERS]!r} is not allowed; allowed: "
                f"{own_prefix} and "
                "uploads for this function; move the code there"
            )
        return [ObjectLocation(bucket=bucket, key=shared_prefix if is_shared else event.source_prefix)]
    keys = [own_prefix, shared_prefix] if reads_shared else [own_prefix]
    return [ObjectLocation(bucket=bucket, key=key) for key in keys]
