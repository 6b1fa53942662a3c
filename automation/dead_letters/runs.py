"""Presents a dead letter as a run. Most failures of a burst have no stored run, and some events have none."""

import datetime
from collections.abc import Mapping
from dataclasses import replace
from typing import Any

from automation.dead_letters import display
from automation.events.model import FunctionId
from automation.runs.record import FAILED, REQUESTED, WAITING, Entry, Run, TriggeringEvent


def run_of_letter(letter: Mapping[str, Any]) -> Run:
    """Return the invocation of a dead letter that has a `call`, as a run."""
    call, is_waiting = letter["call"], letter.get("is_overflow")
    entry = Entry(
        kind=REQUESTED if is_waiting else FAILED,
        function=FunctionId(*call["function"].partition("/")[::2]),
        event=TriggeringEvent.of({**call, "id": letter["event_id"], "source": letter["source"]}),
        at=datetime.datetime.fromisoformat(letter["kept_at"] or "1970-01-01T00:00:00+00:00"),
        message="" if is_waiting else letter.get("error") or display.describe_cause(letter),
    )
    run = Run.of_invocation(call["run_id"], entry)
    return (
        replace(run, state=WAITING, attempts=0)
        if is_waiting
        else replace(run, attempts=1 + letter["replays"])
    )
