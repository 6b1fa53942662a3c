"""`env backup`, and the steps of `env restore` that need the stack."""

import argparse
import contextlib
import datetime
import os
import shlex
import subprocess
import sys
from collections.abc import Callable, Iterator, Sequence, Set
from pathlib import Path
from typing import Final
from urllib.parse import urlsplit

from automation.errors import DependencyUnavailable
from automation.functions.texts import pluralize
from components.constants.version import VERSION
from components.manifests.service import NAME
from components.settings.installation import ENV_UP
from doctor import cluster_storage
from doctor.cluster import Cluster, Manifest
from doctor.inspection import Inspection, UnknownValue
from doctor.network import find_manifest
from doctor.object_storage import service_environment
from doctor.stack import Stack
from engine.aws.types import TYPES as AWS_TYPES
from engine.cli import arguments, providers, terminal
from engine.cli.exit_codes import CliError, Exit, usage_error
from engine.cli.main import report_error
from engine.cli.passphrase import find_passphrase
from engine.cli.session import GlobalFlags, Session
from engine.errors import EngineError, UpdateFailed
from engine.state.urns import STACK_TYPE
from installer.backup_file import Backup, Entry, Origin, read_backup, write_backup
from installer.backup_secrets import (
    PASSPHRASE_VARIABLE,
    ClusterSecrets,
    decrypt_secrets,
    describe_secret,
    encrypt_secrets,
)
from installer.buckets import Buckets
from installer.connection import connect_cluster
from installer.control_plane import ControlPlane
from installer.restore_plan import plan_restore
from kn_common.kubernetes_client.rest import NotFound
from kn_lambda.child_processes import exit_on_signals
from kn_lambda.config.settings import config_file, read_config

_MIB: Final = 1024 * 1024
_STORAGE_WARNING: Final = (
    "The control plane is stopped during the restore. The functions in the backup lose all later "
    "changes.\nTo keep a copy of those, first run `kn-lambda env backup` with another file."
)


class _Environment:
    """The environment of a stack."""

    def __init__(self, stack: Stack, cluster: Cluster) -> None:
        try:
            manifests = stack.manifests()
        except UnknownValue as error:
            namespace = _read_configured_namespace(stack.session, str(error))
            manifests = _read_deployed_objects(stack.session, cluster, namespace)
        except UpdateFailed:  # The file of an earlier release's stack can have keys that no longer exist.
            if not (namespace := _read_exported_namespace(stack.session)):
                raise
            manifests = _read_deployed_objects(stack.session, cluster, namespace)
        deployment = find_manifest(manifests, "Deployment", NAME)
        self._cluster, self._variables = cluster, service_environment(manifests)
        self._notify = stack.session.terminal.warn
        if not deployment:
            raise usage_error(
                f"the stack {stack.session.stack.name} has no control plane; select another one"
            )
        namespace, buckets = deployment["metadata"]["namespace"], []
        if cluster_storage.is_in_cluster(self._variables, namespace):
            state_bucket = urlsplit(self._variables["PULUMI_BACKEND_URL"]).netloc
            buckets = [state_bucket, self._variables["S3_SOURCE_BUCKET"], self._variables["S3_TMP_BUCKET"]]
        self.secrets = ClusterSecrets(cluster.client, namespace, manifests)
        self.control_plane = ControlPlane(cluster.client, namespace)
        self.origin = Origin(
            environment=self._variables["ENVIRONMENT"],
            namespace=namespace,
            buckets=buckets,
            cluster=cluster.client.connection.url,
            release=VERSION,
            created_at=datetime.datetime.now(datetime.UTC).isoformat(timespec="seconds"),
        )

    @contextlib.contextmanager
    def open_buckets(self) -> Iterator[Buckets]:
        """Connect to the storage. Raises DependencyUnavailable."""
        with (
            cluster_storage.forward_storage(self._cluster, self._variables, self.origin.namespace) as local,
            contextlib.closing(Buckets(local, self.origin.buckets, self._notify)) as buckets,
        ):
            yield buckets


