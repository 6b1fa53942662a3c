"""Defines the commands and their aliases, which match Pulumi's where both exist.

`main` runs them. docs/reference/engine-cli.md has examples, which a test parses.
"""

import argparse
import difflib
import functools
from dataclasses import dataclass
from typing import Any, Final, NoReturn

from engine.cli import flags
from engine.cli.exit_codes import usage_error
from engine.cli.flags import Flag

DEFAULTS: Final = {
    "stack": "",
    "cwd": "",
    "backend": "",
    "color": "auto",
    "non_interactive": False,
    "verbose": False,
    "config_file": "",
    "secret_keys": (),  # has no flag; see `main`
}
"""Default values of the global flags."""


class Parser(argparse.ArgumentParser):
    """An argument parser that raises CliError and does not accept abbreviated flags."""

    def __init__(self, *args: object, **kwargs: object) -> None:
        super().__init__(*args, **{"allow_abbrev": False, **kwargs})  # type: ignore[arg-type]

    def parse_args(self, args: Any = None, namespace: Any = None) -> Any:
        """Return the namespace. Unknown arguments are reported with the subcommand's usage."""
        parsed, unknown = self.parse_known_args(args, namespace)
        parser: Parser = parsed.parser
        parser._assign_trailing_positionals(parsed, unknown)
        if unknown:
            parser.error(f"unrecognized arguments: {' '.join(unknown)}{parser.suggest(unknown[0])}")
        return parsed

    def _assign_trailing_positionals(self, parsed: Any, unknown: list[str]) -> None:
        """Assign arguments after a flag to optional positional ones.

        argparse considers these missing when it reads the flag.
        """
        for action in self._actions:
            absent = (
                action.nargs == "?" and not action.option_strings and getattr(parsed, action.dest) is None
            )
            if absent and unknown and not unknown[0].startswith("-"):
                setattr(parsed, action.dest, unknown.pop(0))

    def suggest(self, word: str) -> str:
        """Return a suggestion for a mistyped flag, or an empty string if no flag is similar."""
        matches = difflib.get_close_matches(word, self._option_string_actions, 1)
        return f"; did you mean {matches[0]}?" if matches else ""

    def error(self, message: str) -> NoReturn:
        """Raise a usage error."""
        raise usage_error(f"{message}\n{self.format_usage().rstrip()}\nSee `{self.prog} --help`")


@dataclass(frozen=True)
class _Command:
    name: str
    text: str
    flags: tuple[Flag, ...] = ()
    aliases: tuple[str, ...] = ()
    exclusive: tuple[str, ...] = ()
    """Mutually exclusive flags."""


_OPERATIONS: Final = (
    _Command(
        "up",
        "create or update the resources in a stack",
        (*flags.OPERATION, *flags.CONFIRMATION, *flags.CHANGING, *flags.UPDATING),
        ("update",),
    ),
    _Command(
        "preview",
        "show what `up` would do",
        (*flags.OPERATION, *flags.CHANGING, *flags.UPDATING),
        ("pre",),
    ),
    _Command(
        "refresh",
        "refresh the state from the live resources",
        (*flags.OPERATION, *flags.CONFIRMATION, *flags.REFRESH),
    ),
    _Command(
        "destroy",
        "delete all resources in a stack",
        (*flags.OPERATION, *flags.CONFIRMATION, *flags.CHANGING, *flags.DESTROY),
        ("down", "dn"),
    ),
)

_SHARED: Final = (
    ("export", _Command("export", "export the stack's state", flags.EXPORT)),
    ("import", _Command("import", "replace the stack's state with an exported state", flags.IMPORT)),
    ("outputs", _Command("output", "print the stack's outputs", flags.OUTPUT)),
    ("history", _Command("history", "print the stack's update history", flags.HISTORY, ("hist",))),
)
"""Subcommands of `stack` that are also top-level commands, with their top-level names."""

_STACK: Final = (
    _Command("ls", "list stacks", flags.LS, ("list",)),
    _Command(
        "init",
        "create an empty stack and select it",
        (
            flags.STACK_NAME,
            flags.SECRETS_PROVIDER,
            flags.switch("--no-select", "do not select the new stack"),
        ),
        ("new", "create"),
    ),
    _Command("rm", "remove a stack, its history and its configuration file", flags.RM, ("remove",)),
    _Command(
        "rename",
        "rename a stack",
        (Flag(("new_name",), "the new stack name", {"metavar": "new-stack-name"}),),
    ),
    _Command(
        "select",
        "select the current stack",
        (
            flags.STACK_NAME,
            flags.SECRETS_PROVIDER,
            flags.switch("-c --create", "create the stack if it does not exist"),
        ),
    ),
    _Command("unselect", "clear the current stack selection"),
    *(command for _, command in _SHARED),
)

