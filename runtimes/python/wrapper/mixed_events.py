"""The legacy handler argument, used if HANDLER_EVENT is unset or `mixed`.

Functions that predate that variable rely on it. The event is a dict that contains the data. Missing keys that
name a CloudEvents attribute (`event["source"]`, `event.get("type")`, `event["data"]`) are looked up in the
envelope. They are also available as attributes (`event.source`). If the data is a list, a string, a number or
bytes, the event has that type. Missing or null data becomes an empty dict.
"""

from collections.abc import Awaitable, Callable, Mapping
from typing import Any

from .context import Context
from .events import CORE_ATTRIBUTES, Envelope
from .handlers import Handler


class MixedHandler(Handler):
    """A handler that receives mixed events."""

    def __call__(self, data: Any, context: Context) -> Any:
        """Call the function. If it returns the event, null and boolean data are restored."""
        event = create_event(context.event, None if data is ... else data)
        value = super().__call__(event, context)
        if value is event:
            return event.returned()
        if type(value) is not dict and isinstance(value, Awaitable):
            return _await_result(value, event)
        return value


async def _await_result(value: Awaitable[Any], event: "AnyEvent") -> Any:
    result = await value
    return event.returned() if result is event else result


class AnyEvent:
    """The envelope attributes that every mixed event has."""

    envelope: Envelope
    """All context attributes, extensions included."""
    data: Any
    """The original data: any JSON value or bytes. None if the event has no data."""
    id: str
    source: str
    type: str
    subject: str | None
    time: str | None

    def describe(self, envelope: Envelope, data: Any) -> None:
        """Copy the envelope's attributes."""
        self.envelope, self.data = envelope, data
        self.id, self.source, self.type, self.subject, self.time = envelope[:5]

    def returned(self) -> Any:
        """Return the event as a handler's result."""
        is_substitute = isinstance(self.data, bool) or (self.data is None and not self)
        return self.data if is_substitute else self

    def get(self, key: str, default: Any = None) -> Any:
        """Return the CloudEvent attribute with this name, or the default."""
        value = self._envelope_value(key) if key in CORE_ATTRIBUTES else None
        return default if value is None else value

    def _envelope_value(self, key: Any) -> Any:
        if key in CORE_ATTRIBUTES:
            return self.data if key == "data" else getattr(self.envelope, key)
        raise KeyError(key)


class Event(AnyEvent, dict[str, Any]):
    """An event whose data is a JSON object or is absent."""

    def __init__(self, envelope: Envelope, data: Any) -> None:
        super().__init__(data or ())
        self.describe(envelope, data)

    def __missing__(self, key: str) -> Any:
        return self._envelope_value(key)

    def get(self, key: str, default: Any = None) -> Any:
        """Look up a key in the data, then in the CloudEvent attributes. Otherwise return the default."""
        return self[key] if key in self else super().get(key, default)


class _Value(AnyEvent):
    """An event whose data is not an object. All string keys refer to the envelope."""

    def __getitem__(self, key: Any) -> Any:
        return self._envelope_value(key) if isinstance(key, str) else super().__getitem__(key)  # type: ignore[misc]


class _List(_Value, list[Any]):
    pass


class _Text(_Value, str):
    pass


class _Bytes(_Value, bytes):
    pass


class _Integer(_Value, int):
    pass


class _Float(_Value, float):
    pass


_KINDS: Mapping[type, Callable[[Any], _Value]] = {
    list: _List,
    str: _Text,
    bytes: _Bytes,
    int: _Integer,
    bool: _Integer,
    float: _Float,
}


def create_event(envelope: Envelope, data: Any) -> AnyEvent:
    """Create the event that is passed to a handler."""
    kind = _KINDS.get(type(data))
    if kind is None:
        return Event(envelope, data)
    event = kind(data)
    event.describe(envelope, data)
    return event
