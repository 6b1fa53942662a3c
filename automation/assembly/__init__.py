"""Constructs the control plane. No other package knows all of its parts.

`connections` creates the adapters, `wiring` the components, and `tasks` the periodic tasks.
"""

from automation.app import Automation
from automation.assembly.connections import connect
from automation.assembly.tasks import create_periodic_tasks
from automation.assembly.wiring import create_automation
from automation.dependencies import Dependencies
from automation.ports import NULL_TRACER, Tracer
from automation.runs.pods import PodIdentity
from automation.settings import AutomationSettings

__all__ = ["assemble", "connect", "create"]


def create(
    settings: AutomationSettings, tracer: Tracer = NULL_TRACER, pod_identity: type[PodIdentity] = PodIdentity
) -> Automation:
    """Return the automation for these settings, with its periodic tasks.

    Raises ValueError for an unknown engine.
    """
    return assemble(connect(settings, tracer, pod_identity))


def assemble(deps: Dependencies) -> Automation:
    """Return an automation with its periodic tasks. It closes `deps.resources` when it is closed."""
    automation = create_automation(deps)
    automation.subscriptions.start()
    automation.periodic_tasks.tasks = tuple(create_periodic_tasks(automation, deps))
    return automation