_STATE: Final = (
    _Command("protect", "protect resources against deletion", flags.STATE_EDIT),
    _Command("unprotect", "allow the deletion of resources", flags.STATE_EDIT),
    _Command(
        "remove",
        "remove resources from the state without deleting them",
        (*flags.STATE_EDIT, *flags.STATE_REMOVE),
        ("rm", "delete"),
    ),
)

_CONFIG: Final = (
    _Command("ls", "list configuration values", (flags.JSON, flags.SHOW_SECRETS), ("list",)),
    _Command("set", "set a configuration value", flags.CONFIG_SET, exclusive=("--secret", "--plaintext")),
    _Command("set-all", "set several configuration values", flags.CONFIG_SET_ALL),
    _Command("get", "print a configuration value, decrypted", (flags.KEY, flags.PATH, flags.JSON)),
    _Command("rm", "remove a configuration value", (flags.KEY, flags.PATH), ("remove",)),
)

_GROUPS: Final = (  # the last item says whether a subcommand is required
    (
        _Command(
            "stack",
            "manage stacks; without a subcommand, show a stack's resources and outputs",
            (
                flags.SHOW_SECRETS,
                flags.switch("-u --show-urns", "show URNs instead of names"),
                flags.switch("--show-name", "print only the stack name"),
            ),
        ),
        _STACK,
        False,
    ),
    (_Command("state", "edit the resources in the stack's state"), _STATE, True),
    (
        _Command(
            "config",
            "manage configuration; without a subcommand, list the values",
            (flags.JSON, flags.SHOW_SECRETS),
        ),
        _CONFIG,
        False,
    ),
)


@functools.cache
def parser(prog: str) -> Parser:
    """Return the parser. The namespace has the full command in `command`, such as `stack ls`.

    Cached, because creating it takes longer than most commands.
    """
    text = "Deploy Pulumi programs in process, using Pulumi's state format."
    root = Parser(prog=prog, description=text, parents=[_global_flags_parser()])
    commands = root.add_subparsers(metavar="command", required=True)
    for command in _OPERATIONS:
        _add_command(commands, command).set_defaults(**_missing_flag_defaults(command))
    _add_command(commands, _Command("cancel", "release a stack's lock", (flags.STACK_NAME, flags.YES)))
    _add_command(
        commands, _Command("manifests", "export the stack's Kubernetes objects as manifests", flags.MANIFESTS)
    )
    for command, members, required in _GROUPS:
        group = _add_command(commands, command)
        if required:
            group.set_defaults(command="")
        inner = group.add_subparsers(metavar="command", required=required)
        for member in members:
            _add_command(inner, member, f"{command.name} {member.name}")
    for name, command in _SHARED:
        meaning = f"stack {command.name}"
        short = _Command(name, f"{command.text}; short for `{meaning}`", command.flags)
        _add_command(commands, short, meaning)
    return root


def _global_flags_parser() -> Parser:
    # Every command also accepts the global flags. Suppressing the defaults preserves flags that precede the
    # command.
    common = Parser(add_help=False, argument_default=argparse.SUPPRESS)
    group = common.add_argument_group("global flags")
    for flag in flags.GLOBAL:
        group.add_argument(*flag.words, help=flag.help, **flag.settings)
    return common


def _add_command(
    commands: "argparse._SubParsersAction[Parser]", command: _Command, full_name: str = ""
) -> Parser:
    text = command.text
    subparser = commands.add_parser(
        command.name,
        help=text,
        description=f"{text[0].upper()}{text[1:]}.",
        parents=[_global_flags_parser()],
        aliases=command.aliases,
    )
    subparser.set_defaults(command=full_name or command.name, parser=subparser)
    exclusive_group = subparser.add_mutually_exclusive_group() if command.exclusive else subparser
    for flag in command.flags:
        target = exclusive_group if set(flag.words) & set(command.exclusive) else subparser
        target.add_argument(*flag.words, help=flag.help, **flag.settings)
    return subparser


def _missing_flag_defaults(command: _Command) -> dict[str, object]:
    flag_names = {word.lstrip("-").replace("-", "_") for flag in command.flags for word in flag.words}
    return {name: value for name, value in flags.ABSENT.items() if name not in flag_names}
