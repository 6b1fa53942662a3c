"""The ports of a local platform."""

from dataclasses import dataclass


@dataclass(frozen=True, kw_only=True)
class Ports:
    """TCP ports on loopback. A port that is 0 or in use is replaced by a free one."""

    api: int = 0
    storage: int = 0
    eventing: int = 0
    gateway: int = 0
    service: int = 0
    dead_letter_api: int = 0


FIXED_PORTS = Ports(
    api=16443, storage=19000, eventing=18081, gateway=18082, service=18080, dead_letter_api=18083
)
"""Default ports of `run`. They are fixed, so that commands still work after a restart."""
