"""The flags as data: names, help texts and value types."""

import argparse
from collections.abc import Mapping
from dataclasses import dataclass, field
from typing import Any, Final

from engine.cli.times import seconds


@dataclass(frozen=True)
class Flag:
    """One flag: its names, its help text, and further arguments for argparse's `add_argument`."""

    words: tuple[str, ...]
    help: str
    settings: Mapping[str, Any] = field(default_factory=dict)


def positive(text: str) -> int:
    """Parse a positive integer. Raises ArgumentTypeError if the value is invalid."""
    if not (text.isascii() and text.isdigit() and int(text)):
        raise argparse.ArgumentTypeError(f"{text!r} is not a positive integer")
    return int(text)


def switch(words: str, help_: str) -> Flag:
    """Return a flag without a value. `words` has its names, separated by spaces."""
    return Flag(tuple(words.split()), help_, {"action": "store_true"})


def value(words: str, metavar: str, help_: str, **settings: Any) -> Flag:
    """Return a flag with one value."""
    return Flag(tuple(words.split()), help_, {"metavar": metavar, **settings})


def values(words: str, metavar: str, help_: str) -> Flag:
    """Return a flag that may be repeated."""
    return Flag(tuple(words.split()), f"{help_}; may be repeated", {"metavar": metavar, "action": "append"})


GLOBAL: Final = (
    value("-s --stack", "NAME", "the stack name (default: PULUMI_STACK, or else the selected stack)"),
    value("-C --cwd", "FOLDER", "run as if started in this folder"),
    value(
        "--backend",
        "URL",
        "the state backend (default: PULUMI_BACKEND_URL, or else the backend in Pulumi.yaml)",
    ),
    value("--config-file", "FILE", "read the configuration from this file instead of the stack's file"),
    Flag(("--color",), "colorize output (default auto)", {"choices": ["always", "never", "auto"]}),
    switch("--non-interactive", "disable prompts and the live progress display"),
    switch("-v --verbose", "show stack traces of errors"),
)

OPERATION: Final = (
    values("-c --config", "KEY=VALUE", "configuration to use and save in the stack's file"),
    switch("--config-path", "treat the keys of --config as paths into maps and lists"),
    values("-t --target", "URN", "change only these resources; `*` and `**` are wildcards"),
    switch("--target-dependents", "include the resources that depend on targets"),
    values("-x --exclude", "URN", "leave these resources unchanged"),
    switch("--exclude-dependents", "also leave the dependents of excluded resources unchanged"),
    switch("--expect-no-changes", "fail if there are changes (exit code 7)"),
    value("-m --message", "TEXT", "a message for the stack's history", default=""),
    value("-p --parallel", "N", "maximum number of concurrent provider calls", type=positive),
    value("--lock-timeout", "TIME", "wait this long for a locked stack (30s, 5m)", type=seconds, default=0.0),
    switch("--diff", "show every changed property, old and new, and the reasons for replacements"),
    switch("-j --json", "print engine events as JSON, one object per line"),
    switch("--show-config", "show the configuration first"),
    switch("--show-reads", "show resources that are only read"),
    switch("--show-replacement-steps", "show the create and delete steps of replacements"),
    switch("--show-sames", "show unchanged resources"),
    switch("--suppress-outputs", "do not show the stack's outputs"),
    switch("--urns", "show URNs instead of types and names"),
    switch("-d --debug", "show debug messages"),
    switch("--suppress-progress", "ignored; accepted for compatibility with the Pulumi CLI"),
    Flag(
        ("--suppress-permalink",),
        "ignored; accepted for compatibility with the Pulumi CLI",
        {"nargs": "?", "metavar": "true"},
    ),
)

CONFIRMATION: Final = (
    switch("-y --yes", "proceed after the preview without confirmation"),
    switch("-f --skip-preview", "skip the preview and the confirmation"),
    switch("--preview-only", "stop after the preview"),
)

CHANGING: Final = (
    Flag(
        ("-r", "--refresh"),
        "refresh the state from the live resources first",
        {"nargs": "?", "const": "true", "default": "", "choices": ["true", "false"]},
    ),
    switch(
        "--continue-on-error",
        "after a failure, continue with the resources that do not depend on the failed one",
    ),
)

