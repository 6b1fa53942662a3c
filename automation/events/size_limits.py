"""The size limits of events. docs/reference/size-limits.md has the table.

A sender's limits are checked where the event enters. The limits of later hops are derived from them, with
room for encoding and for the attributes that the platform adds, so that no hop rejects an accepted event.

The module imports only the standard library, because `FakeContext` and the emulator use it. The runtime
wrappers repeat the values in their `limits` modules, and a test compares them.
"""

from typing import Final

_KIB: Final = 1024
_MIB: Final = 1024 * _KIB

# The limits of a sender.

MAX_DATA_BYTES: Final = 10 * _MIB
MAX_ATTRIBUTES_BYTES: Final = 64 * _KIB
MAX_ATTRIBUTES: Final = 200
"""Each attribute becomes an HTTP header, and servers limit their number."""
MAX_EVENT_BYTES: Final = MAX_DATA_BYTES + MAX_ATTRIBUTES_BYTES
"""The body of an event or an invocation, in either content mode."""
MAX_API_BYTES: Final = 2 * _MIB + MAX_ATTRIBUTES_BYTES
"""The body of a command or a batch, and of any request to the event API without a token."""
MAX_RESULT_BYTES: Final = 8176 * _KIB
"""A handler's result. Its response is an event, and so is each event in it once it is encoded again."""

# The limits of later hops.

_ADDED_BYTES: Final = 8 * _KIB
_ADDED_ATTRIBUTES: Final = 16
"""Room for the attributes that one step adds: first routing, and then dead-lettering and replaying."""

MAX_START_ATTRIBUTES_BYTES: Final = MAX_ATTRIBUTES_BYTES + _ADDED_BYTES
MAX_START_ATTRIBUTES: Final = MAX_ATTRIBUTES + _ADDED_ATTRIBUTES
"""The attributes of the start event that invokes a function."""
MAX_STORED_ATTRIBUTES_BYTES: Final = MAX_START_ATTRIBUTES_BYTES + _ADDED_BYTES
"""The attributes of any event inside the platform. RabbitMQ needs them to fit in one frame of 128 KiB."""
MAX_HEADER_BYTES: Final = 3 * MAX_STORED_ATTRIBUTES_BYTES + 16 * _KIB
MAX_HEADERS: Final = 256
"""The HTTP headers of a delivery. Percent-encoding can triple an attribute."""
MAX_DELIVERY_BYTES: Final = MAX_EVENT_BYTES + 2 * _ADDED_BYTES
"""The body of a delivery to a function."""
MAX_EMBEDDED_DATA_BYTES: Final = (MAX_DATA_BYTES - 2 * MAX_HEADER_BYTES) * 3 // 4
"""Data that a structured start event can hold in base64. Images of earlier releases accept MAX_DATA_BYTES."""
MAX_MESSAGE_BYTES: Final = 16 * _MIB
"""RabbitMQ's default `max_message_size`, and so the body of anything that the platform's servers pass on.

The largest such body is a response with a rejected delivery in base64.
"""
