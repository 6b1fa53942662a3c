"""Selects the recorded invocations that a replay test uses, and explains those that it cannot use.

A runtime omits a large body from its sample. If the event was shared, its data may be in the bucket, under a
key in the sample's headers. A pod can report any key, but knows only those of the events that it received.
"""

from collections.abc import Sequence
from typing import Final, NamedTuple

from automation.events import stored_data
from automation.ports import ObjectStore
from automation.runs.invocation_records import InvocationRecord, select_samples
from components.manifests.replay_test import MAX_STORED_EVENTS
from components.settings.approval_rules import REPLAY_TEST_INVOCATIONS

_TOO_LARGE: Final = (
    "too large to record (above 32 KiB); a replay test can use such an event only if it is published without "
    "a tenant, with the stack keys eventingDelivery: amqp and eventingStoredData: true"
)
_NOT_MASKED: Final = (
    "too large to record (above 32 KiB) or not JSON, and so could not be masked; a replay test can use large "
    "shared events only if the function has no mask, in history.mask or in the stack key functionCallsMask"
)


class Selection(NamedTuple):
    """The input of a replay test."""

    invocations: Sequence[InvocationRecord]
    """Newest first. Empty if the test would be inconclusive."""
    omission: str
    """See `describe_omission`."""


def select_replayable(invocations: Sequence[InvocationRecord], objects: ObjectStore) -> Selection:
    """Select from a history, which is newest first. Raises DependencyUnavailable."""
    stored = select_samples([*filter(find_stored_key, invocations)], MAX_STORED_EVENTS)
    available = {
        id(each) for each in stored if any(objects.keys(f"{stored_data.FOLDER}{find_stored_key(each)}"))
    }
    usable = [each for each in invocations if "body" in (each.sample or ()) or id(each) in available]
    recent = _list_recent_samples(invocations)
    # The few small events of a function that handles large ones are no evidence.
    is_representative = 2 * sum(map(_is_omitted, recent)) <= len(recent)
    selected = select_samples(usable, REPLAY_TEST_INVOCATIONS) if is_representative else []
    return Selection(selected, describe_omission(invocations))


def describe_omission(invocations: Sequence[InvocationRecord]) -> str:
    """Return how many recent events could not be recorded, with the remedy, or an empty string."""
    recent = _list_recent_samples(invocations)
    omitted = [each.sample for each in recent if each.sample and _is_omitted(each)]
    if not omitted:
        return ""
    count = f"{len(omitted)} of the last {len(recent)} events" if recent[1:] else "the last event"
    return f"{count} {'were' if omitted[1:] else 'was'} {_NOT_MASKED if omitted[0]['mask'] else _TOO_LARGE}"


def find_stored_key(invocation: InvocationRecord) -> str | None:
    """Return the key of the data that a sample lacks. Stored data is not masked, so a mask rules it out."""
    sample = invocation.sample
    if not sample or "body" in sample or sample["mask"]:
        return None
    return stored_data.find_delivered_key({name: str(text) for name, text in sample["headers"].items()})


def _list_recent_samples(invocations: Sequence[InvocationRecord]) -> list[InvocationRecord]:
    return [each for each in invocations if each.sample][:REPLAY_TEST_INVOCATIONS]


def _is_omitted(invocation: InvocationRecord) -> bool:
    return "body" not in (invocation.sample or ()) and not find_stored_key(invocation)
