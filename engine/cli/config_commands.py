"""The config commands: list, set, get, rm."""

import argparse
import json
from collections.abc import Container, Iterable, Iterator
from typing import Any

from engine.cli import config_values as values
from engine.cli import configuration, terminal
from engine.cli.exit_codes import CliError, usage_error
from engine.cli.session import Session
from engine.values.paths import ABSENT


def assign(session: Session, assignments: Iterable[str], *, path: bool, secret_keys: Container[str]) -> None:
    """Set the values of `--config key=value` flags, without saving. Those of `secret_keys` are encrypted."""
    for name, text in _parse_assignments("--config", assignments):
        key = values.key_path(name, session.project.name)[0] if path else _key(session, name)
        _set(session, name, text, path=path, secret=key in secret_keys)


def list_values(session: Session, args: argparse.Namespace) -> int:
    """Print all values of the stack. Secrets are masked without --show-secrets."""
    stored = _effective_config(session)
    displayed = {
        key: values.reveal(value, session.decrypt) if args.show_secrets else values.masked(value)
        for key, value in sorted(stored.items())
    }
    if args.json:
        entries = {key: _entry(stored[key], value) for key, value in displayed.items()}
        if not args.show_secrets:  # like the Pulumi CLI, omit a value if any part of it is secret
            entries = {key: {"secret": True} if item["secret"] else item for key, item in entries.items()}
        session.terminal.echo(json.dumps(entries, indent=2))
        return 0
    prefix = f"{session.project.name}:"
    rows = [(key.removeprefix(prefix), values.text_of(value)) for key, value in displayed.items()]
    session.terminal.echo(terminal.table(("KEY", "VALUE"), rows))
    return 0


def set_value(session: Session, args: argparse.Namespace) -> int:
    """Set one value, given as argument, on the standard input or at a prompt."""
    text = args.value if args.value is not None else _prompt_value(session, args)
    _set(session, args.key, text, path=args.path, secret=args.secret, kind=args.type)
    session.file.save()
    return 0


def set_values(session: Session, args: argparse.Namespace) -> int:
    """Set several values at once, which is faster than one command for each."""
    if not (args.plaintext or args.secret):
        raise usage_error("no values were given: use --plaintext key=value or --secret key=value")
    for key, text in _parse_assignments("--plaintext", args.plaintext or ()):
        _set(session, key, text, path=args.path)
    for key, text in _parse_assignments("--secret", args.secret or ()):
        _set(session, key, text, path=args.path, secret=True)
    session.file.save()
    return 0


def get_value(session: Session, args: argparse.Namespace) -> int:
    """Print one value, decrypted."""
    key, path = _key_and_path(session, args)
    value = values.at(_effective_config(session).get(key, ABSENT), path)
    if value is ABSENT:
        raise CliError(f"configuration key '{args.key}' not found for stack '{session.stack.name}'")
    displayed = values.reveal(value, session.decrypt)
    session.terminal.echo(
        json.dumps(_entry(value, displayed), indent=2) if args.json else values.text_of(displayed)
    )
    return 0


def remove_value(session: Session, args: argparse.Namespace) -> int:
    """Remove one value. Succeeds if it does not exist."""
    key, path = _key_and_path(session, args)
    config = session.file.config
    if path and key in config:
        config[key] = values.without_value(config[key], path)
    else:
        config.pop(key, None)
    session.file.save()
    return 0


def _parse_assignments(flag: str, assignments: Iterable[str]) -> Iterator[tuple[str, str]]:
    for assignment in assignments:
        key, separator, text = assignment.partition("=")
        if not (key and separator):
            raise usage_error(f"{flag} {assignment!r}: expected key=value")
        yield key, text


def _set(
    session: Session,
    name: str,
    text: str,
    *,
    path: bool = False,
    secret: bool = False,
    kind: str | None = None,
) -> None:
    key, inner_path = values.key_path(name, session.project.name) if path else (_key(session, name), ())
    value: Any = text
    if secret:
        value = values.secure(session.encrypt(text))
    elif kind is not None:
        value = values.parse_typed(text, kind)
    elif inner_path:
        value = values.coerce(text)
    session.file.config[key] = values.with_value(session.file.config.get(key), inner_path, value)


def _key_and_path(session: Session, args: argparse.Namespace) -> tuple[str, tuple[str | int, ...]]:
    return values.key_path(args.key, session.project.name) if args.path else (_key(session, args.key), ())


def _key(session: Session, text: str) -> str:
    return values.full_key(text, session.project.name)


def _prompt_value(session: Session, args: argparse.Namespace) -> str:
    if not session.terminal.interactive:
        return session.terminal.read_stdin().rstrip("\n")
    return session.terminal.ask_secret("value: ") if args.secret else session.terminal.ask("value: ")


def _effective_config(session: Session) -> dict[str, Any]:
    """Return the values that a program gets, by full key: the stack's, and the project's own."""
    project = session.project
    return configuration.with_defaults(project.name, project.config, session.file.config)


def _entry(value: Any, displayed: Any) -> dict[str, Any]:
    """Return the JSON form of a value. `displayed` is the value with its secrets decrypted."""
    text = values.text_of(displayed)
    structure = {"objectValue": json.loads(text)} if isinstance(displayed, dict | list) else {}
    return {"value": text, **structure, "secret": values.contains_secure(value)}