UPDATING: Final = (
    values("--replace", "URN", "replace these resources"),
    values("--target-replace", "URN", "shorthand for --target and --replace"),
)

ABSENT: Final = {"refresh": "", "replace": (), "target_replace": (), "continue_on_error": False}
"""Defaults of the CHANGING and UPDATING flags, for operations that do not accept them."""

REFRESH: Final = (switch("--clear-pending-creates", "clear the pending creates of interrupted updates"),)

DESTROY: Final = (
    switch("--run-program", "run the program first, so that its hooks are registered"),
    switch("--remove", "remove the stack and its configuration file afterwards"),
)

JSON: Final = switch("-j --json", "print JSON")
SHOW_SECRETS: Final = switch("--show-secrets", "do not mask secrets")
YES: Final = switch("-y --yes", "skip the confirmation prompt")
PATH: Final = switch("--path", "treat the key as a path into a map or list, such as a.b[0]")
SECRETS_PROVIDER: Final = Flag(
    ("--secrets-provider",),
    "the secrets provider; only passphrase is supported",
    {"choices": ["default", "passphrase"]},
)
STACK_NAME: Final = Flag(
    ("name",), "the stack name, as an alternative to --stack", {"nargs": "?", "metavar": "stack-name"}
)
KEY: Final = Flag(("key",), "<name> or <namespace>:<name>")

CONFIG_SET: Final = (
    KEY,
    Flag(("value",), "the value (default: read from standard input)", {"nargs": "?"}),
    PATH,
    switch("--secret", "encrypt the value"),
    switch("--plaintext", "do not encrypt the value (the default)"),
    Flag(("--type",), "save the value as this type", {"choices": ["string", "bool", "int", "float"]}),
)

CONFIG_SET_ALL: Final = (
    values("--plaintext", "KEY=VALUE", "a value to store in plain text"),
    values("--secret", "KEY=VALUE", "a value to encrypt"),
    PATH,
)

EXPORT: Final = (
    value("--file", "FILE", "write to this file instead of standard output", default=""),
    SHOW_SECRETS,
)

IMPORT: Final = (
    value("--file", "FILE", "read this file instead of standard input", default=""),
    switch(
        "-f --force", "import even if the deployment fails the integrity check or belongs to another stack"
    ),
)

OUTPUT: Final = (
    Flag(("name",), "print only this output", {"nargs": "?", "metavar": "property-name"}),
    JSON,
    switch("--shell", "print the outputs as shell variable assignments"),
    SHOW_SECRETS,
)

HISTORY: Final = (
    JSON,
    switch("--full-dates", "show full dates instead of relative times"),
    value("--page", "N", "the page number (default 1)", type=positive, default=1),
    value("--page-size", "N", "entries per page (default 10)", type=positive, default=10),
    SHOW_SECRETS,
)

STATE_EDIT: Final = (
    Flag(
        ("urns",),
        "resource URNs, as listed by `stack --show-urns`",
        {"nargs": "*", "metavar": "resource-urn"},
    ),
    switch("--all", "select all resources"),
    YES,
)

STATE_REMOVE: Final = (
    switch("--force", "also remove protected resources"),
    switch("--target-dependents", "also remove dependent resources"),
)

LS: Final = (
    switch("-a --all", "list the stacks of all projects"),
    value("--project", "NAME", "list the stacks of this project", default=""),
    JSON,
)

RM: Final = (
    STACK_NAME,
    YES,
    switch("-f --force", "remove the stack even if it has resources; they are not deleted"),
    switch("--preserve-config", "keep the stack's configuration file"),
)

MANIFESTS: Final = (
    Flag(("folder",), "the output folder; created if needed", {"metavar": "folder"}),
    switch("-a --all", "export all stacks of the project, each into its own folder"),
    value(
        "--project",
        "NAME",
        "export the stacks of this project instead, such as the project of the functions",
        default="",
    ),
    value("--secret-store", "NAME", "replace Secrets with ExternalSecrets that use this store", default=""),
    switch("--show-secrets", "write Secrets in plain text"),
)
