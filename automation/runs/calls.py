"""The last calls of a function, as its pods' logs tell of them. Pure.

Each call ends with a line that has its ids, its time and how it went. Runtimes hand over a sample of the
calls with event and answer, too: `runtimes/python/wrapper/kept_calls.py`. Functions can write any line, so
nothing in one is relied on.
"""

import base64
import contextlib
import datetime
import gzip
import json
import zlib
from collections import deque
from collections.abc import Iterable, Iterator, Mapping, Sequence
from dataclasses import dataclass, replace
from typing import Any, Final

from automation.events.model import FunctionId
from automation.logs.lines import HANDLED, NOT_HANDLED, PodLine, last_of_call, moment_of
from automation.logs.messages import request_of
from automation.runs.record import FAILED, SUCCEEDED, Cause, Entry, Run, milliseconds, run_id
from components import naming
from components.manifests.kept_calls import Keeping

MOST: Final = 500
"""Calls that are kept of a function with their data, and as many without."""
MOST_BYTES: Final = 1024 * 1024
"""What they take in the bucket."""
OLDEST: Final = datetime.timedelta(days=7)

_GOES_ON: Final = "…"
"""Ends the lines of a sample that a further one belongs to."""
_WAITING_CHARACTERS: Final = 2 * 1024 * 1024
_UNPACKED_BYTES: Final = 16 * 1024 * 1024
"""Limits for the samples of one pod, until they are stored."""
_SAME_CALL_MS: Final = 1000
_TEXT_CHARACTERS: Final = 2000
_SAMPLE: Final[Mapping[str, Any]] = {
    "headers": dict,
    "body": str | dict,
    "answer": str,
    "requests": list,
    "odd": bool,
}
_FUNCTION_DIGITS: Final = 3

Json = Mapping[str, Any]


@dataclass(frozen=True, kw_only=True)
class Call:
    """The last call with one event."""

    at: int
    """Its end, in milliseconds since 1970."""
    ms: float
    event: Cause
    revision: int | None = None
    code: str = ""
    """Error class; empty: it went well."""
    message: str = ""
    correlation_id: str = ""
    sample: Json | None = None
    """`headers` and `body` of its request, `answer`, `requests`, `odd`, and the `mask` that they have had."""

    def within(self, keeping: Keeping) -> "Call":
        """Return it without what has to be masked by now, and was not in its time."""
        if self.sample is None or set(keeping.mask) <= set(self.sample["mask"]):
            return self
        return replace(self, sample=None, event=replace(self.event, subject=""))

    def run(self, function: FunctionId, *, with_data: bool) -> Run:
        """Return it as lists have it."""
        at = datetime.datetime.fromtimestamp(self.at / 1000, datetime.UTC)
        sample = self.sample if self.sample and with_data else {}
        entry = Entry(
            kind=FAILED if self.code else SUCCEEDED,
            function=function,
            event=self.event,
            at=at,
            revision=self.revision,
            duration_ms=self.ms,
            code=self.code,
            message=self.message,
            correlation_id=self.correlation_id,
            result=sample.get("answer", ""),
        )
        return Run(
            id=self.id_in(function),
            function=function,
            state=entry.kind,
            entry=entry,
            began_at=at - datetime.timedelta(milliseconds=self.ms),
            ended_at=at,
            attempts=1,
            more=0,
            history=(entry,),
            data=_data(sample),
            withholds_data=self.sample is not None and not with_data,
        )

    def id_in(self, function: FunctionId) -> str:
        """Return its id. That begins with the function's digits, by which it is found without an index."""
        return digits_of(function) + run_id(function, self.event.source, self.event.id)[_FUNCTION_DIGITS:]


def digits_of(function: FunctionId | str) -> str:
    """Return how the ids of a function's calls begin; of an id, that beginning."""
    return (function if isinstance(function, str) else naming.digest(str(function)))[:_FUNCTION_DIGITS]


class PodCalls:
    """What one pod has told of its calls. Only the last ones are ever parsed: a call costs nothing here."""

    def __init__(self, revision: int | None) -> None:
        self._revision = revision
        self._lines: deque[PodLine] = deque(maxlen=MOST)
        self._samples: deque[str] = deque()
        self._begun, self._characters = "", 0

    def __bool__(self) -> bool:
        return bool(self._lines or self._samples)

    def feed(self, lines: Iterable[PodLine], samples: Iterable[str]) -> None:
        """Take further lines, and what `PodReader.kept_calls` had beside them."""
        self._lines += (line for line in lines if HANDLED in line.text or NOT_HANDLED in line.text)
        for piece in samples:
            self._begun = (self._begun + piece.removesuffix(_GOES_ON))[:_WAITING_CHARACTERS]
            if not piece.endswith(_GOES_ON):
                self._samples.append(self._begun)
                self._begun, self._characters = "", self._characters + len(self._begun)
            while self._characters > _WAITING_CHARACTERS:
                self._characters -= len(self._samples.popleft())

    def calls(self) -> list[Call]:
        """Return the calls so far."""
        found, left = [call for line in self._lines for call in _of_line(line)], _UNPACKED_BYTES
        for packed in reversed(self._samples):
            with contextlib.suppress(ValueError, KeyError, TypeError, RecursionError, zlib.error):
                text = zlib.decompressobj().decompress(base64.b64decode(packed), max(1, left))
                left -= len(text)
                told = json.loads(text)
                found += (call for one in told["calls"] for call in _of_sample(one, told, self._revision))
        return found

    def clear(self) -> None:
        """Forget them."""
        self._lines.clear()
        self._samples.clear()
        self._characters = 0


