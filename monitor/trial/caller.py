"""`python -m monitor.trial.caller CALLS FOLDER OLD AGAIN NEW`: replays invocations and logs a report.

The three ports receive each invocation at the same time, so that their timestamps agree. Invocations that
appear to differ are repeated, to rule out random differences.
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
from pathlib import Path
from typing import Any

from monitor import logs
from monitor.trial.comparison import Attempt, Comparison, Outcome

REPORT_LOG_MESSAGE = "the trial has ended"

START_SECONDS = 120.0
FIRST_PASS_SECONDS = 180.0
"""Time limit for the first pass over the invocations."""
REPEAT_SECONDS = 60.0
MAX_ROUNDS = 12
"""Maximum number of rounds for an invocation that appears to differ.

With a random binary choice, the new code is the outlier in one attempt out of four. The probability that it
is the outlier in every round is about one in ten million.
"""
MIN_SAMPLES = 40
"""Minimum total number of attempts, so that random variation can be observed."""
BASE_TIMEOUT_SECONDS = 15.0
"""An invocation's timeout is this plus ten times its recorded duration."""
MAX_UNRESPONSIVE = 3
"""The test stops after this many invocations without a response."""
_SLOW_MS = 10.0
_MEASURED, _MEASUREMENTS = 3, 5
_TIMEOUT_ERROR = "TIMEOUT_ERROR"

Json = Mapping[str, Any]


class Function:
    """One of the three function instances."""

    def __init__(self, host: str, port: int) -> None:
        self._address = host, port
        self._connection = http.client.HTTPConnection(host, port)

    def wait_until_listening(self, seconds: float) -> bool:
        """Wait until the instance accepts connections. Return False on timeout."""
        deadline = time.monotonic() + seconds
        while time.monotonic() < deadline:
            with contextlib.suppress(OSError), socket.create_connection(self._address, 1):
                return True
            time.sleep(0.02)
        return False

    def call(self, number: int, call: Json) -> Outcome:
        """Invoke the function, and return the outcome."""
        data = _read_body(call["body"])
        self._connection.timeout = timeout = BASE_TIMEOUT_SECONDS + call["ms"] / 100
        try:
            self._connection.request("POST", "/", data, {**call["headers"], "x-trial-call": str(number)})
            return _parse_reply(json.loads(self._connection.getresponse().read()))
        except TimeoutError:
            return Outcome(
                error=_TIMEOUT_ERROR, message=f"no response within {timeout:.0f} s", needs="more time"
            )
        except (OSError, http.client.HTTPException, ValueError, KeyError):
            time.sleep(0.2)  # The port may stay open briefly after its connections close.
            self.wait_until_listening(START_SECONDS / 2)
            return Outcome(error="ENDED", message="the function's process ended")
        finally:
            self._connection.close()


def _read_body(body: str | Path | Json) -> bytes:
    if isinstance(body, Path):
        return body.read_bytes()
    return body.encode(errors="replace") if isinstance(body, str) else base64.b64decode(body["base64"])


