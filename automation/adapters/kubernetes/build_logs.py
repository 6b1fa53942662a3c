"""Reads and follows the logs of the containers in a build Job's pod."""

import contextlib
from typing import Any, Final

from urllib3 import BaseHTTPResponse
from urllib3.exceptions import HTTPError
from urllib3.exceptions import TimeoutError as ReadTimeout

from automation.adapters.kubernetes.client import (
    READ_TIMEOUT_SECONDS,
    NamespaceClient,
    ignore_missing_log,
    translate_errors,
)
from automation.errors import DependencyUnavailable
from automation.functions.pod_status import scheduling_wait_message
from automation.ports import ByteStream, LiveLog
from components.manifests import kaniko, scan

FOLLOW_TIMEOUT_SECONDS: Final = 300.0
"""Read timeout of a followed log. The log is then reopened, because the connection may be dead."""

_CHUNK_BYTES: Final = 64 * 1024


class KubernetesBuildLogs(NamespaceClient):
    """See LiveLogs."""

    _ERROR_PREFIX = "cannot read the build log"

    def open(self, job_name: str, *, follow: bool) -> LiveLog | None:
        return self._open(job_name, kaniko.EXECUTOR, follow=follow)

    def pending_reason(self, job_name: str) -> str:
        pod = self._find_latest_pod(job_name)
        return scheduling_wait_message(pod) if pod else self.rejection_reason(job_name)

    def open_scanner_log(self, job_name: str) -> ByteStream | None:
        live_log = self._open(job_name, scan.SCANNER, follow=False)
        return live_log.stream if live_log else None

    def _open(self, job_name: str, container: str, *, follow: bool) -> LiveLog | None:
        pod = self._find_latest_pod(job_name)
        state = _container_state(pod, container)
        if state.keys() & {"running", "terminated"}:
            path = f"{self._pods}/{pod['metadata']['name']}/log"
            seconds = FOLLOW_TIMEOUT_SECONDS if follow else READ_TIMEOUT_SECONDS
            with translate_errors(self._ERROR_PREFIX), ignore_missing_log():
                stream = self._client.stream(path, seconds, container=container, follow=str(follow).lower())
                return LiveLog(_ResponseStream(stream), ended="terminated" in state)
        return None

    def _find_latest_pod(self, job_name: str) -> dict[str, Any]:
        """Return the latest pod of a Job, or an empty dict if there is none."""
        return max(self._list_job_pods(job_name), key=_creation_timestamp, default={})


class _ResponseStream:
    """See ByteStream."""

    def __init__(self, response: BaseHTTPResponse) -> None:
        self._response = response
        self._chunks = response.stream(_CHUNK_BYTES)

    def read(self) -> bytes:
        """See ByteStream. An idle log stream ends at the timeout, and the follower reopens it."""
        try:
            return next(self._chunks, b"")
        except ReadTimeout:
            return b""
        except (HTTPError, OSError, ValueError) as error:
            raise DependencyUnavailable(f"the build log stream was interrupted: {error}") from error

    def close(self) -> None:
        """See ByteStream. Closing alone would not wake a reader in another thread."""
        with contextlib.suppress(HTTPError, OSError, ValueError, RuntimeError):
            self._response.shutdown()
        with contextlib.suppress(HTTPError, OSError, ValueError, RuntimeError):
            self._response.close()


def _creation_timestamp(pod: dict[str, Any]) -> str:
    return str(pod["metadata"]["creationTimestamp"])


def _container_state(pod: dict[str, Any], container: str) -> dict[str, Any]:
    """Return the state of a container, or an empty dict if it has none yet."""
    statuses = pod.get("status", {}).get("containerStatuses") or ()
    states = (status.get("state") or {} for status in statuses if status["name"] == container)
    return next(states, {})
