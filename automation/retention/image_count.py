"""Counts the images in ECR, where builds fail once the repository has reached its quota."""

import contextlib
from dataclasses import replace
from typing import Final

from automation.errors import RegistryAccessDenied
from automation.periodic.periodic_tasks import ShouldStop
from automation.periodic.task_leases import TaskCursor
from automation.ports import ImageRegistry

TASK: Final = "image-count"
COUNT_SECONDS: Final = 3600.0


class ImageCount:
    """The periodic task. The status and the metrics read `count`, and `env doctor` reads the cursor."""

    def __init__(self, registry: ImageRegistry, cursor: TaskCursor) -> None:
        self._registry = registry
        self._cursor = cursor
        self.count = 0

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Return the number of images. Raises DependencyUnavailable."""
        with contextlib.suppress(RegistryAccessDenied):  # An operator's own role need not allow listings.
            self.count = self._registry.count_images()
            self._cursor.advance(replace(self._cursor.position(), last=str(self.count)))
        return self.count