def _parse_reply(reply: Json) -> Outcome:
    """Convert a runtime's reply to an outcome. Outbound requests are part of its value."""
    outbound = sorted(
        reply.get("requests", ()), key=lambda request: (request["method"], request["url"].partition("?")[0])
    )
    sent = [
        {"url": f"{request['method']} {request['url']}", "body": _parse_body(request["body"])}
        for request in outbound
    ]
    unanswered = (
        f"{request['method']} {request['url'].partition('?')[0]}"
        for request in outbound
        if not request.get("answered")
    )
    needs, ms = (
        next((f"a recorded response for {request}" for request in unanswered), ""),
        reply["metrics"]["durationMs"],
    )
    if "error" not in reply:
        result = {**reply["result"], "body": _parse_body(reply["result"].get("body"))}
        return Outcome({**result, "requests": sent}, ms=ms, needs=needs)
    error = reply["error"]
    kind, colon, _ = error["message"].partition(":")
    return Outcome(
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


def _parse_body(body: Any) -> Any:
    """Parse a JSON string, so that its fields are compared. Other bodies are returned unchanged."""
    with contextlib.suppress(ValueError):
        if isinstance(body, str) and body.startswith(("{", "[")):
            return json.loads(body)
    return body


def run_replay_test(invocations: Sequence[Json], functions: Sequence[Function]) -> dict[str, Any]:
    """Run a replay test and return its report.

    `functions` are the two instances of the old code, followed by the instance of the new code.
    """
    for name, function in zip(("old", "again", "new"), functions, strict=True):
        if not function.wait_until_listening(START_SECONDS):
            return {"silent": name}
    comparison = Comparison([invocation["failed"] for invocation in invocations])
    all_attempts = comparison.attempts
    with ThreadPoolExecutor(len(functions)) as threads:

        def replay(numbers: Sequence[int], repeat_deadline: float) -> bool:
            unresponsive = 0
            for number in numbers:
                if (
                    unresponsive == MAX_UNRESPONSIVE
                    or time.monotonic() > repeat_deadline
                    or comparison.is_full
                ):
                    return False
                attempt = Attempt(
                    *threads.map(Function.call, functions, [number] * 3, [invocations[number]] * 3)
                )
                comparison.add(number, attempt)
                unresponsive += any(finding.error in (_TIMEOUT_ERROR, "ENDED") for finding in attempt)
            return not unresponsive

        may_continue = replay(range(len(invocations)), time.monotonic() + FIRST_PASS_SECONDS)
        repeat_deadline = time.monotonic() + REPEAT_SECONDS
        varied = [
            index for index, attempts in enumerate(all_attempts) if attempts and not attempts[0].is_identical
        ]
        while may_continue and varied and sum(map(len, all_attempts)) < MIN_SAMPLES:
            may_continue = replay(varied, repeat_deadline)
        findings = comparison.findings()
        for _ in range(1, MAX_ROUNDS):
            uncertain = [index for index, finding in enumerate(findings) if finding.is_doubted]
            if may_continue and uncertain:
                may_continue = replay(uncertain, repeat_deadline)
                findings = comparison.findings()
    entries = [
        {**invocation["about"], **finding._asdict()}
        for invocation, finding in zip(invocations, findings, strict=True)
    ]
    return {
        "calls": entries,
        "slower": _find_slowdown(invocations, all_attempts, functions) if may_continue else "",
    }


def _find_slowdown(
    invocations: Sequence[Json], all_attempts: Sequence[Sequence[Attempt]], functions: Sequence[Function]
) -> str:
    """Describe the worst slowdown, comparing best-case durations. Return "" if it is below 2x."""
    slowdowns = [
        (attempts[0].new.ms - 2 * min(attempts[0].old.ms, attempts[0].again.ms), index)
        for index, attempts in enumerate(all_attempts)
    ]
    for excess, index in sorted(slowdowns, reverse=True)[:_MEASURED]:
        old, new = float("inf"), float("inf")
        for _ in range(_MEASUREMENTS if excess > _SLOW_MS else 0):
            old, new = (
                min(old, functions[0].call(index, invocations[index]).ms),
                min(new, functions[2].call(index, invocations[index]).ms),
            )
        if new > 2 * old + _SLOW_MS:
            return f"{new:.0f} ms instead of {old:.0f} ms"
    return ""


def main(path: str, folder: str, *ports: str) -> None:
    """Replay the invocations in a file, and log the report. The folder has the files of `loader`."""
    logs.configure(None)
    with gzip.open(path) as file:
        invocations = json.load(file)
    for number, invocation in enumerate(invocations):
        if "stored" in invocation:
            invocation["body"] = Path(folder, str(number))
    functions = [Function(os.environ.get("HOST") or "127.0.0.1", int(port)) for port in ports]
    logging.getLogger("monitor.trial").info(REPORT_LOG_MESSAGE, extra=run_replay_test(invocations, functions))


if __name__ == "__main__":
    main(*sys.argv[1:])
