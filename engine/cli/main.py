"""The entry point: runs a command and returns its exit code."""

import argparse
import os
import sys
from collections.abc import Callable, Container, Mapping, Sequence
from pathlib import Path
from typing import Final

from rich.text import Text

from engine.cli import arguments, config_commands, manifest_commands, stack_commands, state_commands, terminal
from engine.cli import providers as registry
from engine.cli.exit_codes import CliError, Declined, Exit, exit_code, is_file_error, usage_error
from engine.cli.session import GlobalFlags, Session
from engine.cli.terminal import Terminal
from engine.errors import EngineError
from engine.provider import ProviderFactory
from kn_common.textfiles import UnreadableText

Command = Callable[[Session, argparse.Namespace], int]


def _operation(verb: str) -> Command:
    def run(session: Session, args: argparse.Namespace) -> int:
        from engine.cli.deploy_commands import (
            Deployment,  # imports Pulumi's SDK, which no other command needs
        )

        return int(getattr(Deployment(session, args), verb)())

    return run


MODULE: Final = "python -m engine"

COMMANDS: Final[Mapping[str, Command]] = {
    "up": _operation("up"),
    "preview": _operation("preview"),
    "refresh": _operation("refresh"),
    "destroy": _operation("destroy"),
    "cancel": stack_commands.cancel,
    "manifests": manifest_commands.write,
    "stack": stack_commands.show,
    "stack ls": stack_commands.ls,
    "stack init": stack_commands.init,
    "stack rm": stack_commands.rm,
    "stack rename": stack_commands.rename,
    "stack select": stack_commands.select,
    "stack unselect": stack_commands.unselect,
    "stack export": stack_commands.export,
    "stack import": stack_commands.import_deployment,
    "stack output": stack_commands.output,
    "stack history": stack_commands.history,
    "state protect": state_commands.protect,
    "state unprotect": state_commands.unprotect,
    "state remove": state_commands.remove,
    "config": config_commands.list_values,
    "config ls": config_commands.list_values,
    "config set": config_commands.set_value,
    "config set-all": config_commands.set_values,
    "config get": config_commands.get_value,
    "config rm": config_commands.remove_value,
}
"""Handlers for the commands that `arguments` defines."""


def command_name(env: Mapping[str, str]) -> str:
    """Return the command name that users type. A wrapper can set it with `ENGINE_COMMAND`."""
    return env.get("ENGINE_COMMAND", MODULE)


def main(
    argv: Sequence[str] | None = None,
    *,
    env: Mapping[str, str] | None = None,
    providers: Mapping[str, ProviderFactory] | None = None,
    prog: str = "",
    secret_keys: Container[str] = (),
) -> int:
    """Run one command and return its exit code. `providers` are added to the built-in ones.

    Uses the process's standard streams. Operations change its working folder while they run.
    `--config` encrypts the values of `secret_keys`, which have the form `project:key`.
    """
    env = os.environ if env is None else env
    console = terminal.connect(env, color="auto", non_interactive=True)
    verbose = False
    try:
        args = arguments.parser(prog or command_name(env)).parse_args(
            argv, argparse.Namespace(**arguments.DEFAULTS)
        )
        args.secret_keys = secret_keys
        verbose = args.verbose
        console = terminal.connect(env, color=args.color, non_interactive=args.non_interactive)
        return int(_run(args, env, console, {**registry.factories(), **(providers or {})}))
    except SystemExit as error:  # argparse, after --help
        return int(error.code or 0)
    # The top level: every error becomes a message for the user and an exit code.
    except (Exception, KeyboardInterrupt) as error:
        return int(report_error(error, console, verbose=verbose))


def _run(
    args: argparse.Namespace,
    env: Mapping[str, str],
    console: Terminal,
    providers: Mapping[str, ProviderFactory],
) -> int:
    folder = _folder(args.cwd)
    stack_argument = getattr(args, "name", None) if args.command in _STACK_NAME_COMMANDS else None
    global_flags = GlobalFlags(
        stack=stack_argument or args.stack, backend=args.backend, config_file=args.config_file
    )
    session = Session(folder, global_flags, env, console, providers)
    try:
        return COMMANDS[args.command](session, args)
    finally:
        for factory in providers.values():
            if isinstance(factory, registry.LazyFactory):
                factory.close()


_STACK_NAME_COMMANDS: Final = frozenset({"cancel", "stack init", "stack rm", "stack select"})
"""Commands whose positional argument is a stack's name."""


def _folder(cwd: str) -> Path:
    folder = Path(cwd).expanduser().absolute() if cwd else Path.cwd()
    if not folder.is_dir():
        raise usage_error(f"--cwd {cwd}: no such folder")
    return folder


def report_error(error: BaseException, console: Terminal, *, verbose: bool) -> Exit:
    """Print an error for the user, and return the exit code."""
    code = exit_code(error)
    if verbose or code == Exit.INTERNAL:
        console.trace(error)
    if not isinstance(error, Declined):
        console.warn(Text("error: ", style="bold red").append(_error_message(error), style="default"))
    return code


def _error_message(error: BaseException) -> str:
    if is_file_error(error):
        return f"cannot open or write {error.filename}: {error.strerror}"
    is_user_facing = isinstance(error, CliError | EngineError | UnreadableText)
    return str(error) if is_user_facing else f"{type(error).__name__}: {error}"


def run() -> None:
    """Run this process's command and exit."""
    sys.exit(main())
