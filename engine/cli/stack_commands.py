"""The stack commands: show, ls, init, rm, rename, select, export, import, output, history, and cancel."""

import argparse
import datetime
import json
import shlex
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from engine.cli import config_values, confirmation, terminal, times
from engine.cli.exit_codes import CliError, usage_error
from engine.cli.session import Session
from engine.reporting.masking import MASK
from engine.state import urns
from engine.state.checkpoint import number
from kn_common import textfiles
from kn_common.atomic_files import write_atomically


def show(session: Session, args: argparse.Namespace) -> int:
    """Print the stack's resources as a tree, and its outputs."""
    stack = session.stack
    if args.show_name:
        session.terminal.echo(session.existing.name)
        return 0
    exported = session.stacks.export(stack)["deployment"]
    resources = exported.get("resources") or []
    echo = session.terminal.echo
    echo(f"Current stack is {stack.name}:")
    _show_manifest(session, exported)
    echo(f"Current stack resources ({len(resources)}):")
    echo(
        terminal.table(("    TYPE", "NAME"), _resource_rows(resources, urn=args.show_urns))
        if resources
        else "    none"
    )
    echo()
    return output(
        session, argparse.Namespace(name=None, json=False, shell=False, show_secrets=args.show_secrets)
    )


def ls(session: Session, args: argparse.Namespace) -> int:
    """Print the stacks of the project, or of all projects."""
    project = None if args.all else (args.project or session.project.name)
    selected = "" if args.all else session.selection.get()
    summaries = session.stacks.list_stacks(project)
    if args.json:
        session.terminal.echo(
            json.dumps([_summary(item, selected, args.all) for item in summaries], indent=2)
        )
        return 0
    now = datetime.datetime.now(datetime.UTC)
    rows = []
    for item in summaries:
        name = str(item.ref) if args.all else item.ref.name + ("*" if item.ref.name == selected else "")
        updated = (
            "in progress" if item.locked else times.ago(item.last_update, now) if item.last_update else "n/a"
        )
        count = "n/a" if item.last_update is None else str(item.resource_count)
        rows.append((name, updated, count))
    session.terminal.echo(terminal.table(("NAME", "LAST UPDATE", "RESOURCE COUNT"), rows))
    return 0


def init(session: Session, args: argparse.Namespace) -> int:
    """Create an empty stack with a salt record, and select it."""
    stack = session.stack
    if session.exists(stack):
        raise CliError(f"stack '{stack.name}' already exists")
    session.init()
    if not args.no_select:
        session.selection.put(stack.name)
    session.terminal.echo(f"Created stack '{stack.name}'")
    return 0


def rm(session: Session, args: argparse.Namespace) -> int:
    """Remove a stack and its file. Requires --force if the stack has resources."""
    stack = session.existing
    warning = f"This will permanently remove the '{stack.name}' stack!"
    confirmation.ask_for_name(session.terminal, warning, stack.name, yes=args.yes)
    session.remove_stack(stack, force=args.force, keep_file=args.preserve_config)
    session.terminal.echo(f"Stack '{stack.name}' has been removed!")
    return 0


def rename(session: Session, args: argparse.Namespace) -> int:
    """Rename the stack, its file and the selection."""
    stack, new = session.stack, session.parse_stack_name(args.new_name)
    file, target = session.project.stack_file(stack.name), session.project.stack_file(new.name)
    if target.exists():
        raise CliError(f"{target} already exists and would be overwritten; remove it first")
    session.stacks.rename(stack, new)
    if file.exists():
        file.rename(target)
    if session.selection.get() == stack.name:
        session.selection.put(new.name)
    session.terminal.echo(f"Renamed {stack.name} to {new.name}")
    return 0


def select(session: Session, args: argparse.Namespace) -> int:
    """Select the stack for commands without --stack."""
    if args.create and not session.exists(session.stack):
        return init(session, argparse.Namespace(no_select=False))
    session.selection.put(session.existing.name)
    return 0


