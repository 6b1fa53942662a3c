"""The settings that a group can read from other groups in `Group.conflicts`.

PlatformSettings implements these protocols. The groups cannot import it, because it imports them.
"""

from typing import Protocol


class _Delivery(Protocol):
    @property
    def over_amqp(self) -> bool: ...


class _Functions(Protocol):
    @property
    def domain(self) -> str: ...


class _Service(Protocol):
    @property
    def console(self) -> bool: ...


class SharedSettings(Protocol):
    """The part of PlatformSettings that validation across groups reads."""

    @property
    def delivery(self) -> _Delivery:
        """The event delivery settings."""

    @property
    def functions(self) -> _Functions:
        """The function settings."""

    @property
    def service(self) -> _Service:
        """The control plane settings."""
