"""Tells the platform's calls from events whose data only looks like one, and the platform how long ones go.

An event's data belongs to whoever sent it, and may hold the history of a run that never was. What the
platform says names a run's token, which nobody else can make. Only the service can tell whether it is one, so
it is asked each time.

The replica of the service that makes a call may end before it. So of a call that takes long any replica is
told that it goes on, and later its answer: else another replica would make the call again beside this one.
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
LONG_SECONDS = 5.0
"""From when on a call takes long. Other replicas make it again 15 seconds after the last sign of its own."""
ANSWER_SECONDS = 60.0
"""How long the service may be away at the end of a long call."""
PAUSE_SECONDS = 0.5
_NOT_ITS_OWN = (400, 404)
"""Statuses for a token that is none, and for a run that there is not."""
_LONGEST_PATH = 4096
"""What the platform says is shorter."""
_BEHIND_ALL = 10**9
"""A position behind all operations of a run, so that the answer has none of them."""
_http = urllib.request.build_opener(urllib.request.ProxyHandler({}))


class Platform:
    """The service at an address, which keeps the runs of one function."""

    def __init__(self, url: str, function_name: str) -> None:
        self._url = url.rstrip("/")
        self._function = f":function:{function_name}:"

    def calls(self, data: Any) -> bool:
        """Return whether the platform calls the handler with this. Raises OSError if it does not say."""
        if not isinstance(data, dict):
            return False
        run, token = data.get("DurableExecutionArn"), data.get("CheckpointToken")
        if not (self._url and isinstance(run, str) and isinstance(token, str) and self._function in run):
            return False
        run, token = (quote(each, safe="", errors="replace") for each in (run, token))
        path = f"/2025-12-01/durable-executions/{run}/state?CheckpointToken={token}&Marker={_BEHIND_ALL}"
        if len(path) > _LONGEST_PATH:
            return False
        try:
            with _http.open(self._url + path, timeout=TIMEOUT_SECONDS) as answer:
                return bool(answer.status == 200)
        except urllib.error.HTTPError as error:  # an OSError, too
            error.close()
            if error.code in _NOT_ITS_OWN:
                return False
            raise


class LongCall:
    """A call for a run, of which the service at an address hears if it takes long."""

    def __init__(self, url: str, data: Any) -> None:
        run = quote(data["DurableExecutionArn"], safe="")
        self._url = f"{url.rstrip('/')}/2025-12-01/durable-executions/{run}/call"
        self._token = data["CheckpointToken"]
        self._ended = threading.Event()
        self._output: Any = None
        # It may hold up the end of the process a little, so that the last answer is heard.
        threading.Thread(target=self._tell, name="long call", daemon=False).start()

    def end(self, output: Any = None) -> None:
        """Note how the call has ended; without an output the service only hears of it from its caller."""
        self._output = output
        self._ended.set()

    def _tell(self) -> None:
        if self._ended.wait(LONG_SECONDS) or not self._told({}, self._ended.is_set):
            return
        self._ended.wait()
        if self._output is not None:
            latest = time.monotonic() + ANSWER_SECONDS
            self._told({"Output": self._output}, lambda: time.monotonic() > latest)

    def _told(self, what: dict[str, Any], is_late: Callable[[], bool]) -> bool:
        """Return whether the service has heard it, which may be away for some time."""
        body = json.dumps({"CheckpointToken": self._token, **what}, default=str).encode()
        while not is_late():
            try:
                _http.open(self._url, body, TIMEOUT_SECONDS).close()
                return True
            except urllib.error.HTTPError as error:
                error.close()
                if error.code < 500 and error.code != 429:  # the call counts no more, or nobody wants to know
                    return False
            except (OSError, http.client.HTTPException):
                pass
            time.sleep(PAUSE_SECONDS)
        return False


class Replays:
    """In the service's place on a developer's machine, where a function starts for replays alone."""

    def calls(self, data: Any) -> bool:
        """Return whether the handler is asked for replays, which have no effects."""
        return isinstance(data, dict) and "DurableExecutionChecks" in data
