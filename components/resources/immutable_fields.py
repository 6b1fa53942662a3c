"""The fields that webhooks and controllers treat as immutable, by kind.

A change to such a field is ignored, replaces the object, or is rejected. A preview shows the result with
every engine. Built-in Kubernetes kinds are not listed, because their provider knows the fields and replaces
the object.
"""

from collections.abc import Iterator, Mapping, Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Any, Final

from components.manifests.metadata import Manifest

if TYPE_CHECKING:
    import pulumi

_EVENTING: Final = "knative/eventing, pkg/apis/eventing/v1"
_BROKER: Final = "knative-extensions/eventing-rabbitmq, pkg/apis/eventing/v1alpha1"
_SOURCE: Final = "knative-extensions/eventing-rabbitmq, pkg/apis/sources/v1alpha1"
_TOPOLOGY: Final = "rabbitmq/messaging-topology-operator, internal/webhook/v1beta1"
_CLUSTER: Final = "rabbitmq/cluster-operator, internal/resource"

_REFERENCE: Final = "spec.rabbitmqClusterReference"
_EVENT_LOSS_WARNING: Final = "events published during the replacement would be lost"


@dataclass(frozen=True, kw_only=True)
class Immutable:
    """Immutable fields of a kind, and the effect of a replacement."""

    fields: tuple[str, ...]
    """Paths of the immutable fields."""
    source: str
    """Repository and file that enforce it."""
    loss: str = ""
    """Data loss caused by a replacement. If set, the change is rejected; otherwise the object is replaced."""
    ignored: tuple[str, ...] = ()
    """Immutable fields whose later changes are ignored."""


IMMUTABLE: Final[Mapping[str, Immutable]] = {
    "eventing.knative.dev/v1:Broker": Immutable(
        fields=("spec",),
        source=f"{_BROKER}/broker_validation.go",
        loss="a replacement would have new queues and lose all queued events",
        # `deadLetterSink` is not ignored: users set it, so a change must be rejected with a message.
        ignored=tuple(
            f"spec.delivery.{key}" for key in ("backoffDelay", "backoffPolicy", "retry", "timeout")
        ),
    ),
    "eventing.knative.dev/v1alpha1:RabbitmqBrokerConfig": Immutable(
        fields=("spec",),
        source=f"{_BROKER}/rabbitmq_validation.go",
        loss="it refers to the RabbitMQ cluster that stores the Broker's queues and queued events",
    ),
    # No data is lost: the filter of a Trigger follows from its name.
    "eventing.knative.dev/v1:Trigger": Immutable(
        fields=("spec.filter", "spec.broker"),
        source=f"{_BROKER}/trigger_validation.go; {_EVENTING}/trigger_validation.go",
    ),
    # The queue is a separate object and keeps its events.
    "sources.knative.dev/v1alpha1:RabbitmqSource": Immutable(
        fields=("spec",), source=f"{_SOURCE}/rabbitmq_validation.go"
    ),
    "rabbitmq.com/v1beta1:Exchange": Immutable(
        fields=(
            "spec.name",
            "spec.vhost",
            _REFERENCE,
            "spec.type",
            "spec.autoDelete",
            "spec.durable",
        ),
        source=f"{_TOPOLOGY}/exchange_webhook.go",
        loss=_EVENT_LOSS_WARNING,
    ),
    "rabbitmq.com/v1beta1:Queue": Immutable(
        fields=(
            "spec.name",
            "spec.vhost",
            _REFERENCE,
            "spec.type",
            "spec.autoDelete",
            "spec.durable",
            "spec.arguments",
        ),
        source=f"{_TOPOLOGY}/queue_webhook.go",
        loss="replacing it would delete its queued events",
    ),
    "rabbitmq.com/v1beta1:Binding": Immutable(
        fields=("spec",), source=f"{_TOPOLOGY}/binding_webhook.go", loss=_EVENT_LOSS_WARNING
    ),
    "rabbitmq.com/v1beta1:Policy": Immutable(
        fields=("spec.name", "spec.vhost", _REFERENCE), source=f"{_TOPOLOGY}/policy_webhook.go"
    ),
    "rabbitmq.com/v1beta1:User": Immutable(fields=(_REFERENCE,), source=f"{_TOPOLOGY}/user_webhook.go"),
    "rabbitmq.com/v1beta1:Permission": Immutable(
        fields=("spec.user", "spec.userReference", "spec.vhost", _REFERENCE),
        source=f"{_TOPOLOGY}/permission_webhook.go",
    ),
    # No webhook enforces it: the operator accepts the change, but the StatefulSet's claims keep their class.
    "rabbitmq.com/v1beta1:RabbitmqCluster": Immutable(
        fields=("spec.persistence.storageClassName",),
        source=f"{_CLUSTER}/statefulset.go",
        loss="a replacement would have new volumes and lose all queued events",
    ),
}
"""Immutable fields, keyed by apiVersion and kind."""