def _read_exported_namespace(session: Session) -> str:
    try:
        resources = session.stacks.export(session.stack)["deployment"].get("resources") or ()
    except (CliError, EngineError):
        return ""
    outputs = (item.get("outputs") or {} for item in resources if item["type"] == STACK_TYPE)
    return str(next(outputs, {}).get("namespace", ""))


def _read_configured_namespace(session: Session, reason: str) -> str:
    namespace = session.file.config.get("knative-lambda:namespace")
    if not namespace or not isinstance(namespace, str):
        raise usage_error(
            f"the environment's namespace is unknown: {reason}; name it with `pulumi config set "
            'knative-lambda:namespace "$(pulumi stack output namespace)"`'
        )
    return namespace


def _read_deployed_objects(session: Session, cluster: Cluster, namespace: str) -> list[Manifest]:
    """Return the control plane's Deployment and Pulumi's Secrets, for a stack whose objects are unknown."""
    try:
        deployment = cluster.client.get(f"/apis/apps/v1/namespaces/{namespace}/deployments/{NAME}")
    except NotFound:
        raise CliError(f"{namespace} has no control plane; {_advise_update(session)}") from None
    secrets = (item["metadata"] for item in cluster.client.pages(f"/api/v1/namespaces/{namespace}/secrets"))
    return [deployment] + [
        {"kind": "Secret", "metadata": metadata}
        for metadata in secrets
        if any(entry["manager"].startswith("pulumi-") for entry in metadata.get("managedFields", ()))
    ]


def back_up(argv: Sequence[str]) -> int:
    """Run `env backup`, and return its exit code."""
    parser = _create_parser(
        "backup", "Write the objects of the in-cluster storage to a file, for `env restore --from FILE`."
    )
    parser.add_argument("file", metavar="FILE", type=Path, help="the ZIP file to write")
    parser.add_argument("-f", "--force", action="store_true", help="replace the file if it exists")
    secrets = parser.add_mutually_exclusive_group()
    secrets.add_argument(
        "--include-secrets",
        action="store_true",
        default=True,
        help=f"write encrypted Secrets and API tokens (the default; see {PASSPHRASE_VARIABLE})",
    )
    secrets.add_argument(
        "--no-secrets", dest="include_secrets", action="store_false", help="omit Secrets and API tokens"
    )
    return _run(_back_up, parser, argv)


def restore(argv: Sequence[str]) -> int:
    """Restore the environment and, from a backup, its storage. Return the exit code."""
    parser = _create_parser("restore")
    parser.add_argument("--from", dest="file", type=Path)
    parser.add_argument("--include-secrets", action="store_true")
    parser.add_argument("--yes", action="store_true")
    parser.add_argument("--no-input", action="store_true")
    parser.add_argument("--dry-run", action="store_true")
    return _run(_restore, parser, argv)


def print_context(argv: Sequence[str]) -> int:
    """Print the name of the stack's `kn-lambda` context, if it has one. Return the exit code."""
    return _run(_print_context, _create_parser("context"), argv)


def _create_parser(name: str, description: str = "") -> argparse.ArgumentParser:
    parser = arguments.Parser(prog=f"kn-lambda env {name}", description=description)
    parser.add_argument(
        "-s", "--stack", default="", help="the stack name (default: PULUMI_STACK, or else the selected stack)"
    )
    parser.add_argument("-C", "--cwd", default=".", help="the environment's project folder")
    parser.add_argument("--kube-context", metavar="NAME", default="", help="the cluster, if it is unknown")
    parser.set_defaults(parser=parser)
    return parser


def _run(
    step: Callable[[Inspection, argparse.Namespace], None],
    parser: argparse.ArgumentParser,
    argv: Sequence[str],
) -> int:
    console = terminal.connect(os.environ, color="auto", non_interactive="--no-input" in argv)
    try:
        args = parser.parse_args(argv)
        folder, flags = Path(args.cwd).expanduser().absolute(), GlobalFlags(stack=args.stack)
        step(Inspection(folder, flags, os.environ, console, providers.factories()), args)
    # The top level: every error becomes a message for the user and an exit code.
    except (Exception, KeyboardInterrupt) as error:
        if isinstance(error, KeyboardInterrupt):
            error = CliError("interrupted", Exit.CANCELLED)
        return int(report_error(error, console, verbose=False))
    return Exit.SUCCESS


