"""The settings that a group can read from other groups in `Group.conflicts`.

PlatformSettings implements these protocols. The groups cannot import it, because it imports them.
"""

from typing import Protocol


class _Delivery(Protocol):
    @property
    def over_amqp(self) -> bool: ...

    @property
    def has_broker(self) -> bool: ...


class _Functions(Protocol):
    @property
    def domain(self) -> str: ...


class _Installation(Protocol):
    @property
    def image_mirror(self) -> str: ...


class _Knative(Protocol):
    @property
    def managed(self) -> bool: ...

    @property
    def issuer(self) -> str: ...

    @property
    def eventing_namespace(self) -> str: ...


class _Rabbitmq(Protocol):
    @property
    def managed(self) -> bool: ...

    @property
    def operator_namespace(self) -> str: ...


class _Tls(Protocol):
    @property
    def enabled(self) -> bool: ...

    @property
    def authority_namespace(self) -> str: ...


class _Service(Protocol):
    @property
    def console(self) -> bool: ...

    @property
    def host(self) -> str: ...


class SharedSettings(Protocol):
    """The part of PlatformSettings that validation across groups reads."""

    @property
    def environment(self) -> str:
        """The kind of environment."""

    @property
    def installation(self) -> _Installation:
        """The installation settings."""

    @property
    def knative(self) -> _Knative:
        """The Knative settings."""

    @property
    def rabbitmq(self) -> _Rabbitmq:
        """The RabbitMQ settings."""

    @property
    def tls(self) -> _Tls:
        """The certificate settings."""

    @property
    def delivery(self) -> _Delivery:
        """The event delivery settings."""

    @property
    def functions(self) -> _Functions:
        """The function settings."""

    @property
    def service(self) -> _Service:
        """The control plane settings."""
