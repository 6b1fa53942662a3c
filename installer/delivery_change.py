"""Rejects a change of the delivery mode that would lose events."""

from collections.abc import Iterable, Mapping
from typing import Any, Final

from components.delivery_modes import AMQP
from components.manifests.consumer import NAME as CONSUMER
from components.settings import values
from engine.cli.exit_codes import CliError

_GUIDE: Final = "docs/operations/event-delivery.md"


def check_delivery_change(resources: Iterable[Mapping[str, Any]], mode: str, switch: str) -> None:
    """Compare a stack's resources with its `eventingDelivery` and `eventingSwitch`. Raises CliError."""
    manifests = [resource.get("inputs") or {} for resource in resources]
    has_broker = any(manifest.get("kind") == "Broker" for manifest in manifests)
    has_consumer = any(
        manifest.get("kind") == "Deployment" and manifest["metadata"]["name"] == CONSUMER
        for manifest in manifests
    )
    wants_amqp = mode.lower() == AMQP
    if wants_amqp and has_broker and not has_consumer and not _is_true(switch):
        problem = "the update would delete the Broker with the events in its queues"
        remedy = "add --config eventingSwitch=true"
    elif not wants_amqp and has_consumer and not has_broker:
        problem = "events would reach the Broker before the functions have Triggers"
        remedy = "first update with --config eventingDelivery=amqp --config eventingSwitch=true"
    else:
        return
    raise CliError(
        f"eventingDelivery has changed, and {problem}; the cluster was not changed; {remedy}; see {_GUIDE}"
    )


def _is_true(text: str) -> bool:
    try:
        return values.flag(text)
    except ValueError:
        return False
