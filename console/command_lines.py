"""Converts events to kn-lambda commands, so that users can script a change made in the console."""

import json
import shlex
from collections.abc import Mapping
from typing import Any, Final

from automation.functions.texts import short_event_type

_OWN: Final[Mapping[str, tuple[str, str]]] = {
    "command.function.rollback": ("rollback", "revision"),
    "command.function.promote": ("promote", "percent"),
    "command.service.delete": ("delete", ""),
    "command.build.cancel": ("build cancel", "build_id"),
    "command.build.retry": ("build retry", ""),
    "invoke.sync": ("invoke", "payload"),
    "invoke.async": ("invoke --async", "payload"),
}
"""Command by event type, with the data field that is a positional argument."""


def command_of(event: Mapping[str, Any]) -> str:
    """Return the command that sends this event, without `kn-lambda` itself."""
    data = dict(event.get("data") or {})
    command, field = _OWN.get(short_event_type(event["type"]), ("", ""))
    reason = data.pop("reason", None) if command.startswith(("rollback", "promote", "delete")) else None
    value = data.pop(field, None)
    trial = ["--trial", str(data.pop("trial"))] if command == "promote" and "trial" in data else []
    if not command or data or not event.get("subject"):
        subject = ["--subject", event["subject"]] if event.get("subject") else []
        return _line("send", event["type"], *subject, _json(event.get("data") or {}))
    if field == "build_id":
        return _line(*command.split(), value or event["subject"])
    said = [] if value is None else [_json(value) if field == "payload" else str(value)]
    return _line(*command.split(), event["subject"], *said, *trial, *(["--reason", reason] if reason else []))


def _json(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False)


def _line(*words: str) -> str:
    return " ".join(map(shlex.quote, words))
