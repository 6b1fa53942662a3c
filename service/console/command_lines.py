"""Converts events to kn-lambda commands, so that users can script a change made in the console."""

import json
import shlex
from collections.abc import Mapping
from typing import Any, Final

from automation.functions.texts import short_event_type

_COMMANDS: Final[Mapping[str, tuple[str, str]]] = {
    "command.function.rollback": ("rollback", "revision"),
    "command.function.promote": ("promote", "percent"),
    "command.service.delete": ("delete", ""),
    "command.build.cancel": ("build cancel", "build_id"),
    "command.build.retry": ("build retry", "build_id"),
    "invoke.sync": ("invoke", "payload"),
    "invoke.async": ("invoke --async", "payload"),
}
"""Maps each event type to its command, and to the data field that becomes a positional argument."""


def format_command(event: Mapping[str, Any]) -> str:
    """Return the command that sends this event, without `kn-lambda` itself."""
    data = dict(event.get("data") or {})
    if data.get("restart") is True and data.keys() <= {"restart", "metadata"} and event.get("subject"):
        return _shell_join("restart", event["subject"])
    command, field = _COMMANDS.get(short_event_type(event["type"]), ("", ""))
    reason = data.pop("reason", None) if command.startswith(("rollback", "promote", "delete")) else None
    value = data.pop(field, None)
    if command == "promote":  # The command takes no revision.
        data.pop("revision", None)
    replay_test = (
        ["--replay-test", str(data.pop("trial"))] if command == "promote" and "trial" in data else []
    )
    if not command or data or not event.get("subject"):
        subject = ["--subject", event["subject"]] if event.get("subject") else []
        return _shell_join("send", event["type"], *subject, _to_json(event.get("data") or {}))
    if field == "build_id":
        return _shell_join(*command.split(), value or event["subject"])
    positional = [] if value is None else [_to_json(value) if field == "payload" else str(value)]
    return _shell_join(
        *command.split(),
        event["subject"],
        *positional,
        *replay_test,
        *(["--reason", reason] if reason else []),
    )


def _to_json(value: Any) -> str:
    return json.dumps(value, ensure_ascii=False)


def _shell_join(*words: str) -> str:
    return " ".join(map(shlex.quote, words))
