"""Settings for how an environment is installed."""

from dataclasses import dataclass

from components.settings import values
from components.settings.fields import Group, setting


def _read_mirror(value: str) -> str:
    mirror, *others = values.registries(value)
    if others:
        raise ValueError("expected one registry as host[:port][/prefix]")
    return mirror


@dataclass(frozen=True, kw_only=True)
class InstallationSettings(Group):
    """How an environment is installed."""

    image_mirror: str = setting(_read_mirror, "")
    """Registry with copies of the images of the operators, Knative and RabbitMQ, as host[:port][/prefix]."""
    wait_for_ready: bool = setting(values.flag, False)
    """Whether an update waits until Knative, RabbitMQ and the Broker are ready."""
