"""`python -m monitor.trial.caller CALLS OLD AGAIN NEW`: makes past calls at three ports, and logs a report.

All three get each call at the same moment, so that their clocks say the same. Calls that seem to differ are
made again: what was chance is gone then.
"""

import base64
import contextlib
import gzip
import http.client
import json
import logging
import os
import socket
import sys
import time
from collections.abc import Mapping, Sequence
from concurrent.futures import ThreadPoolExecutor
from typing import Any

from monitor import logs
from monitor.trial.comparison import Answer, Comparison, Try

REPORTED = "the trial has ended"

START_SECONDS = 120.0
CALLING_SECONDS = 180.0
"""Time after which no call is made for the first time."""
REPEATING_SECONDS = 60.0
ROUNDS = 12
"""A choice of two is the new code's alone in one try of four: so often it is in one call of ten million."""
SAMPLES = 40
"""Tries of all calls together, at least: what varies has to be seen to do so."""
PATIENCE_SECONDS = 15.0
"""Time for a call, beside ten times as much as it took."""
MOST_SILENT = 3
"""Calls without an answer, as when a connection hangs, after which no further one is made."""
_SLOW_MS = 10.0
_MEASURED, _MEASUREMENTS = 3, 5
_LATE = "TIMEOUT_ERROR"

Json = Mapping[str, Any]


class Function:
    """One of the three."""

    def __init__(self, host: str, port: int) -> None:
        self._address = host, port
        self._connection = http.client.HTTPConnection(host, port)

    def listens(self, seconds: float) -> bool:
        """Wait until it takes connections; return False if it does not in time."""
        latest = time.monotonic() + seconds
        while time.monotonic() < latest:
            with contextlib.suppress(OSError), socket.create_connection(self._address, 1):
                return True
            time.sleep(0.02)
        return False

    def call(self, number: int, call: Json) -> Answer:
        """Make a call, and return how it ended."""
        body = call["body"]
        data = body.encode(errors="replace") if isinstance(body, str) else base64.b64decode(body["base64"])
        self._connection.timeout = patience = PATIENCE_SECONDS + call["ms"] / 100
        try:
            self._connection.request("POST", "/", data, {**call["headers"], "x-trial-call": str(number)})
            return _answer(json.loads(self._connection.getresponse().read()))
        except TimeoutError:
            return Answer(error=_LATE, message=f"no response within {patience:.0f} s", needs="more time")
        except (OSError, http.client.HTTPException, ValueError, KeyError):
            time.sleep(0.2)  # its port may outlast its connections
            self.listens(START_SECONDS / 2)
            return Answer(error="ENDED", message="the function's process ended")
        finally:
            self._connection.close()


def _answer(reply: Json) -> Answer:
    """Return what a runtime's reply says. What the call has asked of others is a part of its value."""
    asked = sorted(reply.get("requests", ()), key=lambda one: (one["method"], one["url"].partition("?")[0]))
    sent = [{"url": f"{one['method']} {one['url']}", "body": _parsed(one["body"])} for one in asked]
    missed = (f"{one['method']} {one['url'].partition('?')[0]}" for one in asked if not one.get("answered"))
    needs, ms = next((f"a recorded response for {one}" for one in missed), ""), reply["metrics"]["durationMs"]
    if "error" not in reply:
        result = {**reply["result"], "body": _parsed(reply["result"].get("body"))}
        return Answer({**result, "requests": sent}, ms=ms, needs=needs)
    error = reply["error"]
    kind, colon, _ = error["message"].partition(":")
    return Answer(
        error=kind if colon and " " not in kind else error["code"],
        message=error["message"],
        stack=error.get("stack", ""),
        ms=ms,
        needs=needs
        or (
            f"a resource that is unavailable in replay tests: {error['message']}"
            if error["retryable"]
            else ""
        ),
    )


def _parsed(body: Any) -> Any:
    """Return the JSON in a text, so that its fields are compared; else the body itself."""
    with contextlib.suppress(ValueError):
        if isinstance(body, str) and body.startswith(("{", "[")):
            return json.loads(body)
    return body


def tried(calls: Sequence[Json], functions: Sequence[Function]) -> dict[str, Any]:
    """Return the report of a trial; `functions` are old, again and new."""
    for name, function in zip(("old", "again", "new"), functions, strict=True):
        if not function.listens(START_SECONDS):
            return {"silent": name}
    comparison = Comparison([call["failed"] for call in calls])
    tries = comparison.tries
    with ThreadPoolExecutor(len(functions)) as threads:

        def make(numbers: Sequence[int], latest: float) -> bool:
            silent = 0
            for number in numbers:
                if silent == MOST_SILENT or time.monotonic() > latest:
                    return False
                made = Try(*threads.map(Function.call, functions, [number] * 3, [calls[number]] * 3))
                comparison.add(number, made)
                silent += any(one.error in (_LATE, "ENDED") for one in made)
            return not silent

        goes_on = make(range(len(calls)), time.monotonic() + CALLING_SECONDS)
        latest = time.monotonic() + REPEATING_SECONDS
        varied = [at for at, own in enumerate(tries) if own and not own[0].is_alike]
        while goes_on and varied and sum(map(len, tries)) < SAMPLES:
            goes_on = make(varied, latest)
        findings = comparison.findings()
        for _ in range(1, ROUNDS):
            doubted = [at for at, one in enumerate(findings) if one.is_doubted]
            if goes_on and doubted:
                goes_on = make(doubted, latest)
                findings = comparison.findings()
    told = [{**call["about"], **one._asdict()} for call, one in zip(calls, findings, strict=True)]
    return {"calls": told, "slower": _slower(calls, tries, functions) if goes_on else ""}


def _slower(calls: Sequence[Json], tries: Sequence[Sequence[Try]], functions: Sequence[Function]) -> str:
    """Return how much longer the worst call takes, at its best; empty unless twice as long."""
    firsts = [(own[0].new.ms - 2 * min(own[0].old.ms, own[0].again.ms), at) for at, own in enumerate(tries)]
    for more, at in sorted(firsts, reverse=True)[:_MEASURED]:
        old, new = float("inf"), float("inf")
        for _ in range(_MEASUREMENTS if more > _SLOW_MS else 0):
            old, new = (
                min(old, functions[0].call(at, calls[at]).ms),
                min(new, functions[2].call(at, calls[at]).ms),
            )
        if new > 2 * old + _SLOW_MS:
            return f"{new:.0f} ms instead of {old:.0f} ms"
    return ""


def main(path: str, *ports: str) -> None:
    """Make the calls of a file, and log the report."""
    logs.configure(None)
    with gzip.open(path) as file:
        calls = json.load(file)
    functions = [Function(os.environ.get("HOST") or "127.0.0.1", int(port)) for port in ports]
    logging.getLogger("monitor.trial").info(REPORTED, extra=tried(calls, functions))


if __name__ == "__main__":
    main(*sys.argv[1:])
