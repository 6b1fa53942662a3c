"""Verifies that durable invocations come from the control plane, and reports long-running ones.

An event's data is controlled by its sender, and could contain a forged run history. A real invocation
contains the run's token, which cannot be forged. Only the control plane can verify a token, so every
invocation is checked with it.

The replica that starts an invocation may stop before the invocation finishes. A long-running invocation
therefore reports to any replica that it is still running, and later sends its output. Otherwise another
replica would start a duplicate.
"""

import http.client
import json
import threading
import time
import urllib.error
import urllib.request
from collections.abc import Callable
from typing import Any
from urllib.parse import quote

TIMEOUT_SECONDS = 5.0
LONG_INVOCATION_SECONDS = 5.0
"""An invocation counts as long-running after this time.

Other replicas repeat an invocation 15 seconds after the last heartbeat of the replica that started it.
"""
OUTPUT_RETRY_SECONDS = 60.0
"""How long the output of a long invocation is retried while the control plane is unavailable."""
RETRY_DELAY_SECONDS = 0.5
_INVALID_TOKEN_STATUSES = (400, 404)
"""Statuses for an invalid token and for an unknown run."""
_MAX_PATH_LENGTH = 4096
"""Maximum path length. The path of a real invocation is always shorter."""
_END_MARKER = 10**9
"""A position after all operations of a run, so that the response contains none."""
_http = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class InvocationVerifier:
    """Verifies one function's durable invocations with the control plane."""

    def __init__(self, url: str, function_name: str) -> None:
        self._url = url.rstrip("/")
        self._function = f":function:{function_name}:"

    def is_genuine(self, data: Any) -> bool:
        """Return whether the control plane sent this data. Raises OSError if it is unavailable."""
        if not isinstance(data, dict):
            return False
        run, token = data.get("DurableExecutionArn"), data.get("CheckpointToken")
        if not (self._url and isinstance(run, str) and isinstance(token, str) and self._function in run):
            return False
        run, token = (quote(value, safe="", errors="replace") for value in (run, token))
        path = f"/2025-12-01/durable-executions/{run}/state?CheckpointToken={token}&Marker={_END_MARKER}"
        if len(path) > _MAX_PATH_LENGTH:
            return False
        try:
            with _http.open(self._url + path, timeout=TIMEOUT_SECONDS) as response:
                return bool(response.status == 200)
        except urllib.error.HTTPError as error:  # HTTPError is also an OSError.
            error.close()
            if error.code in _INVALID_TOKEN_STATUSES:
                return False
            raise


class InvocationReporter:
    """Reports a durable invocation to the control plane if it runs for a long time."""

    def __init__(self, url: str, data: Any) -> None:
        run = quote(data["DurableExecutionArn"], safe="")
        self._url = f"{url.rstrip('/')}/2025-12-01/durable-executions/{run}/call"
        self._token = data["CheckpointToken"]
        self._ended = threading.Event()
        self._output: Any = None
        # Not a daemon: it may delay the process's exit briefly, so that the last output is delivered.
        threading.Thread(target=self._report, name="long call", daemon=False).start()

    def end(self, output: Any = None) -> None:
        """Record that the invocation finished. If there is no output, no final report is sent."""
        self._output = output
        self._ended.set()

    def _report(self) -> None:
        if self._ended.wait(LONG_INVOCATION_SECONDS) or not self._post({}, self._ended.is_set):
            return
        self._ended.wait()
        if self._output is not None:
            deadline = time.monotonic() + OUTPUT_RETRY_SECONDS
            self._post({"Output": self._output}, lambda: time.monotonic() > deadline)

    def _post(self, fields: dict[str, Any], is_expired: Callable[[], bool]) -> bool:
        """Send a report, retrying while the control plane is unavailable. Return whether it arrived."""
        body = json.dumps({"CheckpointToken": self._token, **fields}, default=str).encode()
        while not is_expired():
            try:
                _http.open(self._url, body, TIMEOUT_SECONDS).close()
                return True
            except urllib.error.HTTPError as error:
                error.close()
                # The invocation is obsolete, or reports are not supported.
                if error.code < 500 and error.code != 429:
                    return False
            except (OSError, http.client.HTTPException):
                pass
            time.sleep(RETRY_DELAY_SECONDS)
        return False


class LocalReplayVerifier:
    """Replaces InvocationVerifier on a developer's machine, where only replays are allowed."""

    def is_genuine(self, data: Any) -> bool:
        """Return whether the data requests replays, which have no side effects."""
        return isinstance(data, dict) and "DurableExecutionChecks" in data
