"""What pages say of a run: its title and its event. Pure.

The input are runs as the REST API shows them.
"""

import datetime
from collections.abc import Mapping
from typing import Any

from automation.functions import texts


def title_of(run: Mapping[str, Any]) -> str:
    """Return what a run is about: its event's subject, else the kind of event with its time."""
    subject = run["event"]["subject"]
    if subject and subject != f"{run['third_party_id']}/{run['parser_id']}":  # as calls have it
        return str(subject)
    began = datetime.datetime.fromisoformat(run["began_at"]).astimezone(datetime.UTC)
    return f"{event_of(run)} at {began:%H:%M:%S} UTC"


def event_of(run: Mapping[str, Any]) -> str:
    """Return the kind of a run's event; those that only carry a call are calls."""
    return texts.call_kind(run["event"]["type"])
