"""Starts the scan of a built image, waits for it and reads its result.

The scanner is another container of the pod, see components/manifests/scan.py. A failed scan never fails
the build: it is reported as such, and the environment's policy applies.
"""

import contextlib
import logging
import time
from typing import Any

from kn_common.monitor_variables import ScanSettings
from monitor import trivy
from monitor.build_log import clean
from monitor.kubernetes import ApiUnavailable, PodGone, PodReader
from monitor.stop import Stop

MAX_MESSAGE_CHARACTERS = 500
POLL_SECONDS = 0.5
CONTAINER_CHECK_SECONDS = 5.0
"""Interval in seconds for checking whether the scanner's container has exited."""
START_SECONDS = 60.0
"""Additional seconds for the scanner to pull its image and run twice."""

_log = logging.getLogger("monitor.scan")


class Scanner:
    """Client of the scanner's container."""

    def __init__(self, settings: ScanSettings, reader: PodReader, stop: Stop) -> None:
        self._settings = settings
        self._folder = settings.folder
        self._reader = reader
        self._stop = stop

    def scan(self, image: str) -> dict[str, Any]:
        """Scan an image, and return the scan's fields of `build.complete`."""
        try:
            self._write("image", image)
            _log.info("the image is being scanned", extra={"image": image})
            problem = self._wait() or self._error_message()
            return (
                failure_result(problem)
                if problem
                else trivy.summary(trivy.read(self._folder / "report.json"))
            )
        except OSError as error:
            return failure_result(f"the scanner's folder cannot be used: {error}")
        except trivy.UnreadableReport as error:
            return failure_result(str(error))

    def cancel(self) -> None:
        """Stop the scanner if it is still waiting for an image."""
        with contextlib.suppress(OSError):
            self._write("end", "")

    def _wait(self) -> str:
        """Wait for the scanner. Return the reason if there will be no result."""
        limit = self._settings.timeout.total_seconds() + START_SECONDS
        now = time.monotonic()
        deadline, next_check = now + limit, now + CONTAINER_CHECK_SECONDS
        while not (self._folder / "status").exists():
            now = time.monotonic()
            if now >= deadline:
                return f"no result within {limit:g} s"
            if now >= next_check:
                if exit_message := self._premature_exit():
                    return exit_message
                next_check = now + CONTAINER_CHECK_SECONDS
            if self._stop.wait(POLL_SECONDS):
                return "the build's deadline passed before the scan finished"
        return ""

    def _premature_exit(self) -> str:
        """Describe the scanner container's exit if it exited without a result."""
        try:
            statuses = self._reader.pod().get("status", {}).get("containerStatuses") or ()
        except (ApiUnavailable, PodGone) as error:
            _log.warning(
                "the pod cannot be read", extra={"error": str(error), "pause_s": CONTAINER_CHECK_SECONDS}
            )
            return ""
        for status in statuses:
            terminated = (status.get("state") or {}).get("terminated")
            if status.get("name") == self._settings.container and terminated and not self._is_done():
                return (
                    f"the scanner exited with code {terminated.get('exitCode')} "
                    f"({terminated.get('reason', 'no reason')})"
                )
        return ""

    def _is_done(self) -> bool:
        return (self._folder / "status").exists()

    def _error_message(self) -> str:
        code = (self._folder / "status").read_text().strip()
        if code == "0":
            return ""
        with contextlib.suppress(OSError):
            with (self._folder / "error").open("rb") as file:
                file.seek(max(0, file.seek(0, 2) - 4096))
                last_line = clean(file.read().decode("utf-8", "replace")).strip().rpartition("\n")[2]
            return f"the scanner exited with code {code}: {last_line}"
        return f"the scanner exited with code {code}"

    def _write(self, name: str, text: str) -> None:
        """Write a file atomically."""
        temporary = self._folder / f".{name}"
        temporary.write_text(text)
        temporary.rename(self._folder / name)


def failure_result(message: str) -> dict[str, Any]:
    """Return the scan's fields for an image that could not be scanned."""
    text = " ".join(message.split())[:MAX_MESSAGE_CHARACTERS]
    _log.warning("the scan failed", extra={"error": text})
    return {"scanner": "trivy", "status": "failed", "message": text}


def by_digest(image: str, digest: str | None) -> str:
    """Return the image's reference by digest, so that a later push to the tag is not scanned instead."""
    if not digest:
        return image
    name = image.partition("@")[0]
    repository, colon, tag = name.rpartition(":")
    return f"{repository if colon and '/' not in tag else name}@{digest}"
