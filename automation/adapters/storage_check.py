"""Finds out whether the control plane's storage can write conditionally."""

import logging
from typing import Final

from botocore.exceptions import BotoCoreError, ClientError

from automation.adapters.s3 import S3Objects
from automation.adapters.s3_errors import error_text
from automation.settings import AutomationSettings
from kn_common.state_storage.backend import open_backend
from kn_common.state_storage.s3 import S3Backend
from kn_common.state_storage.s3_conditions import ConditionsUnsupported
from kn_common.system import REAL, System, Thread

_REMEDY: Final = (
    "The control plane cannot run on it, because replicas would overwrite each other's changes. Upgrade the "
    "storage, or move the buckets as docs/operations/storage.md describes"
)
_LOG: Final = logging.getLogger(__name__)


class StorageCheck:
    """Repeats the test until it has a result. Thread-safe."""

    def __init__(self, settings: AutomationSettings, objects: S3Objects, system: System = REAL) -> None:
        self._system = system
        self._writers = [objects.writer]
        if settings.long_term_storage == (settings.context_bucket, ""):  # The stacks are somewhere else.
            backend = open_backend(settings.backend_url, system)
            self._writers += [backend.writer] if isinstance(backend, S3Backend) else []
        # The platform's own storage is known to be atomic, and that test takes a hundred requests.
        self._is_own = settings.has_created_buckets
        self._lock = system.lock()
        self._thread: Thread | None = None
        self._problem: str | None = None

    def find_problem(self, seconds: float) -> str | None:
        """Return why the storage is unsuitable, or None if the test takes longer than `seconds`.

        The result is empty if the storage is suitable, and also while it is unavailable or full.
        """
        with self._lock:
            if self._problem is None and not (self._thread and self._thread.is_alive()):
                self._thread = self._system.spawn(self._test, "storage-check")
            thread = self._thread
        assert thread
        thread.join(seconds)
        return None if thread.is_alive() else self._problem or ""

    def _test(self) -> None:
        try:
            for writer in self._writers:
                writer.verify(concurrently=not (self._is_own and writer is self._writers[0]))
            self._problem = ""
        except ConditionsUnsupported as error:
            self._problem = f"{error}. {_REMEDY}"
            _LOG.error("unsuitable storage", extra={"kl_error": self._problem})
        except (ClientError, BotoCoreError, OSError) as error:
            _LOG.warning("failed to test the storage; will retry", extra={"kl_error": error_text(error)})
