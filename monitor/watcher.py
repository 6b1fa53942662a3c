"""Polls the pod until its build finishes.

The Role allows `get` but not `watch`. The poll interval starts at 100 ms, for short builds, and grows to at
most half a second. An image push triggers an immediate poll.
"""

import datetime
import itertools
import logging
import time
from collections.abc import Callable, Iterator
from dataclasses import dataclass

from kn_common.monitor_variables import Rules
from monitor.kaniko import MAX_LOG_BYTES, cache_hits
from monitor.kubernetes import ApiUnavailable, PodGone, PodReader
from monitor.pod_status import (
    Cancelled,
    Pod,
    Verdict,
    Waiting,
    created_at,
    evaluate,
    result_for_missing_pod,
    track_waiting,
)
from monitor.stop import Stop

FIRST_PAUSE_SECONDS = 0.1
MAX_PAUSE_SECONDS = 0.4
MAX_ERROR_PAUSE_SECONDS = 5.0
PUSHED_PAUSE_SECONDS = 0.05
LOG_ATTEMPTS = 4
STOP_GRACE_SECONDS = 2.0
"""How long polling continues after a stop request, to find out why the stop was requested."""

_log = logging.getLogger("monitor.watcher")


@dataclass(frozen=True)
class WatchResult:
    """The outcome of a watch. `result` is None if the process was stopped during the build."""

    result: Verdict | Cancelled | None
    pod_uid: str = ""
    log: str = ""
    cache_hits: int | None = None
    """Number of commands with a cached layer. None if the build failed or its log is unavailable."""


class Watcher:
    """Watches one pod. `pushed` returns the digest of the pushed image, or None before the push."""

    def __init__(
        self, reader: PodReader, rules: Rules, stop: Stop, pushed: Callable[[], str | None] = lambda: None
    ) -> None:
        self._reader = reader
        self._rules = rules
        self._stop = stop
        self._find_pushed = pushed
        self._pushed: str | None = None
        self._created: datetime.datetime | None = None
        self._uid = ""
        self._wait: Waiting | None = None
        self._stop_deadline: float | None = None

    def watch(self) -> WatchResult:
        """Wait until the build finishes or is cancelled, or until this process must stop."""
        pauses, error_pauses = _pauses(MAX_PAUSE_SECONDS, 1.1), _pauses(MAX_ERROR_PAUSE_SECONDS, 2.0)
        while not self._should_stop():
            try:
                outcome = self._poll()
                pause, error_pauses = next(pauses), _pauses(MAX_ERROR_PAUSE_SECONDS, 2.0)
            except ApiUnavailable as error:
                outcome, pause = None, next(error_pauses)
                _log.warning(
                    "the pod cannot be read", extra={"error": str(error), "pause_s": round(pause, 2)}
                )
            if outcome is not None:
                return outcome
            self._pause(pause)
        timeout_result = result_for_missing_pod(self._created, _now(), self._rules)
        return WatchResult(timeout_result if isinstance(timeout_result, Verdict) else None, self._uid)

    def _poll(self) -> WatchResult | None:
        try:
            pod = self._reader.pod()
        except PodGone:
            return WatchResult(result_for_missing_pod(self._created, _now(), self._rules), self._uid)
        now = _now()
        self._created, self._uid = created_at(pod), pod.get("metadata", {}).get("uid", "")
        self._wait = track_waiting(pod, now, self._rules, self._wait)
        result = self._evaluate(pod, now, "")
        if not isinstance(result, Verdict):
            return WatchResult(result, self._uid) if result else None
        if result.diagnosis is None:
            return WatchResult(result, self._uid, cache_hits=self._read_cache_hits())
        log = self._read_log()
        return WatchResult(self._evaluate(pod, now, log), self._uid, log)

    def _evaluate(self, pod: Pod, now: datetime.datetime, log: str) -> Verdict | Cancelled | None:
        return evaluate(
            pod,
            now,
            self._rules,
            wait=self._wait,
            log=log,
            pushed=self._pushed,
            stopping=self._stop.requested,
        )

    def _read_log(self) -> str:
        """Return the tail of the build's log. Return "" if it is unavailable, so the event is still sent."""
        for pause in itertools.islice(_pauses(MAX_ERROR_PAUSE_SECONDS, 2.0), LOG_ATTEMPTS):
            try:
                return self._reader.log(self._rules.container)
            except PodGone:
                return ""
            except ApiUnavailable as error:
                _log.warning("the build's log cannot be read", extra={"error": str(error)})
            if self._stop.requested:
                break
            self._pause(pause)
        return ""

    def _read_cache_hits(self) -> int | None:
        """Try once to read the log. Statistics must not delay the event of a successful build."""
        try:
            return cache_hits(self._reader.log_head(self._rules.container, MAX_LOG_BYTES))
        except (PodGone, ApiUnavailable) as error:
            _log.warning("the build's log cannot be read", extra={"error": str(error)})
            return None

    def _should_stop(self) -> bool:
        if self._stop.requested and self._stop_deadline is None:
            self._stop_deadline = time.monotonic() + STOP_GRACE_SECONDS
        return self._stop_deadline is not None and time.monotonic() >= self._stop_deadline

    def _pause(self, seconds: float) -> None:
        """Sleep, but return early if the image is pushed or this process must stop."""
        if self._stop.requested:
            time.sleep(FIRST_PAUSE_SECONDS)
            return
        if self._pushed:
            self._stop.wait(seconds)  # The result still needs the API server.
            return
        end = time.monotonic() + seconds
        while not self._pushed and (remaining := end - time.monotonic()) > 0:
            if self._stop.wait(min(remaining, PUSHED_PAUSE_SECONDS)):
                return
            self._pushed = self._find_pushed()


def _pauses(maximum: float, factor: float) -> Iterator[float]:
    pause = FIRST_PAUSE_SECONDS
    while True:
        yield pause
        pause = min(pause * factor, maximum)


def _now() -> datetime.datetime:
    return datetime.datetime.now(datetime.UTC)
