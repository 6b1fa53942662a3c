"""The entry point: runs a command and returns its exit code."""

import argparse
import os
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path
from typing import Final

from rich.text import Text

from engine.cli import arguments, config_commands, manifest_commands, stack_commands, state_commands, terminal
from engine.cli import providers as registry
from engine.cli.exit_codes import CliError, Declined, Exit, exit_code, is_about_a_file, misused
from engine.cli.session import Given, Session
from engine.cli.terminal import Terminal
from engine.errors import EngineError
from engine.provider import ProviderFactory
from textfiles import UnreadableText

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
"""The functions of the commands in `arguments`."""


def own_command(env: Mapping[str, str]) -> str:
    """Return the command that people type for this program: another one may have started it."""
    return env.get("ENGINE_COMMAND", MODULE)


def main(
    argv: Sequence[str] | None = None,
    *,
    env: Mapping[str, str] | None = None,
    providers: Mapping[str, ProviderFactory] | None = None,
    prog: str = "",
) -> int:
    """Run one command and return its exit code. `providers` are added to the built-in ones.

    Uses the process's standard streams. Operations change its working folder while they run.
    """
    env = os.environ if env is None else env
    talk = terminal.connect(env, color="auto", non_interactive=True)
    verbose = False
    try:
        args = arguments.parser(prog or own_command(env)).parse_args(
            argv, argparse.Namespace(**arguments.DEFAULTS)
        )
        verbose = args.verbose
        talk = terminal.connect(env, color=args.color, non_interactive=args.non_interactive)
        return int(_run(args, env, talk, {**registry.factories(), **(providers or {})}))
    except SystemExit as error:  # argparse, after --help
        return int(error.code or 0)
    # The top level: every error becomes a message for the user and an exit code.
    except (Exception, KeyboardInterrupt) as error:
        return int(reported(error, talk, verbose=verbose))


def _run(
    args: argparse.Namespace, env: Mapping[str, str], talk: Terminal, providers: Mapping[str, ProviderFactory]
) -> int:
    folder = _folder(args.cwd)
    named = getattr(args, "name", None) if args.command in _TAKES_STACK else None
    given = Given(stack=named or args.stack, backend=args.backend, config_file=args.config_file)
    session = Session(folder, given, env, talk, providers)
    try:
        return COMMANDS[args.command](session, args)
    finally:
        for factory in providers.values():
            if isinstance(factory, registry.LazyFactory):
                factory.close()


_TAKES_STACK: Final = frozenset({"cancel", "stack init", "stack rm", "stack select"})
"""Commands whose positional argument is a stack's name."""


def _folder(given: str) -> Path:
    folder = Path(given).expanduser().absolute() if given else Path.cwd()
    if not folder.is_dir():
        raise misused(f"--cwd {given}: no such folder")
    return folder


def reported(error: BaseException, talk: Terminal, *, verbose: bool) -> Exit:
    """Print an error for the user, and return the exit code."""
    code = exit_code(error)
    if verbose or code == Exit.INTERNAL:
        talk.trace(error)
    if not isinstance(error, Declined):
        talk.warn(Text("error: ", style="bold red").append(_text(error), style="default"))
    return code


def _text(error: BaseException) -> str:
    if is_about_a_file(error):
        return f"cannot open or write {error.filename}: {error.strerror}"
    is_for_users = isinstance(error, CliError | EngineError | UnreadableText)
    return str(error) if is_for_users else f"{type(error).__name__}: {error}"


def run() -> None:
    """Run this process's command and exit."""
    sys.exit(main())