@contextlib.contextmanager
def _connect(session: Inspection, args: argparse.Namespace) -> Iterator[_Environment]:
    stack = Stack(session, kube_context=args.kube_context)
    with connect_cluster(stack) as cluster:
        environment = _Environment(stack, cluster)
        if not (environment.origin.buckets or args.include_secrets):
            raise usage_error(
                f"the stack {session.stack.name} does not run its storage in the cluster (`stores: "
                "cluster`); back up and restore its buckets with the tools of their provider, and its "
                "Secrets and tokens with --include-secrets"
            )
        try:
            yield environment
        except DependencyUnavailable as error:
            raise CliError(f"{error.message}; see: kn-lambda env doctor") from error


def _back_up(session: Inspection, args: argparse.Namespace) -> None:
    if args.file.exists() and not args.file.is_file():
        raise usage_error(f"{args.file} is not a regular file; name a file, such as backup.zip")
    if args.file.exists() and not args.force:
        raise usage_error(f"{args.file} exists; choose another name, or replace it with --force")
    exit_on_signals()  # so that a terminated run removes its partial file
    with _connect(session, args) as environment:
        if environment.control_plane.is_stopped:
            session.terminal.warn("warning: a restore is unfinished, so the storage is incomplete")
        passphrase = _find_passphrase(session, is_new=True) if args.include_secrets else None
        contents, omitted = [], "images that you pushed, queued events and the project folder"
        with write_backup(args.file, environment.origin) as writer:
            if environment.origin.buckets:
                with environment.open_buckets() as buckets:
                    buckets.save(writer)
                contents.append(_describe(writer.entries))
            else:
                omitted = f"the buckets, {omitted}"
            if passphrase:  # Last, so that no saved function refers to a newer Secret.
                secrets = environment.secrets.read()
                writer.secrets = encrypt_secrets(secrets, *passphrase)
                count = sum(manifest["kind"] == "Secret" for manifest in secrets)
                contents.append(f"{pluralize(count, 'Secret')} and the API tokens")
            else:
                omitted = f"Secrets and API tokens, {omitted}"
    session.terminal.echo(
        f"Wrote {', '.join(contents)} of {environment.origin.namespace} to {args.file}\n"
        f"  not included: {omitted}\n"
        f"  to restore it: {_format_restore_command(args)}"
    )


def _find_passphrase(session: Inspection, *, is_new: bool) -> tuple[str, str]:
    """Return a backup's passphrase and, if it is the stack's, the salt record that detects a typo."""
    if passphrase := session.env.get(PASSPHRASE_VARIABLE):
        return passphrase, ""
    if not session.can_get_passphrase:
        alternative = ", or omit them with --no-secrets" if is_new else ""
        raise usage_error(f"the backup's secrets need a passphrase; set {PASSPHRASE_VARIABLE}{alternative}")
    if salt := session.file.salt:
        return session.passphrase, salt
    session.terminal.warn("the stack has no passphrase, so the backup has its own; a restore needs it")
    return find_passphrase(session.env, session.terminal, new=is_new), ""


def _format_restore_command(args: argparse.Namespace) -> str:
    flag = " --include-secrets" if args.include_secrets else ""
    flag += f" --kube-context {shlex.quote(args.kube_context)}" if args.kube_context else ""
    return f"kn-lambda env restore --from {shlex.quote(str(args.file))}{flag}"


