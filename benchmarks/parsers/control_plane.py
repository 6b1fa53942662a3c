"""Runs a replica of the control plane either with the background work of a cluster, or without it."""

import os
import sys
from typing import Final
from unittest.mock import patch

from automation import assembly
from automation.app import Automation
from automation.dependencies import Dependencies
from automation.logs.log_collector import LOG_SECONDS
from automation.quotas import tenant_records
from automation.runs import failure_recorder, history_buffer
from components import naming
from local.control_plane import main

_assemble: Final = assembly.assemble
_EVENTS_QUEUE: Final = naming.events_queue("dev")
"""RabbitMQ has the topology of that environment, in which a purge must find the backlogs."""


def _assemble_for_role(deps: Dependencies) -> Automation:
    deps.calls = None  # Only the local platform scrapes its pods. A cluster has Prometheus.
    automation = _assemble(deps)
    if not os.environ["RUNS_BACKGROUND_TASKS"]:
        periodic = automation.periodic_tasks
        periodic.tasks = tuple(task for task in periodic.tasks if task.name == tenant_records.TASK)
    return automation


if __name__ == "__main__":
    with (
        patch.object(assembly, "assemble", _assemble_for_role),
        patch("automation.assembly.tasks.LOCAL_LOG_SECONDS", LOG_SECONDS),
        patch.object(failure_recorder, "LOCAL_INTERVAL_SECONDS", failure_recorder.INTERVAL_SECONDS),
        patch.object(history_buffer, "STORE_BURST", 1),  # as after the first minutes of a stream
        patch.object(naming, "events_queue", lambda _: _EVENTS_QUEUE),
    ):
        sys.exit(main())
