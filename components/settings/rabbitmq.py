"""Settings of the environment's RabbitMQ cluster."""

from dataclasses import dataclass, replace
from typing import ClassVar

from components.manifests.rabbitmq_cluster import SIZES, Size
from components.settings import values
from components.settings.fields import Group, setting
from kn_common import quantities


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
    volume_gib: int | None = setting(values.count, None)
    """Size of each RabbitMQ node's volume in GiB, at least the default.

    It can grow if the StorageClass allows volume expansion, but it cannot shrink.

    Default: dev: `10`; stg and prd: `20`.
    """
    operator_namespace: str = setting(values.label, "rabbitmq-system")
    """Namespace of the RabbitMQ operators."""

    def select_size(self, environment: str) -> Size:
        """Return the nodes, resources and volumes of the cluster."""
        size = SIZES[environment]
        return replace(size, storage=f"{self.volume_gib}Gi") if self.volume_gib else size

    def problems(self, environment: str) -> list[str]:
        """Reject a volume that is too small for the limits of the queues."""
        minimum = quantities.number(SIZES[environment].storage) / 1024**3 if environment in SIZES else 0
        if self.volume_gib and self.volume_gib < minimum:
            return [
                f"rabbitmqVolumeGib is {self.volume_gib}, which full queues exceed; set at least {minimum:g}"
            ]
        return []