def unselect(session: Session, _: argparse.Namespace) -> int:
    """Clear the stack selection."""
    session.selection.put("")
    return 0


def export(session: Session, args: argparse.Namespace) -> int:
    """Print the deployment, or write it to a file. Secrets stay encrypted without --show-secrets."""
    engine = session.engine if args.show_secrets else session.stacks
    deployment = engine.export(session.stack, show_secrets=args.show_secrets)
    text = json.dumps(deployment, indent=4, ensure_ascii=False)
    if args.file:
        write_atomically(Path(args.file), text + "\n")
    else:
        session.terminal.out.file.write(text + "\n")
    return 0


def import_deployment(session: Session, args: argparse.Namespace) -> int:
    """Replace the state with an exported deployment, from a file or the standard input."""
    try:
        text = textfiles.read(Path(args.file)) if args.file else session.terminal.read_stdin()
        deployment = json.loads(text, parse_float=number)
    except ValueError as error:
        raise usage_error(f"the deployment is not valid JSON: {error}") from error
    if not isinstance(deployment, dict):
        raise usage_error("the deployment is not a JSON object; use a file written by `stack export`")
    # Importing secrets needs the passphrase, to check that they can be decrypted.
    engine = session.engine if '"plaintext"' in text or '"salt"' in text else session.stacks
    for warning in engine.import_deployment(session.stack, deployment, force=args.force):
        session.terminal.warn(f"warning: {warning}")
    session.terminal.echo("Import complete.")
    return 0


def output(session: Session, args: argparse.Namespace) -> int:
    """Print the stack's outputs, or one of them. Secrets are masked without --show-secrets."""
    stack = session.existing
    outputs = (session.engine if session.state_salt else session.stacks).outputs(stack)
    hidden = frozenset() if args.show_secrets else outputs.secret_names
    visible = {name: MASK if name in hidden else value for name, value in sorted(outputs.values.items())}
    echo = session.terminal.echo
    if args.name is not None:
        if args.name not in visible:
            raise CliError(f"current stack does not have output property '{args.name}'")
        output_value = visible[args.name]
        echo(json.dumps(output_value, indent=2) if args.json else config_values.text_of(output_value))
    elif args.json:
        echo(json.dumps(visible, indent=2))
    elif args.shell:
        for name, value in visible.items():
            echo(f"{name}={shlex.quote(config_values.text_of(value))}")
    else:
        _print_output_table(session, visible)
    return 0


def history(session: Session, args: argparse.Namespace) -> int:
    """Print the stack's finished operations, newest first."""
    stack = session.existing
    entries = session.stacks.history(stack, page_size=args.page_size, page=args.page)
    if args.json:
        body = [_history_entry(session, entry, args.show_secrets) for entry in entries]
        session.terminal.echo(json.dumps(body, indent=2))
        return 0
    if not entries:
        session.terminal.echo(
            "Stack has never been updated"
            if args.page == 1
            else f"No stack updates found on page '{args.page}'"
        )
    for entry in entries:
        session.terminal.echo(_history_text(entry, full_dates=args.full_dates))
    return 0


def cancel(session: Session, args: argparse.Namespace) -> int:
    """Delete the stack's lock. Does not stop the operation that holds it."""
    stack = session.existing
    if session.terminal.interactive:
        warning = f"This will irreversibly cancel the currently running update for '{stack.name}'!"
        confirmation.ask_for_name(session.terminal, warning, stack.name, yes=args.yes)
    session.stacks.cancel(stack)
    session.terminal.echo(f"The currently running update for '{stack.name}' has been canceled!")
    return 0


