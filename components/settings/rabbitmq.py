"""Settings of the environment's RabbitMQ cluster."""

from dataclasses import dataclass
from typing import ClassVar

from components.settings import values
from components.settings.fields import Group, setting


@dataclass(frozen=True, kw_only=True)
class RabbitmqSettings(Group):
    """The RabbitmqCluster."""

    PREFIX: ClassVar[str] = "rabbitmq"

    cluster: str = setting(values.label, derived=lambda environment, _: f"rabbitmq-cluster-{environment}")
    """Name of the Broker's RabbitmqCluster. It cannot be changed after the environment is created."""
    namespace: str = setting(values.label, derived=lambda environment, _: f"rabbitmq-{environment}")
    """Namespace of the RabbitmqCluster. It cannot be changed after the environment is created."""
    managed: bool = setting(values.flag, derived=lambda environment, _: environment != "local")
    """Whether the stack creates the RabbitmqCluster and its namespace.

    The cluster has one node in `dev`, and three in `stg` and `prd`.
    """
    image: str = setting(values.image, "")
    """Image of RabbitMQ, with the management plugin. `imageMirror` applies to it.

    `env new` and `env up` set it for a new stack. RabbitMQ cannot be downgraded or skip a minor version, so
    an upgrade of the platform never changes it. See
    [Upgrade RabbitMQ](../operations/operators.md#upgrade-rabbitmq).

    Default: the image that the operator chose when it created the cluster.
    """
    storage_class: str = setting(values.label, "")
    """StorageClass of RabbitMQ's volumes.

    It cannot be changed after the environment is created.

    Default: the cluster's default StorageClass.
    """
    operator_namespace: str = setting(values.label, "rabbitmq-system")
    """Namespace of the RabbitMQ operators."""
