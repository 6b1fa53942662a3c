"""Waits for the changes of several functions. On a terminal, each has one line that is updated in place."""

import shutil
import time
from argparse import Namespace
from collections.abc import Mapping
from typing import Final

from automation.api_types.functions import FunctionJson
from automation.api_types.plans import ReplyJson
from kn_common.terminal_text import to_one_line
from kn_lambda.api.client import Service
from kn_lambda.api.transport import RECORD_ONLY
from kn_lambda.deployments import rollout
from kn_lambda.terminal.output import Output

_POLL_SECONDS: Final = 0.5
_SECONDS_PER_FUNCTION: Final = 0.1
"""Limits the rate of requests for a large application."""
_ERASE_LINES: Final = "\x1b[{count}F\x1b[J"


class Progress:
    """The changes that a command has submitted, by function name."""

    def __init__(self, service: Service, replies: Mapping[str, ReplyJson], args: Namespace) -> None:
        self._service, self._replies, self._timeout = service, replies, args.timeout
        self._late: set[str] = set()

    def show(self, output: Output) -> None:
        """On a terminal, show each function's state until all have ended, and then erase the lines.

        The timeout restarts when a function ends, because builds may wait for each other.
        """
        if output.quiet or not output.is_interactive:
            return
        lines, waiting = dict.fromkeys(self._replies, ""), list(self._replies)
        deadline, shown = rollout.deadline(self._timeout), 0
        try:
            while waiting and time.monotonic() < deadline:
                for name in list(waiting):
                    lines[name], has_ended = self._describe(name)
                    if has_ended:
                        waiting.remove(name)
                        deadline = rollout.deadline(self._timeout)
                shown = _redraw(_format_lines(lines, waiting), shown, output)
                time.sleep(max(_POLL_SECONDS, _SECONDS_PER_FUNCTION * len(waiting)) if waiting else 0)
        finally:
            _redraw([], shown, output)
        self._late = set(waiting)

    def wait(self, name: str, output: Output) -> FunctionJson:
        """Return a function once its change is ready. Raises CommandError, as `rollout.wait` does."""
        deadline = time.monotonic() if name in self._late else rollout.deadline(self._timeout)
        revision, build, replay_test = rollout.identify_change(self._replies[name])
        return rollout.wait(self._service, name, revision, deadline, output, build, replay_test)

    def _describe(self, name: str) -> tuple[str, bool]:
        """Return the state of a function's change, and whether that is final."""
        from automation.functions.conditions import Level, Reason
        from automation.functions.status import deployment_outcome

        function = self._service.find_function(name, RECORD_ONLY)
        if function is None:
            return "not found", True
        condition = deployment_outcome(function, *rollout.identify_change(self._replies[name]))
        if condition is None:
            return "ready", True
        return condition.line, condition.level is not Level.WAITS or condition.reason is Reason.TRIED


def _format_lines(states: Mapping[str, str], waiting: list[str]) -> list[str]:
    """Return lines that fit the terminal, because the cursor cannot return to one that has scrolled away."""
    columns, rows = shutil.get_terminal_size()
    names = list(states) if len(states) < rows else waiting[: max(rows - 1, 1)]
    labels = {name: name.partition("/")[2] for name in names}
    width = max(map(len, labels.values()), default=0)
    return [to_one_line(f"{label:<{width}}  {states[name]}")[: columns - 1] for name, label in labels.items()]


def _redraw(lines: list[str], shown: int, output: Output) -> int:
    """Replace the last `shown` lines of the terminal, and return the number of the new ones."""
    output.err.write(_ERASE_LINES.format(count=shown) if shown else "")
    output.err.writelines(f"{line}\n" for line in lines)
    output.err.flush()
    return len(lines)