def _show_manifest(session: Session, deployment: Mapping[str, Any]) -> None:
    manifest = deployment.get("manifest") or {}
    if manifest.get("time"):
        updated_at = datetime.datetime.fromisoformat(manifest["time"][:19] + "+00:00")
        now = datetime.datetime.now(datetime.UTC)
        session.terminal.echo(f"    Last updated: {times.ago(updated_at, now)} ({manifest['time']})")
        session.terminal.echo(f"    Pulumi version used: {manifest.get('version') or 'unknown'}")


def _resource_rows(resources: list[Mapping[str, Any]], *, urn: bool) -> list[tuple[str, str]]:
    children: dict[str, list[Mapping[str, Any]]] = {}
    known = {raw["urn"] for raw in resources}
    for raw in resources:
        parent = raw.get("parent") or ""
        children.setdefault(parent if parent in known else "", []).append(raw)
    rows: list[tuple[str, str]] = []

    def add(raw: Mapping[str, Any], prefix: str, child_prefix: str) -> None:
        name = raw["urn"] if urn else urns.parse(raw["urn"]).name
        rows.append((f"    {prefix}{raw['type']}", name))
        child_resources = children.get(raw["urn"], [])
        for child in child_resources:
            last = child is child_resources[-1]
            add(child, child_prefix + ("└─ " if last else "├─ "), child_prefix + ("   " if last else "│  "))

    for root in children.get("", []):
        add(root, "", "")
    return rows


def _summary(item: Any, selected: str, qualified: bool) -> dict[str, Any]:
    updated = {"lastUpdate": times.iso(item.last_update)} if item.last_update else {}
    resource_count = {"resourceCount": item.resource_count} if item.last_update else {}
    return {
        "name": item.ref.full_name if qualified else item.ref.name,
        "current": item.ref.name == selected,
        **updated,
        "updateInProgress": item.locked,
        **resource_count,
    }


def _print_output_table(session: Session, outputs: Mapping[str, Any]) -> None:
    if not outputs:
        session.terminal.echo("Current stack outputs (0):\n    No output values currently in this stack")
        return
    rows = [(f"    {name}", config_values.text_of(value)) for name, value in outputs.items()]
    session.terminal.echo(f"Current stack outputs ({len(outputs)}):")
    session.terminal.echo(terminal.table(("    OUTPUT", "VALUE"), rows))


def _history_entry(session: Session, entry: Mapping[str, Any], show_secrets: bool) -> dict[str, Any]:
    config: dict[str, dict[str, Any]] = {}
    for key, value in (entry.get("config") or {}).items():
        secret = config_values.contains_secure(value)
        if secret and not show_secrets:
            config[key] = {"secret": True}
        else:
            config[key] = {
                "value": config_values.text_of(config_values.reveal(value, session.decrypt)),
                "secret": secret,
            }
    timestamps = {
        name: times.iso(datetime.datetime.fromtimestamp(entry[name], datetime.UTC))
        for name in ("startTime", "endTime")
    }
    return {**entry, **timestamps, "config": config}


def _history_text(entry: Mapping[str, Any], *, full_dates: bool) -> str:
    counts = entry.get("resourceChanges") or {}
    started = datetime.datetime.fromtimestamp(entry["startTime"], datetime.UTC)
    now = datetime.datetime.now(datetime.UTC)
    when = started.strftime("%Y-%m-%d %H:%M:%S +0000 UTC") if full_dates else times.ago(started, now)
    change_counts = "".join(
        f"{sign}{counts.get(op, 0)}" for sign, op in (("+", "create"), ("-", "delete"), ("~", "update"))
    )
    environment = [
        f"    {key}: {value}" for key, value in sorted((entry.get("environment") or {}).items()) if value
    ]
    lines = [
        f"Version: {entry.get('version', 0)}",
        f"UpdateKind: {entry['kind']}",
        f"Status: {entry['result']}",
        f"Message: {entry.get('message', '')}",
        f"{change_counts} {counts.get('same', 0)} Updated {when} took "
        f"{entry['endTime'] - entry['startTime']}s",
        *environment,
        "",
    ]
    return "\n".join(lines)
