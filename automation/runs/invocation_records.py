"""The record of one invocation, as a runtime reports it and as it is stored."""

import contextlib
import datetime
import gzip
import json
from collections import Counter
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from automation.events import untrusted_json
from automation.events.model import FunctionId
from automation.runs.record import FAILED, SUCCEEDED, Entry, Run, TriggeringEvent, milliseconds, run_id
from automation.runs.retention import MAX_INVOCATIONS, MAX_STORED_BYTES, MIN_PER_REVISION
from automation.runs.starts import Start
from components import naming
from components.manifests.invocation_history import HistorySettings

_MAX_TEXT_BYTES: Final = 8 * MAX_STORED_BYTES
"""Limit before compression. Repetitive data would otherwise make a history expensive to read."""
_SAME_INVOCATION_MS: Final = 1000
_MAX_RESERVED: Final = 10 * MIN_PER_REVISION
_MAX_TEXT_CHARACTERS: Final = 2000
_SAMPLE_FIELD_TYPES: Final[Mapping[str, Any]] = {
    "headers": dict,
    "body": str | dict,
    "answer": str,
    "requests": list,
    "odd": bool,
}
_ID_PREFIX_LENGTH: Final = 3

Json = Mapping[str, Any]
_MAX_DURATION_MS: Final = 7 * 24 * 3600 * 1000.0
"""Limits the duration that a pod can report."""


@dataclass(frozen=True, kw_only=True)
class InvocationRecord:
    """The last invocation for one event."""

    at: int
    """End time, in milliseconds since the Unix epoch."""
    ms: float
    event: TriggeringEvent
    revision: int | None = None
    start: Start | None = None
    """Whether it was a cold start. None if unknown."""
    code: str = ""
    """Error class. Empty if the invocation succeeded."""
    message: str = ""
    correlation_id: str = ""
    causation_id: str = ""
    sample: Json | None = None
    """The request's `headers` and `body`, `answer`, `requests`, `odd`, and the applied `mask`."""

    def with_current_mask(self, history_settings: HistorySettings) -> "InvocationRecord":
        """Return the record without its sample if fields were added to the mask since it was taken."""
        if self.sample is None or set(history_settings.mask) <= set(self.sample["mask"]):
            return self
        return self.without_sample()

    def without_sample(self) -> "InvocationRecord":
        """Return the record without event data. A sample's subject is a part of that."""
        return replace(self, sample=None, event=replace(self.event, subject="")) if self.sample else self

    def run(self, function: FunctionId, *, with_data: bool) -> Run:
        """Return the record as a run, for lists."""
        at = datetime.datetime.fromtimestamp(self.at / 1000, datetime.UTC)
        sample = self.sample if self.sample and with_data else {}
        entry = Entry(
            kind=FAILED if self.code else SUCCEEDED,
            function=function,
            event=self.event,
            at=at,
            revision=self.revision,
            duration_ms=self.ms,
            start=self.start,
            code=self.code,
            message=self.message,
            correlation_id=self.correlation_id,
            causation_id=self.causation_id,
            result=sample.get("answer", ""),
        )
        return replace(
            Run.of_invocation(self.id_for(function), entry),
            data=_handler_input(sample),
            withholds_data=self.sample is not None and not with_data,
        )

    def id_for(self, function: FunctionId) -> str:
        """Return the ID. It starts with the function's prefix, so it can be found without an index."""
        return id_prefix(function) + run_id(function, self.event.source, self.event.id)[_ID_PREFIX_LENGTH:]


def id_prefix(function: FunctionId | str) -> str:
    """Return the prefix of a function's invocation IDs, or the prefix of an ID."""
    return (function if isinstance(function, str) else naming.digest(str(function)))[:_ID_PREFIX_LENGTH]


def merge_invocations(
    invocations: Iterable[InvocationRecord],
    history_settings: HistorySettings,
    now: datetime.datetime,
    retention: datetime.timedelta,
) -> list[InvocationRecord]:
    """Return the invocations to retain, newest first. Only the last one for each event is retained."""
    by_event: dict[tuple[str, str], InvocationRecord] = {}
    oldest, latest = milliseconds(now - retention), milliseconds(now + datetime.timedelta(hours=1))
    for invocation in sorted(
        (item for item in invocations if oldest < item.at < latest), key=lambda item: item.at
    ):
        previous = by_event.get(key := (invocation.event.source, invocation.event.id))
        # the record and the sample of one invocation
        if (
            previous
            and invocation.at - previous.at < _SAME_INVOCATION_MS
            and invocation.code == previous.code
        ):
            event = invocation.event if invocation.sample else previous.event
            correlation_id = invocation.correlation_id or previous.correlation_id
            invocation = replace(
                invocation,
                event=event,
                sample=invocation.sample or previous.sample,
                start=invocation.start or previous.start,
                correlation_id=correlation_id,
                causation_id=invocation.causation_id or previous.causation_id,
            )
        by_event[key] = invocation
    newest_first = sorted(
        (item.with_current_mask(history_settings) for item in by_event.values()), key=lambda item: -item.at
    )
    retained = [
        *select_samples(newest_first, MAX_INVOCATIONS),
        *[item for item in newest_first if not item.sample][:MAX_INVOCATIONS],
    ]
    return [] if history_settings.off else _with_reserved(retained, newest_first)


