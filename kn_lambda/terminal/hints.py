"""Rewrites the commands in messages, so that a copied command acts like the one that printed it."""

import os
import re
import shlex
import shutil
import sys
from argparse import Namespace
from collections.abc import Iterator, Mapping
from contextvars import ContextVar
from typing import Any, Final, NamedTuple

from components.naming import stages
from kn_lambda.command_list import COMMANDS, STAGE_COMMANDS
from kn_lambda.terminal.flags import Option, list_options

NAME: Final = "kn-lambda"
_COMMAND_PATTERN: Final = "|".join(sorted([*COMMANDS, "--help"], key=len, reverse=True))
_HINT: Final = re.compile(
    rf"(?<![\w/.-]){NAME} ({_COMMAND_PATTERN})(?![\w-])((?:(?!{NAME} |[,;] | && )[^`\n])*)"
)
"""A command and its arguments, which end where the sentence or the next command continues."""
_FULL_NAME: Final = re.compile(r"(?<!\S)(?P<tenant>\w[\w.-]*?)(?:\.\.(?P<stage>[a-z0-9-]+))?/(?=\w)")
_OFFLINE_COMMANDS: Final = ("init", "dev", "run", "demo", "env", "context", "completion", "--help")
_REMOTE_SUBCOMMANDS: Final = ("env restore", "env test")
_DEPLOYMENT_COMMANDS: Final = ("deploy", "plan")
_PLATFORM_OPTIONS: Final = ("context", "server")
_SELECTING_OPTIONS: Final = (
    *_PLATFORM_OPTIONS,
    "stage",
    "third_party",
    "kube_context",
    "namespace",
    "poison",
)
"""The options that select what a command acts on. They also carry over to other commands."""
_SINGLE_USE_OPTIONS: Final = ("id", "plan_id", "event", "trial", "release", "all", "step", "shared")
"""The options that identify one change or its object. A repeated `--id` would make a hint do nothing."""


class Invocation(NamedTuple):
    """A running command."""

    command: str
    options: Mapping[str, Any]
    """The values of the options that the user has set, by the name of their attribute."""
    named_tenant: str = ""
    """The tenant in the function's full name, if the user has typed one."""


_invocation: Final[ContextVar[Invocation | None]] = ContextVar("invocation", default=None)


def remember_invocation(args: Namespace) -> None:
    """Let the hints in the current `contextvars` context keep the flags of a command."""
    options = {
        name: value
        for name, option in list_options(args.command).items()
        if (value := vars(args)[name]) not in (option.default, "")
    }
    full_name = _FULL_NAME.match(vars(args).get("name") or "")
    if args.command not in STAGE_COMMANDS:
        options.pop("stage", None)
    # The variable may have been set for this command only.
    elif stage := (full_name and full_name["stage"]) or os.environ.get(stages.VARIABLE):
        options.setdefault("stage", stage)
    if args.command == "plan":
        options["plan"] = True
    _invocation.set(Invocation(args.command, options, full_name["tenant"] if full_name else ""))


def program_name(path: str) -> str:
    """Return how to invoke the `kn-lambda` at a path: by name if on the PATH, else by path."""
    on_path = shutil.which(NAME)
    is_on_path = on_path and os.path.realpath(on_path) == os.path.realpath(path)
    return NAME if is_on_path or os.path.basename(path) != NAME else shlex.quote(path)


def make_copyable(text: str) -> str:
    """Rewrite the commands in a string to use this run's program path and flags."""
    return _HINT.sub(_rewrite, text)


def find_commands(text: str) -> Iterator[range]:
    """Yield the positions of each command in a string."""
    return (range(*hint.span()) for hint in _HINT.finditer(text))


def _rewrite(hint: re.Match[str]) -> str:
    command, arguments = hint.groups()
    accepted = {} if "--help" in arguments else list_options(command)
    values = _inherit_options(command, arguments)
    full_name = _find_full_name(command, arguments)
    if full_name:
        values.pop("third_party", None)
    if full_name and full_name["stage"] and "stage" in accepted and "--stage" not in arguments:
        values["stage"] = full_name["stage"]
        arguments = arguments.replace(full_name[0], f"{full_name['tenant']}/")
    if "--name" in arguments:
        values = {name: value for name, value in values.items() if name not in ("changed", "prune")}
    words = {word.partition("=")[0] for word in arguments.split()}
    flags = (
        word
        for name, value in values.items()
        if name in accepted and words.isdisjoint(accepted[name].names)
        for word in _format_option(accepted[name], value)
    )
    return " ".join([program_name(sys.argv[0]), command, *flags]) + arguments


def _inherit_options(command: str, arguments: str) -> dict[str, Any]:
    """Return the options of the running command that apply to a suggested one."""
    if not (invocation := _invocation.get()):
        return {}
    is_deployment = command in _DEPLOYMENT_COMMANDS
    is_same = command == invocation.command or (is_deployment and invocation.command in _DEPLOYMENT_COMMANDS)
    if command.partition(" ")[0] in _OFFLINE_COMMANDS and command not in _REMOTE_SUBCOMMANDS and not is_same:
        names = ["stage"] if command in STAGE_COMMANDS else []
    elif is_same:
        names = [name for name in invocation.options if name not in _SINGLE_USE_OPTIONS]
    else:
        names = list(_SELECTING_OPTIONS)
    if any(f"--{name}" in arguments for name in _PLATFORM_OPTIONS):
        names = [name for name in names if name not in _PLATFORM_OPTIONS]
    # A folder does not say which tenant its function belongs to.
    tenant = {"third_party": invocation.named_tenant} if is_deployment and invocation.named_tenant else {}
    return {name: invocation.options[name] for name in names if name in invocation.options} | tenant


def _find_full_name(command: str, arguments: str) -> re.Match[str] | None:
    """Return the tenant and the stage of the function in a hint. The path of a folder looks the same."""
    named = arguments.partition("--name")[2] if command in _DEPLOYMENT_COMMANDS else arguments
    return _FULL_NAME.match(named.lstrip())


def _format_option(option: Option, value: Any) -> Iterator[str]:
    flag = next(name for name in option.names if name.startswith("--"))
    if value is True:
        yield flag
        return
    for text in map(str, value if isinstance(value, list) else [value]):
        yield f"{flag}{'=' if text.startswith('-') else ' '}{shlex.quote(text)}"
