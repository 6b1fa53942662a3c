"""The results of detection: web applications and event handlers that a project's code contains."""

import enum
from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final, NamedTuple

DETECTION_VERSION: Final = 1
"""Recorded with a revision whose entry point follows the current rules."""
MAIN: Final = "__main__"
"""Application name for a script that runs as the main module and starts a server."""
EVENT_PARAMETERS: Final = frozenset(("event", "evt", "ev", "e", "_event", "_", "data", "payload"))
"""Usual names of an event handler's first parameter."""
CONTEXT_PARAMETERS: Final = frozenset(("context", "ctx", "_context", "_ctx"))
STEMS: Final = ("wsgi", "asgi", "main", "app", "server", "index", "application", "api")
"""Conventional names of application files."""
WEB_HINT: Final = (
    "; for a web application, add a Procfile with the line `web: COMMAND`, a `start` script or "
    "spec.runtime.command, or name it in spec.runtime.handler (CLI: `--handler module:object`)"
)
"""The remedy for a web application that was not detected."""

_MAX_LISTED: Final = 5


class UnknownLanguage(Exception):
    """The files do not identify a language or an entry point. The message explains how to fix this."""


class AmbiguousEntryPoint(UnknownLanguage):
    """The files have several entry points."""


def ambiguity_error(choices: Sequence[tuple[str, str]]) -> AmbiguousEntryPoint:
    """Return the error for entry points, each with a description and the handler setting that selects it."""
    listed = "; ".join(f"for {text}, set `handler: {name}`" for text, name in choices[:_MAX_LISTED])
    problem = (
        f"has {len(choices)} possible entry points" if choices[1:] else "has no function named `handler`"
    )
    return AmbiguousEntryPoint(
        f"the project {problem}; choose one under spec.runtime in function.yaml (CLI: --handler): {listed}"
    )


class Likelihood(enum.IntEnum):
    """How likely a function is an event handler, and not part of a web application. For `web_detection`."""

    NONE = 0
    UNLIKELY = 1
    """A runtime wrapper would find a function, but the code uses it for something else."""
    POSSIBLE = 2
    CERTAIN = 3


class EventHandler(NamedTuple):
    """The function that a runtime wrapper would call in a file."""

    entry: str
    name: str = ""
    likelihood: Likelihood = Likelihood.NONE


@dataclass(frozen=True, kw_only=True)
class Application:
    """A web application in a project."""

    language: str
    entry: str
    """Path of its file. For a custom server, the file with the start command."""
    name: str
    """Its name in that file. A factory's name ends with `()`."""
    reason: str = ""
    """What is served and why, as a noun phrase."""
    is_object: bool = False
    """Whether the wrapper gets it as `module:object`, because its signature may not identify it."""
    target: tuple[str, str] | None = None
    """The file and the object that the start command names. Either may be empty. None without a command."""
    command: str = ""
    """The command of a custom server, if it differs from the one in the project's files."""
    runs_build: bool = False
    """Whether the project's build script runs even if the entry file does not need it."""
    collectstatic: tuple[str, ...] = ()
    """The arguments of `python` for a `collectstatic` step that moved from the command to the build."""