def _with_reserved(
    retained: Sequence[InvocationRecord], invocations: Sequence[InvocationRecord]
) -> list[InvocationRecord]:
    """Add the latest invocations of the revisions that have too few among the retained ones, and sort all.

    At most as many are added as were retained, so retaining fewer also shrinks the result.
    """
    counts, retained_ids = Counter(item.revision for item in retained), set(map(id, retained))
    reserved = []
    for item in invocations:
        if item.revision and counts[item.revision] < MIN_PER_REVISION and id(item) not in retained_ids:
            counts[item.revision] += 1
            reserved.append(item.without_sample())
    return sorted([*retained, *reserved[: min(len(retained), _MAX_RESERVED)]], key=lambda item: -item.at)


def select_samples(invocations: Sequence[InvocationRecord], limit: int) -> list[InvocationRecord]:
    """Return the first invocations with a sample. Unusual ones get up to a quarter of the slots."""
    sampled = [invocation for invocation in invocations if invocation.sample]
    unusual = [
        index
        for index, invocation in enumerate(sampled)
        if invocation.code or (invocation.sample or {}).get("odd")
    ][: limit // 4]
    return [sampled[index] for index in sorted([*dict.fromkeys((*unusual, *range(len(sampled))))][:limit])]


def dumps(invocations: Sequence[InvocationRecord]) -> bytes:
    """Serialize and compress the first invocations that fit into MAX_STORED_BYTES."""
    count, selected = len(invocations), invocations
    while True:
        documents = [
            vars(item) | {"event": vars(item.event), "start": item.start and item.start.to_stored()}
            for item in selected
        ]
        text = json.dumps(documents).encode()
        if (
            len(text) <= _MAX_TEXT_BYTES
            and len(compressed := gzip.compress(text, 6, mtime=0)) <= MAX_STORED_BYTES
        ):
            return compressed
        count = count * 3 // 4
        selected = _with_reserved(invocations[:count], invocations)


def loads(compressed: bytes | None, limit: int = 0) -> list[InvocationRecord]:
    """Return the stored invocations, or the newest ones. Fields from later versions are ignored."""
    documents = json.loads(gzip.decompress(compressed)) if compressed else []
    documents = documents[: limit or None]
    known_fields = (
        {name: value for name, value in document.items() if name in InvocationRecord.__dataclass_fields__}
        for document in documents
    )
    return [
        InvocationRecord(
            **document
            | {
                "event": TriggeringEvent.of(document["event"]),
                "start": Start.from_stored(document.get("start")),
            }
        )
        for document in known_fields
    ]


def parse_sample(document: Json, mask: Iterable[object], revision: int | None) -> Iterator[InvocationRecord]:
    """Yield the invocation of a record with event data, unless the record is malformed."""
    with contextlib.suppress(ValueError, KeyError, TypeError, AttributeError, OverflowError):
        sample = {
            name: document[name]
            for name, kind in _SAMPLE_FIELD_TYPES.items()
            if isinstance(document.get(name), kind)
        }
        untrusted_json.loads(sample.get("answer", "null"))
        error = document.get("error", {})
        yield InvocationRecord(
            at=int(document["at"]),
            ms=min(max(0.0, float(document["ms"])), _MAX_DURATION_MS),
            event=TriggeringEvent.of({**document["event"], "subject": document["subject"]}),
            revision=revision,
            code=_truncate(error.get("code", "")),
            message=_truncate(error.get("message", "")),
            sample={"headers": {}, **sample, "mask": list(map(str, mask))},
        )


def _truncate(value: object) -> str:
    return str(value)[:_MAX_TEXT_CHARACTERS]


def _handler_input(sample: Json) -> str:
    """Return the handler's input as JSON text: an event's data or an invocation's payload."""
    body, headers = sample.get("body"), dict(sample.get("headers", {}))
    if body is None:
        return ""
    try:
        data, kind = untrusted_json.loads(body if isinstance(body, str) else ""), headers.get("ce-type")
    except ValueError:
        return json.dumps(body)
    if isinstance(data, dict) and "cloudevents" in str(headers.get("content-type")):
        kind, data = data.get("type"), data.get("data", data.get("data_base64"))
    if isinstance(data, dict) and ".invoke." in str(kind):
        data = data.get("payload", data)
    return json.dumps(data, ensure_ascii=False)
