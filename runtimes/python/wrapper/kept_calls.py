"""A sample of the calls with event and answer: people look them up, and new code is tried on them.

They leave by the log, which is collected anyway, so a function needs no further port and no right. A call
that is kept costs a tuple; a thread packs those of a second. `automation/runs/calls.py` reads the lines.

A quiet function keeps all of its calls, a busy one a few in a minute. Odd calls have a budget of their own,
so that the usual ones do not crowd them out.
"""

import base64
import json
import threading
import time
from collections.abc import Mapping
from typing import Any, NamedTuple

from . import logs
from .call_failures import Outcome
from .context import Context
from .http11 import Request

USUAL, ODD = 100.0, 20.0
"""Calls that may be kept at once."""
REFILL_SECONDS = 10.0
"""Time after which one more of each sort may be kept."""
CALL_BYTES = 4096
"""A longer call counts as several, which bounds what a day adds to the log."""
MAX_BYTES = 32 * 1024
"""Longest event and longest answer that are kept."""
WAIT_SECONDS = 1.0
"""How long calls wait for others; those of a process that is killed meanwhile are lost."""
PIECE_CHARACTERS = 12_000
"""Readers of logs split lines of 16 KiB."""
MAX_FORMS = 1000
LOOKED_AT = 16
"""One call in so many is looked at for a new form: that costs as much as all else here."""
_LINE = '{"calls":"%s","level":"info","logger":"wrapper","message":"calls"}\n'
_HEADERS = ("ce-", "content-type", "content-encoding")


class Keeping(NamedTuple):
    """What the platform wants kept."""

    mask: tuple[str, ...] = ()
    """Names of fields whose values are not kept, in lower case."""
    requests: bool = False
    """Whether the HTTP requests of a call are kept, with their answers."""
    secrets: tuple[str, ...] = ()
    """Values that are kept nowhere."""


def keeping_from(environ: Mapping[str, str]) -> Keeping | None:
    """Read KNATIVE_LAMBDA_CALLS: `false`, or an object. Without it revisions of Knative keep calls."""
    said = json.loads(environ.get("KNATIVE_LAMBDA_CALLS") or ("{}" if environ.get("K_REVISION") else "false"))
    if said is False:
        return None
    secrets = filter(None, map(environ.get, said.get("secrets", ())))
    return Keeping(tuple(said.get("mask", ())), said.get("requests", False), tuple(secrets))


class KeptCalls:
    """Those of one instance. Any thread may add; if two do at once, a budget is only a little off."""

    def __init__(self, keeping: Keeping) -> None:
        self._keeping = keeping
        self._budgets = [USUAL, ODD]
        self._filled = time.monotonic()
        self._slowest, self._turn = 0.0, 0
        self._forms: set[int] = set()
        self._waiting: list[tuple[float, bool, Request, Context, Outcome]] = []
        self._something = threading.Event()
        self._lock = threading.Lock()
        self._thread: threading.Thread | None = None

    def add(self, request: Request, data: Any, context: Context, outcome: Outcome) -> None:
        """Keep a call if it is its turn."""
        if time.monotonic() - self._filled > REFILL_SECONDS:
            self._refill()
        is_odd = self._budgets[0] < 1
        if is_odd and (self._budgets[1] < 1 or not self._stands_out(data, outcome)):
            return
        size = min(len(request.body), MAX_BYTES) + min(len(outcome.result or ""), MAX_BYTES)
        size += sum(len(one.sent) + len(one.received) for one in context.requests)
        self._budgets[is_odd] -= 1 + size // CALL_BYTES
        self._waiting.append((time.time(), is_odd, request, context, outcome))
        if not self._something.is_set():
            self._something.set()
            if self._thread is None:
                self._thread = threading.Thread(target=self._run, name="calls", daemon=True)
                self._thread.start()

    def flush(self) -> None:
        """Write the calls that wait, as compressed JSON."""
        with self._lock:
            self._something.clear()
            waiting, self._waiting = self._waiting, []
            if not waiting:
                return
            import zlib  # not loaded before the first answer

            told = {"mask": self._keeping.mask, "calls": [self._told(*one) for one in waiting]}
            text = base64.b64encode(zlib.compress(json.dumps(told, separators=(",", ":")).encode())).decode()
            for at in range(0, len(text), PIECE_CHARACTERS):
                piece, goes_on = text[at : at + PIECE_CHARACTERS], at + PIECE_CHARACTERS < len(text)
                logs.output.write_later(_LINE % (piece + "…" * goes_on))

    def _stands_out(self, data: Any, outcome: Outcome) -> bool:
        """Whether a call has failed, took twice as long as others, or has data or an answer of a new form."""
        if outcome.failure or outcome.duration_seconds > 2 * self._slowest:
            self._slowest = max(self._slowest, outcome.duration_seconds)
            return True
        self._turn += 1
        if self._turn % LOOKED_AT or len(self._forms) >= MAX_FORMS:
            return False
        kinds = tuple((key, type(each)) for key, each in data.items()) if type(data) is dict else type(data)
        known = len(self._forms)
        self._forms.add(hash((kinds, len(outcome.result or "").bit_length())))
        return len(self._forms) > known

    def _refill(self) -> None:
        now = time.monotonic()
        came, self._filled = (now - self._filled) / REFILL_SECONDS, now
        self._budgets = [min(USUAL, self._budgets[0] + came), min(ODD, self._budgets[1] + came)]
        self._slowest *= 0.9

    def _run(self) -> None:
        while self._something.wait():
            time.sleep(WAIT_SECONDS)
            self.flush()

    def _told(self, at: float, is_odd: bool, request: Request, context: Context, outcome: Outcome) -> Any:
        """Return a call as it is kept: its request can be sent again as it came."""
        event, failure = context.event, outcome.failure
        call: dict[str, Any] = {
            "at": round(at * 1000),
            "id": context.invocation_id,
            "ms": round(outcome.duration_seconds * 1000, 3),
            "odd": is_odd,
            "event": {"id": event.id, "source": event.source, "type": event.type},
            "subject": event.subject or "",
            "headers": {name: text for name, text in request.headers.items() if name.startswith(_HEADERS)},
        }
        if len(request.body) <= MAX_BYTES:
            call["body"] = content_of(request.body)
        if failure:
            call["error"] = {"code": failure.code, "message": failure.message}
        elif len(outcome.result or "") <= MAX_BYTES:
            call["answer"] = outcome.result or "null"
        if context.requests:
            call["requests"] = [one.told() for one in context.requests]
        if not (self._keeping.mask or self._keeping.secrets):
            return call
        from .masks import masked  # not loaded for nothing

        return masked(call, self._keeping.mask, self._keeping.secrets)


def content_of(body: bytes) -> str | dict[str, str]:
    """Return a body as JSON can hold it."""
    try:
        return body.decode()
    except UnicodeDecodeError:
        return {"base64": base64.b64encode(body).decode()}