def _restore(session: Inspection, args: argparse.Namespace) -> None:
    """Restore the data as soon as it has a place, so that a control plane starts with all of it."""
    if not args.file:
        _refresh_stack(session, args)
        return
    with read_backup(args.file) as backup, _connect(session, args) as environment:
        origin = backup.origin
        _check_origin(origin, environment.origin)
        content = _describe(backup.entries) if origin.buckets else "the secrets"
        session.terminal.warn(
            f"{args.file} has {content} of {origin.namespace} in {origin.cluster}, from {origin.created_at}"
        )
        secrets = _select_secrets(session, args, backup, environment)

        def restore_data() -> None:
            for manifest in secrets:
                if environment.secrets.create(manifest):
                    session.terminal.warn(f"restored {describe_secret(manifest)}")
            if origin.buckets:
                _restore_objects(session, args, backup, environment)

        try:
            restore_data()
        except (cluster_storage.StorageMissing, NotFound) as error:
            session.terminal.warn(f"{error.message}\nthe environment must be restored first")
            if not args.dry_run:
                environment.control_plane.start()
                _refresh_stack(session, args)
                restore_data()
            return
        if environment.control_plane.exists and not _can_use_engine(session):
            # The user may just have run that command, so the restore must not stop here again.
            session.terminal.warn(f"to restore other lost objects: {_format_pulumi(session, 'up')}")
            return
    if not args.dry_run:
        _refresh_stack(session, args)


def _select_secrets(
    session: Inspection, args: argparse.Namespace, backup: Backup, environment: _Environment
) -> list[Manifest]:
    """List the backup's secrets, and return the missing ones if the user agrees to restore them."""
    console, missing = session.terminal, []
    if not args.include_secrets:
        if backup.secrets:
            console.warn("  its Secrets and API tokens are restored only with --include-secrets")
        return []
    if not backup.secrets:
        raise usage_error(f"{args.file} was written without secrets; omit --include-secrets")
    manifests = decrypt_secrets(backup.secrets, _find_passphrase(session, is_new=False)[0])
    skipped = _find_skipped_secrets(backup, environment)
    for manifest in manifests:
        if manifest["metadata"]["name"] in skipped:
            console.warn(f"  {describe_secret(manifest)} is skipped, because its tenant was deleted")
            continue
        exists = environment.secrets.exists(manifest)
        missing += [] if exists else [manifest]
        console.warn(f"  {describe_secret(manifest)} {'exists, and is kept' if exists else 'is to be added'}")
    if args.dry_run or not missing:
        return []
    _confirm(console, args, "the secrets", "They include any that were deleted or revoked after the backup.")
    return missing


def _find_skipped_secrets(backup: Backup, environment: _Environment) -> Set[str]:
    """Return the Secrets of former tenants. Only a storage that has survived knows of those."""
    if backup.origin.buckets:
        with (
            contextlib.suppress(cluster_storage.StorageMissing, NotFound),
            environment.open_buckets() as buckets,
        ):
            return plan_restore(backup, buckets).skipped_secrets
    return frozenset()


def _check_origin(saved: Origin, current: Origin) -> None:
    """Reject a backup of another environment. Its records name that environment's namespace and buckets."""
    for name in ("environment", "namespace", "buckets"):
        if getattr(saved, name) != getattr(current, name):
            raise usage_error(
                f"the backup is of another environment: it has the {name} {getattr(saved, name)!r}, and this "
                f"stack has {getattr(current, name)!r}; select its stack with `kn-lambda env stack select`"
            )


def _restore_objects(
    session: Session, args: argparse.Namespace, backup: Backup, environment: _Environment
) -> None:
    console, control_plane = session.terminal, environment.control_plane
    with environment.open_buckets() as buckets:
        plan = plan_restore(backup, buckets)
        console.warn(
            f"  {len(plan.missing):>7}  missing from the storage, to be added\n"
            f"  {len(plan.changed):>7}  changed since the backup, to be replaced\n"
            f"  {plan.skipped_count:>7}  out of date, such as delivered events, to be skipped"
        )
        for note in plan.notes:
            console.warn(f"  {note}")
        if args.dry_run:
            return
        if plan.missing or plan.changed or plan.tenants:
            _confirm(console, args, "the storage", _STORAGE_WARNING)
            try:
                console.warn("stopping the control plane …")
                control_plane.stop()
                plan = plan_restore(backup, buckets)  # It may have written until now.
                plan.apply(backup, buckets)
            except BaseException:
                console.warn(
                    "the restore is unfinished, and the control plane stays stopped\n"
                    f"  to continue: {_format_restore_command(args)}"
                )
                raise
            console.warn(f"restored {_describe(plan.missing + plan.changed)}")
    control_plane.start()


