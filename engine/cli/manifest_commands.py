"""The `manifests` command: writes a stack's Kubernetes objects as files for a Git repository.

It omits objects with a secret value, resources of other packages, objects that are only read, patches, and
Jobs with `ttlSecondsAfterFinished`, which would run again. Files with plain-text Secrets are readable only by
their owner.
"""

import argparse
from collections.abc import Mapping
from pathlib import Path
from typing import TYPE_CHECKING

from engine import StackRef
from engine.cli.exit_codes import CliError, no_such_stack, usage_error
from engine.cli.session import Session
from kn_common import textfiles
from kn_common.atomic_files import PRIVATE, write_atomically

if TYPE_CHECKING:
    from engine.kubernetes.yaml.export import Export


def write(session: Session, args: argparse.Namespace) -> int:
    """Write the manifests of one or all stacks of a project into a folder. Needs no cluster."""
    folder = Path(args.folder).expanduser()
    folder = folder if folder.is_absolute() else session.folder / folder
    if args.all:
        return _write_all(session, args, args.project or session.project.name, folder)
    name = session.stack_name.rpartition("/")[2]
    return _write_one(session, args, StackRef(args.project, name) if args.project else session.stack, folder)


def _write_all(session: Session, args: argparse.Namespace, project: str, folder: Path) -> int:
    from engine.kubernetes.yaml.export import KUSTOMIZATION, kustomization

    names = session.stacks.stacks(project)
    exports = {name: _export_stack(session, args, StackRef(project, name)) for name in names}
    non_empty = sorted(name for name, export in exports.items() if export.files)
    if not non_empty:
        raise CliError(f"no stack in the project {project!r} has Kubernetes objects to write")
    for stale_folder in (folder / name for name in _previous_export_files(folder) - set(non_empty)):
        if stale_folder.is_dir():
            _replace_files(stale_folder, {}, private=False)
    _replace_files(folder, {KUSTOMIZATION: kustomization(non_empty, f"{project}/*")}, private=False)
    for name in non_empty:
        _replace_files(folder / name, exports[name].files, private=args.show_secrets)
    _print_summary(session, sum(len(exports[name].files) - 1 for name in non_empty), folder, exports)
    return 0


def _write_one(session: Session, args: argparse.Namespace, stack: StackRef, folder: Path) -> int:
    if not session.exists(stack):
        raise no_such_stack(stack.name)
    export = _export_stack(session, args, stack)
    if not export.files:
        raise CliError(
            f"stack '{stack.name}' has no Kubernetes objects to write: {_empty_export_reason(export)}"
        )
    _replace_files(folder, export.files, private=args.show_secrets)
    _print_summary(session, len(export.files) - 1, folder, {stack.name: export})
    return 0


def _export_stack(session: Session, args: argparse.Namespace, stack: StackRef) -> "Export":
    from engine.kubernetes.yaml.export import ExportError, export
    from engine.kubernetes.yaml.secret_store import SecretStore

    try:
        store = SecretStore.parse(args.secret_store) if args.secret_store else None
    except ValueError as error:
        raise usage_error(
            f"invalid --secret-store {args.secret_store!r}: expected the name of a ClusterSecretStore, or "
            "SecretStore/<name>"
        ) from error
    stacks = session.unlocked_stacks if args.show_secrets else session.stacks
    deployment = stacks.export(stack, show_secrets=args.show_secrets)["deployment"]
    try:
        return export(deployment, stack=stack.name, store=store, plain=args.show_secrets)
    except ExportError as error:
        raise CliError(str(error)) from error


def _replace_files(folder: Path, files: Mapping[str, str], *, private: bool) -> None:
    """Write the files, and delete stale files from an earlier export.

    With `private`, only the owner can read the files, because they contain secrets.
    """
    stale = {entry for entry in _previous_export_files(folder) if entry.endswith(".yaml")}
    folder.mkdir(parents=True, exist_ok=True)
    for name, text in files.items():
        write_atomically(folder / name, text, PRIVATE if private else 0o666)
    for name in stale - files.keys():
        (folder / name).unlink(missing_ok=True)


def _previous_export_files(folder: Path) -> set[str]:
    """Return the files of an earlier export. Raises CliError if another program wrote the folder."""
    from engine.kubernetes.yaml.export import KUSTOMIZATION, exported_entries

    path = folder / KUSTOMIZATION
    if not path.exists():
        return set()
    entries = exported_entries(textfiles.read(path))
    if entries is None:
        raise CliError(f"{path} was not written by this command; choose another folder")
    return {*entries, KUSTOMIZATION}


def _print_summary(session: Session, count: int, folder: Path, exports: Mapping[str, "Export"]) -> None:
    session.terminal.echo(f"{count} manifests in {folder}")
    for name, export in exports.items():
        for line in export.left_out:
            session.terminal.warn(f"omitted from {name}: {line}")
    if any("secret" in line for export in exports.values() for line in export.left_out):
        session.terminal.warn(
            "Secrets are omitted. Use --secret-store to replace them with ExternalSecrets, or "
            "--show-secrets to write them in plain text"
        )


def _empty_export_reason(export: "Export") -> str:
    return "; ".join(export.left_out) or "its state has none; check that the stack is deployed"
