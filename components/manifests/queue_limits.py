"""Size and retention limits for the policies of RabbitMQ's event and dead-letter queues."""

from collections.abc import Mapping
from typing import Any, Final

DEAD_LETTER_DAYS: Final = 7
_MAX_BYTES: Final = 2_000_000_000
"""Maximum size of each queue of events or dead letters. Forwarding queues have a tenth.

Together they fit on the smallest volume, because a full volume would block all publishers.
"""
_UNLIMITED: Final = 1_000_000
"""Delivery limit for dead letters, high enough that reading and requeuing never drops one.

RabbitMQ 4 drops a message after 20 deliveries by default. RabbitMQ 3 rejects "unlimited" (-1).
"""

EVENTS: Final[Mapping[str, Any]] = {
    "max-length-bytes": _MAX_BYTES,
    "overflow": "reject-publish",
    "delivery-limit": 20,
}
FORWARDING: Final[Mapping[str, Any]] = {
    "message-ttl": 0,
    "max-length-bytes": _MAX_BYTES // 10,
    "overflow": "reject-publish",
}
"""Limits of queues that immediately forward their events to another queue."""
DEAD_LETTERS: Final[Mapping[str, Any]] = {
    "message-ttl": DEAD_LETTER_DAYS * 24 * 3600 * 1000,
    "max-length": 50_000,
    "max-length-bytes": _MAX_BYTES,
    "overflow": "reject-publish",
    "delivery-limit": _UNLIMITED,
}
