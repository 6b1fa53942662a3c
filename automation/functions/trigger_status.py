"""Checks whether a Trigger delivers events. The Broker drops events that arrive before it does."""

import datetime
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from automation.functions.pod_status import condition

CUT_OFF_AFTER: Final = datetime.timedelta(minutes=10)
"""How long a Trigger may take to become ready. The RabbitMQ operators back off for minutes."""
_BROKEN_PATH_REASONS: Final = ("BrokerDoesNotExist", "DeploymentFailure")
"""eventing-rabbitmq's reasons for a Trigger without an exchange or without a dispatcher."""


class DeliveryProblem(NamedTuple):
    """Why a Trigger delivers nothing."""

    why: str
    is_cut_off: bool
    """Whether it has failed for so long that waiting will not help."""
    has_queue: bool = True
    """Whether events may wait for it. Otherwise the Broker drops them."""
    is_missing: bool = False


def trigger_problem(
    name: str, trigger: Mapping[str, Any] | None, now: datetime.datetime
) -> DeliveryProblem | None:
    """Return why a Trigger does not deliver events, or None if it does."""
    if trigger is None:
        return DeliveryProblem(
            f"the Trigger {name} does not exist", is_cut_off=False, has_queue=False, is_missing=True
        )
    ready = condition(trigger, "Ready")
    if ready.get("status") == "True":
        return None
    # `Ready` is the result of the last reconciliation, which fails while an operator is down. The controller
    # sets these two fields once the queue is bound, and keeps them during such failures.
    is_bound = condition(trigger, "SubscriptionReady").get("status") == "True"
    if (
        is_bound
        and trigger["status"].get("subscriberUri")
        and ready.get("reason") not in _BROKEN_PATH_REASONS
    ):
        return None
    since = datetime.datetime.fromisoformat(
        ready.get("lastTransitionTime") or trigger["metadata"]["creationTimestamp"]
    )
    reason = ready.get("message") or ready.get("status") or "no controller has reconciled it"
    has_queue = is_bound and ready.get("reason") != "BrokerDoesNotExist"
    is_cut_off = since + CUT_OFF_AFTER < now
    remedy = " (CLI: `kn-lambda env doctor` finds the cause)" if is_cut_off else ""
    return DeliveryProblem(f"the Trigger {name} is not ready: {reason}{remedy}", is_cut_off, has_queue)
