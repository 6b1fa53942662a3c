"""Checks whether a Trigger delivers events. The Broker drops events that arrive before it does."""

import datetime
from collections.abc import Mapping
from typing import Any, Final, NamedTuple

from automation.functions.pod_status import condition

CUT_OFF_AFTER: Final = datetime.timedelta(minutes=10)
"""How long a Trigger may take to become ready. The RabbitMQ operators back off for minutes."""


class DeliveryProblem(NamedTuple):
    """Why a Trigger delivers nothing."""

    why: str
    is_cut_off: bool
    """Whether it has failed for so long that waiting will not help."""


def trigger_problem(
    name: str, trigger: Mapping[str, Any] | None, now: datetime.datetime
) -> DeliveryProblem | None:
    """Return why a Trigger does not deliver events, or None if it does."""
    if trigger is None:
        return DeliveryProblem(f"the Trigger {name} does not exist", is_cut_off=False)
    ready = condition(trigger, "Ready")
    if ready.get("status") == "True":
        return None
    since = datetime.datetime.fromisoformat(
        ready.get("lastTransitionTime") or trigger["metadata"]["creationTimestamp"]
    )
    reason = ready.get("message") or ready.get("status") or "no controller has reconciled it"
    is_cut_off = since + CUT_OFF_AFTER < now
    remedy = "; run kn-lambda env doctor to find the cause" if is_cut_off else ""
    return DeliveryProblem(f"the Trigger {name} is not ready: {reason}{remedy}", is_cut_off)