def _confirm(console: terminal.Terminal, args: argparse.Namespace, subject: str, warning: str) -> None:
    if args.yes:
        return
    console.warn(warning)
    if not console.interactive:
        raise usage_error("cannot ask for confirmation without a terminal; use --yes")
    if console.ask(f"Restore {subject}? [y/N] ").lower() not in ("y", "yes"):
        raise usage_error(f"the restore of {subject} was declined")


def _refresh_stack(session: Inspection, args: argparse.Namespace) -> None:
    """Run or preview `up --refresh`. For its own stacks, `env up` also rebuilds a lost image."""
    if not _can_use_engine(session):
        if args.dry_run:
            session.terminal.warn(f"to see what the environment lacks: {_format_pulumi(session, 'preview')}")
            return
        raise CliError(
            "the standalone engine cannot update this stack, because of its backend, its secrets provider, "
            f"ESC, a resource type or a missing passphrase; {_advise_update(session)}"
        )
    is_installed = session.file.config.get(f"{session.project.name}:installer") == ENV_UP
    update = ("installer", "up", "--skip-test") if is_installed else ("engine", "up")
    command = [
        *(sys.executable, "-P", "-m", *(("engine", "preview") if args.dry_run else update)),
        *("--refresh", f"--cwd={session.folder}", f"--stack={session.stack_name}"),
        *(["--yes"] if args.yes and not args.dry_run else []),
        *(["--non-interactive"] if args.no_input else []),
    ]
    with subprocess.Popen(command) as process:
        while process.returncode is None:
            with contextlib.suppress(KeyboardInterrupt):  # The update gets it too, and saves its state.
                process.wait()
    if process.returncode:
        code = Exit(process.returncode) if process.returncode in list(Exit) else Exit.FAILURE
        raise CliError(
            "functions cannot be restored until the control plane is running; see: kn-lambda env doctor", code
        )


def _can_use_engine(session: Inspection) -> bool:
    if session.needs_pulumi or not (session.has_backend and session.can_get_passphrase):
        return False
    if not session.exists(session.stack):
        return True  # `env up` creates a lost state again, and the engine reports that it is missing.
    resources = session.stacks.export(session.stack)["deployment"].get("resources") or ()
    types = {resource["type"] for resource in resources if resource.get("custom")} - AWS_TYPES.keys()
    return all(name.startswith(("pulumi:", "kubernetes:", "kn-lambda:")) for name in types)


def _format_pulumi(session: Session, verb: str) -> str:
    """Omit the name of the selected stack, because `session.selection` drops its organization."""
    is_selected = session.stack_name == session.selection.get() and not session.env.get("PULUMI_STACK")
    return f"pulumi {verb} --refresh" + ("" if is_selected else f" --stack {shlex.quote(session.stack_name)}")


def _advise_update(session: Session) -> str:
    return f"run `{_format_pulumi(session, 'up')}`, and then repeat this command"


def _print_context(session: Inspection, args: argparse.Namespace) -> None:
    stack = Stack(session, kube_context=args.kube_context)
    with connect_cluster(stack) as cluster:
        kube = {"context": cluster.source.context, "namespace": _Environment(stack, cluster).origin.namespace}
    contexts = read_config(config_file(os.environ)).get("contexts", {})
    session.terminal.echo(next((name for name in contexts if contexts[name].get("kube") == kube), ""))


def _describe(entries: Sequence[Entry]) -> str:
    size = sum(entry.size for entry in entries) / _MIB
    return f"{len(entries)} object{'' if len(entries) == 1 else 's'} ({size:.1f} MiB)"
