"""Runs the control plane so that every storage request belongs to the operation that is being measured."""

import os
import sys
import time
from pathlib import Path
from typing import Final
from unittest.mock import patch

from automation import assembly
from automation.app import Automation
from automation.dependencies import Dependencies
from automation.periodic.periodic_tasks import BUILDS, REPLAY_TESTS, ROLLOUTS
from kn_common.system import REAL
from local.control_plane import main

_BUILD_POLL_SECONDS: Final = 20
"""Longer than a build and its rollout, so that `deploy` polls twice: when it begins, and when it is over."""

_assemble: Final = assembly.assemble


def _assemble_for_deployments(deps: Dependencies) -> Automation:
    """Return an automation with only the periodic tasks that a deployment needs."""
    automation = _assemble(deps)
    periodic = automation.periodic_tasks
    periodic.tasks = tuple(task for task in periodic.tasks if task.name in (BUILDS, REPLAY_TESTS, ROLLOUTS))
    return automation


if __name__ == "__main__":
    # The value is the file's size, which changes atomically.
    skipped_seconds = Path(os.environ["SKIPPED_SECONDS_FILE"])
    with (
        patch.object(assembly, "assemble", _assemble_for_deployments),
        patch.object(REAL, "monotonic", lambda: time.monotonic() + skipped_seconds.stat().st_size),
        patch("automation.builds.logs.POLL_SECONDS", _BUILD_POLL_SECONDS),
    ):
        sys.exit(main())
