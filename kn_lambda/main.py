"""Runs a command and returns the exit status. `--help` imports nothing, so it is fast."""

from __future__ import annotations

import sys

from kn_lambda.command_list import ALIASES, COMMANDS, overview

TYPE_CHECKING = False
if TYPE_CHECKING:
    from argparse import Namespace
    from collections.abc import Sequence


def main(argv: Sequence[str] | None = None) -> int:
    """Run a command and return the exit status."""
    argv = list(sys.argv[1:] if argv is None else argv)
    if argv[:1] == ["help"]:
        argv = [*argv[1:], "--help"]
    if not argv or argv[0] in ("-h", "--help"):
        return _print(overview())
    from kn_lambda import platform_code

    platform_code.add_to_import_path()
    if argv[0] == "--version":
        from kn_lambda.commands.version import overview as version

        return _print(version())
    if argv[0] == "__complete":  # Called by the shell completion scripts.
        from kn_lambda.commands.completion import print_suggestions

        return print_suggestions(argv[1:])
    from contextvars import copy_context

    return copy_context().run(_report_errors, argv)  # Hints remember the flags for this command only.


def _report_errors(argv: list[str]) -> int:
    from kn_lambda.errors import CommandError

    try:
        return _dispatch(argv)
    except CommandError as error:
        from kn_lambda.terminal.output import Output

        Output().error(error)
        return error.status


def _dispatch(argv: list[str]) -> int:
    command, arguments = _resolve_command(argv)
    _, target = COMMANDS[command]
    if not target:
        return _print(overview(command))
    if command in ("demo", "dev", "env", "run"):
        from kn_lambda.operating_system import require_unix

        require_unix(f"`kn-lambda {command}`")
    if command == "env":  # The remaining arguments belong to another program.
        from kn_lambda.commands.env import env

        return env(arguments)
    from kn_lambda.terminal.flags import build_parser
    from kn_lambda.terminal.hints import program_name, remember_invocation
    from kn_lambda.terminal.ignored_input import find_empty_arguments, reject_unclear_target
    from kn_lambda.terminal.output import Output

    # The arguments of another program are neither parsed nor checked.
    end = arguments.index("--") if command == "run" and "--" in arguments else len(arguments)
    arguments, remainder = arguments[:end], arguments[end:]
    parser = build_parser(command, program_name(sys.argv[0]))
    args = parser.parse_intermixed_args(arguments)
    if command == "run":
        if args.program or remainder == ["--"]:
            parser.error("put -- and then a command after the flags, such as: -- npm test")
        args.program = remainder
    remember_invocation(args)
    reject_unclear_target(command, arguments, args)
    for warning in find_empty_arguments(command, arguments):
        Output(colour=args.color).warn(warning)
    if not {"name", "names", "build", "all"}.isdisjoint(vars(args)):
        from kn_lambda.project.function_names import fill_default_name, reject_other_tenant

        reject_other_tenant(args)
        fill_default_name(args)
    return _run(target, args)


def _resolve_command(argv: list[str]) -> tuple[str, list[str]]:
    """Return the command and its arguments. Raises CommandError."""
    name = ALIASES.get(argv[0], argv[0])
    if name == "env" and (subcommand := " ".join(argv[:2])) in COMMANDS:
        return subcommand, argv[2:]  # Other subcommands belong to the engine.
    if name in COMMANDS and COMMANDS[name][1]:
        return name, argv[1:]
    if name in COMMANDS and (not argv[1:] or argv[1] in ("-h", "--help")):
        return name, []
    group_prefix = f"{name} " if name in COMMANDS else ""
    word = argv[1] if group_prefix else argv[0]
    command = ALIASES.get(f"{group_prefix}{word}", f"{group_prefix}{word}")
    if group_prefix and command in COMMANDS:
        return command, argv[2:]
    from difflib import get_close_matches

    from kn_lambda.errors import CommandError, Exit

    if word.startswith("-"):
        raise CommandError(f"{word} must come after the command", Exit.USAGE_ERROR, f"{group_prefix}--help")
    candidates = [
        candidate[len(group_prefix) :]
        for candidate in (*COMMANDS, *ALIASES)
        if candidate.startswith(group_prefix)
    ]
    matches = get_close_matches(word, candidates, 1)
    suggestion = f"; did you mean {matches[0]}?" if matches else ""
    raise CommandError(
        f'unknown command "{group_prefix}{word}"{suggestion}', Exit.USAGE_ERROR, f"{group_prefix}--help"
    )


def _run(target: str, args: Namespace) -> int:
    import os
    from importlib import import_module
    from io import TextIOWrapper

    from kn_lambda.errors import CommandError, Exit
    from kn_lambda.terminal.output import Output

    if isinstance(sys.stdout, TextIOWrapper):  # User data may contain lone surrogates.
        # Windows would write a pipe or a file in its legacy code page, which is not valid JSON.
        sys.stdout.reconfigure(
            encoding="utf-8" if sys.platform == "win32" else None, errors="backslashreplace"
        )
    output = Output(format=args.output, quiet=args.quiet, colour=args.color)
    module, _, function = target.partition(":")
    try:
        return int(
            getattr(import_module(f"kn_lambda.commands.{module}"), function)(args, output) or Exit.DONE
        )
    except CommandError:
        raise
    except KeyboardInterrupt as interrupt:
        output.info("\n".join(["", *map(str, interrupt.args)]))
        return Exit.INTERRUPTED
    except BrokenPipeError:  # The reading end of the pipe was closed.
        os.dup2(os.open(os.devnull, os.O_WRONLY), sys.stdout.fileno())
        return Exit.DONE
    except Exception as error:
        if args.verbose:  # Python itself would print the traceback without masking tokens.
            import traceback

            Output().info(traceback.format_exc().rstrip())
            return Exit.FAILED
        remedy = "this is a bug in kn-lambda; run it again with --verbose for details"
        output.error(CommandError(f"{type(error).__name__}: {error}", hint=remedy))
        return Exit.DEFECT


def _print(text: str) -> int:
    sys.stdout.write(f"{text}\n")
    return 0
