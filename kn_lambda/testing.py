"""Helps to unit-test a handler without a platform."""

import json
import logging
import uuid
from collections.abc import Mapping
from typing import Any, Self

from kn_lambda import handler_api
from kn_lambda.handler_api import Context, EmitError, Event
from kn_lambda.platform_code import import_privately

__all__ = ["FakeContext"]

_publishing = import_privately("runtimes.python.wrapper.publishing")
_event_rules = import_privately("automation.events.event_rules")


class FakeContext(Context):
    """A handler's context that collects the emitted events instead of publishing them.

    The arguments describe the invoking event. In a `with` block, it also collects the events of
    `kn_lambda.emit`.
    """

    def __init__(
        self,
        *,
        type: str = "test.event",
        id: str = "event-1",
        source: str = "test",
        subject: str | None = None,
        extensions: Mapping[str, str] | None = None,
        metadata: Mapping[str, Any] | None = None,
        remaining_seconds: float = 60.0,
    ) -> None:
        self.event = Event(id=id, source=source, type=type, subject=subject, extensions=extensions or {})
        self.function_name = self.parser_id = self.third_party_id = "test"
        self.invocation_id, self.correlation_id = str(uuid.uuid4()), id
        self.metadata, self.cold_start = metadata or {}, False
        self.logger = logging.getLogger("function")
        self.emitted: list[dict[str, Any]] = []
        """Each event's `type`, `data` and other attributes, as the handler passed them."""
        self._remaining_seconds = remaining_seconds

    def remaining_seconds(self) -> float:
        """See Context."""
        return self._remaining_seconds

    def emit(self, event_type: str, data: Any = ..., /, **attributes: Any) -> str:
        """Add an event to `emitted`, and return its ID. Raises EmitError if the event is invalid."""
        try:
            event_id, body = _publishing.encode_event(event_type, data, attributes, {})
            _event_rules.check_published(json.loads(body))
        except _publishing.EmitError as error:
            raise EmitError(str(error)) from None
        except _event_rules.RuleViolation as error:
            raise EmitError(f"cannot publish {event_type}: {error}") from None
        self.emitted.append({"type": event_type, "data": None if data is ... else data, **attributes})
        return str(event_id)

    def __enter__(self) -> Self:
        handler_api.publishers.append(self.emit)
        return self

    def __exit__(self, *_: object) -> None:
        handler_api.publishers.remove(self.emit)