def merged(calls: Iterable[Call], keeping: Keeping, now: datetime.datetime) -> list[Call]:
    """Return what is kept of calls, the latest first. The last call with an event stands for all with it."""
    by_event: dict[tuple[str, str], Call] = {}
    oldest, latest = milliseconds(now - OLDEST), milliseconds(now + datetime.timedelta(hours=1))
    for call in sorted((one for one in calls if oldest < one.at < latest), key=lambda one: one.at):
        known = by_event.get(key := (call.event.source, call.event.id), call)
        if call.at - known.at < _SAME_CALL_MS and call.code == known.code:  # its line, and its sample
            event = call.event if call.sample else known.event
            ids = call.correlation_id or known.correlation_id
            call = replace(call, event=event, sample=call.sample or known.sample, correlation_id=ids)
        by_event[key] = call
    found = sorted((one.within(keeping) for one in by_event.values()), key=lambda one: -one.at)
    kept = [*odd_first(found, MOST), *[one for one in found if not one.sample][:MOST]]
    return [] if keeping.off else sorted(kept, key=lambda one: -one.at)


def odd_first(calls: Sequence[Call], most: int) -> list[Call]:
    """Return the first calls with a sample; up to a quarter of the places go to odd ones first."""
    sampled = [one for one in calls if one.sample]
    odd = [at for at, one in enumerate(sampled) if one.code or (one.sample or {}).get("odd")][: most // 4]
    return [sampled[at] for at in sorted([*dict.fromkeys((*odd, *range(len(sampled))))][:most])]


def dumps(calls: Sequence[Call]) -> bytes:
    """Return the first calls that fit into MOST_BYTES, as they are stored."""
    while True:
        told = [vars(one) | {"event": vars(one.event)} for one in calls]
        if len(packed := gzip.compress(json.dumps(told).encode(), 6, mtime=0)) <= MOST_BYTES:
            return packed
        calls = calls[: len(calls) * 3 // 4]


def loads(packed: bytes | None) -> list[Call]:
    """Return stored calls; fields of later versions are ignored."""
    found = json.loads(gzip.decompress(packed)) if packed else []
    known = (
        {name: value for name, value in one.items() if name in Call.__dataclass_fields__} for one in found
    )
    return [Call(**one | {"event": Cause.of(one["event"])}) for one in known]


def _of_line(line: PodLine) -> Iterator[Call]:
    if told := last_of_call(line):
        request = request_of(told)
        subject = request and f"{request} {told['http'].get('status')}"
        yield Call(
            at=milliseconds(moment_of(line, told)),
            ms=float(told.get("invocation", {}).get("duration_ms") or 0),
            event=Cause.of({"subject": subject, **told["cloudevent"]}),
            revision=line.revision,
            code=_text(told.get("error_code", "")),
            message=_text(told.get("error", "")),
            correlation_id=_text(told.get("correlation_id", "")),
        )


def _of_sample(one: Json, told: Json, revision: int | None) -> Iterator[Call]:
    with contextlib.suppress(ValueError, KeyError, TypeError, AttributeError, OverflowError):
        sample = {name: one[name] for name, kind in _SAMPLE.items() if isinstance(one.get(name), kind)}
        json.loads(sample.get("answer", "null"), parse_constant=int)  # which raises for NaN
        error = one.get("error", {})
        yield Call(
            at=int(one["at"]),
            ms=min(max(0.0, float(one["ms"])), OLDEST.total_seconds() * 1000),
            event=Cause.of({**one["event"], "subject": one["subject"]}),
            revision=revision,
            code=_text(error.get("code", "")),
            message=_text(error.get("message", "")),
            sample={"headers": {}, **sample, "mask": list(map(str, told["mask"]))},
        )


def _text(value: object) -> str:
    return str(value)[:_TEXT_CHARACTERS]


def _data(sample: Json) -> str:
    """Return what the handler got, as JSON text: an event's data, or a call's payload."""
    body, headers = sample.get("body"), dict(sample.get("headers", {}))
    if body is None:
        return ""
    try:
        data, kind = json.loads(body, parse_constant=int), headers.get("ce-type")
    except (ValueError, TypeError, RecursionError):
        return json.dumps(body)
    if isinstance(data, dict) and "cloudevents" in str(headers.get("content-type")):
        kind, data = data.get("type"), data.get("data", data.get("data_base64"))
    if isinstance(data, dict) and ".invoke." in str(kind):
        data = data.get("payload", data)
    return json.dumps(data, ensure_ascii=False)
