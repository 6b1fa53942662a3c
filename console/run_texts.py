"""What pages say of a run: its title and its event. Pure.

The input are runs as the REST API shows them.
"""

import datetime
from collections.abc import Mapping
from typing import Any, Final

from automation.functions import texts

_NAMING: Final = ("order", "order_id", "orderId", "id")
"""Fields of an event's data that say what it is about."""


def title_of(run: Mapping[str, Any], data: Any = None) -> str:
    """Return what a run is about: its event's subject, a name in its data, or the kind of event and time."""
    subject = run["event"]["subject"]
    if subject and subject.removeprefix(f"{run['third_party_id']}/") != run["parser_id"]:  # as calls have it
        return str(subject)
    for name in _NAMING if isinstance(data, Mapping) else ():
        if type(value := data.get(name)) in (str, int) and value != "":
            noun = event_of(run) if name == "id" else "order"
            return str(value) if str(value).startswith(noun) else f"{noun} {value}"
    began = datetime.datetime.fromisoformat(run["began_at"]).astimezone(datetime.UTC)
    return f"{event_of(run)} at {began:%H:%M:%S} UTC"


def event_of(run: Mapping[str, Any]) -> str:
    """Return the kind of a run's event; those that only carry a call are calls."""
    kind = texts.call_kind(run["event"]["type"])
    return {"": "request", "job.start": "Job"}.get(kind, kind)


def with_subject(run: Mapping[str, Any], letter: Mapping[str, Any] | None) -> dict[str, Any]:
    """Return a run with the subject that its dead letter has: functions' logs tell none."""
    subject = run["event"]["subject"] or ((letter or {}).get("call") or {}).get("subject")
    return {**run, "event": {**run["event"], "subject": subject}}