_GUIDE: Final = "docs/operations/maintenance.md#immutable-fields"


def kind_of(manifest: Manifest) -> str:
    """Return the key of an object's kind in the table of immutable fields."""
    return f"{manifest['apiVersion']}:{manifest['kind']}"


def immutability(name: str, manifest: Manifest) -> "pulumi.ResourceOptions | None":
    """Return the resource options for a kind's immutable fields, or None if it has none."""
    import pulumi  # the control plane reads the table without running a Pulumi program

    immutable = IMMUTABLE.get(kind_of(manifest))
    if immutable is None:
        return None
    if not immutable.loss:
        # Object names are fixed, so the old object must be deleted first.
        return pulumi.ResourceOptions(replace_on_changes=[*immutable.fields], delete_before_replace=True)

    def reject_change(args: pulumi.ResourceHookArgs) -> None:
        changed = [*changes(args.old_inputs, args.new_inputs, immutable)]
        if changed:
            raise ValueError(_rejection_message(manifest["kind"], args.id, changed, immutable))

    hook = pulumi.ResourceHook(
        f"{name} cannot change", reject_change, pulumi.ResourceHookOptions(on_dry_run=True)
    )
    return pulumi.ResourceOptions(
        ignore_changes=[*immutable.ignored], hooks=pulumi.ResourceHookBinding(before_update=[hook])
    )


def changes(old: Any, new: Any, known: Immutable) -> Iterator[str]:
    """Yield the immutable fields that differ between two versions of an object."""
    for path in _differences(old, new):
        if path not in known.ignored and any(_overlaps(path, field) for field in known.fields):
            yield path


def _overlaps(path: str, field: str) -> bool:
    """Return whether one path contains the other."""
    return f"{path}.".startswith(f"{field}.") or f"{field}.".startswith(f"{path}.")


def _differences(old: Any, new: Any, path: str = "") -> Iterator[str]:
    """Yield the paths at which two values differ. Values that a preview does not know yet count as equal."""
    from pulumi.output import Unknown

    if isinstance(new, Unknown):
        return
    if isinstance(old, Mapping) and isinstance(new, Mapping):
        for key in sorted(old.keys() | new.keys()):
            child_path = f"{path}.{key}" if path else key
            yield from _differences(old.get(key), new.get(key), child_path)
    elif _is_list(old) and _is_list(new) and len(old) == len(new):
        if any(any(_differences(*pair, path)) for pair in zip(old, new, strict=True)):
            yield path
    elif old != new:
        yield path


def _is_list(value: Any) -> bool:
    return isinstance(value, Sequence) and not isinstance(value, str)


def _rejection_message(kind: str, id: str, changed: list[str], immutable: Immutable) -> str:
    return (
        f"{', '.join(changed)} of {kind} {id} cannot change in place ({immutable.source}), and "
        f"{immutable.loss}; "
        f"revert the change, or see {_GUIDE}"
    )
