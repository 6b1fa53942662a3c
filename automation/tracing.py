"""Interface of tracers. Their spans follow an event through queue, decisions and commands.

A W3C `traceparent` (https://www.w3.org/TR/trace-context/) in events and builds connects the spans of a trace.
Spans within a span of the same thread are its children. `service.tracing` implements the interface with
OpenTelemetry.
"""

import contextlib
import datetime
from collections.abc import Mapping
from contextlib import AbstractContextManager
from typing import Final

Attributes = Mapping[str, str | int]
"""Attributes of a span, named by OpenTelemetry's semantic conventions where these have a name."""


class Span:
    """A running piece of work; this one is not recorded."""

    @property
    def traceparent(self) -> str | None:
        """Parent for further spans. None: nothing is traced."""
        return None

    def set_attributes(self, attributes: Attributes) -> None:
        """Add attributes that were unknown at the start."""


NOTHING: Final = contextlib.nullcontext(Span())


class Tracer:
    """A tracer that records nothing. Others are thread-safe, never raise, and never wait for a collector."""

    def span(
        self,
        name: str,
        *,
        parent: str | None = None,
        attributes: Attributes | None = None,
        began_ns: int | None = None,
        serves: bool = False,
        minor: bool = False,
    ) -> AbstractContextManager[Span]:
        """Record a span that lasts as long as the context, with the error that ends it, if any.

        `parent` is a traceparent, by default that of the thread's current span. `began_ns` is in nanoseconds
        since 1970, by default now. Without a parent, only a span with `serves`, for a request, is recorded:
        it begins a trace. Spans with `minor` are left out if there are many of them.
        """
        return NOTHING

    def past(
        self,
        name: str,
        *,
        parent: str | None,
        began: datetime.datetime,
        ended: datetime.datetime,
        attributes: Attributes | None = None,
        failure: str = "",
    ) -> str | None:
        """Record a span that has ended, and return the parent for its inner spans. None: it is not traced.

        `failure` is an error text. Empty: success.
        """
        return None

    def close(self, seconds: float) -> None:
        """Send the recorded spans, for at most this many seconds. Spans not sent by then are lost."""


OFF: Final = Tracer()
"""The tracer without an endpoint."""
