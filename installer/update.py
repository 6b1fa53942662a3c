"""Runs the stack's update, with the checks before it."""

import argparse
import contextlib
import math
from collections.abc import Iterator, Mapping

from components.constants.knative_versions import list_upgrade_steps
from doctor.cluster import Cluster
from engine.cli.deploy_commands import Deployment
from engine.cli.display.rows import Board
from engine.cli.display.views import View
from engine.cli.exit_codes import CliError, Exit, Unfinished
from engine.cli.session import Session
from installer.pod_watcher import PodWatcher
from installer.preflight import check_cluster
from installer.progress import PartsView


def update_stack(session: Session, args: argparse.Namespace, cluster: Cluster) -> Exit:
    """Preview, ask once and update. Raises CliError."""
    # A killed run leaves its lock. The lock of a running process, or of Pulumi's CLI elsewhere, is kept.
    session.stacks.cancel_abandoned(session.stack, older_than_seconds=math.inf)
    resources = session.stacks.export(session.stack)["deployment"].get("resources") or []
    if not any(resource["type"].startswith("kubernetes:") for resource in resources):
        check_cluster(session, args, cluster)
    steps = [] if f"{session.project.name}:knativeVersion" in session.file.config else _list_steps(resources)
    if len(steps) > 1:
        session.terminal.echo(
            f"Knative is upgraded in one update for each of the versions {', '.join(steps)}."
        )
        for step in steps[:-1]:
            code = _run(session, args, cluster, {f"{session.project.name}:knativeVersion": step})
            if args.preview_only:
                return code
            args = argparse.Namespace(**{**vars(args), "yes": True})
    return _run(session, args, cluster, {})


def _list_steps(resources: list[dict[str, object]]) -> list[str]:
    """Return the Knative versions from the oldest one that the stack has pinned to the current one."""
    versions = sorted(
        version
        for resource in resources
        if str(resource["type"]).endswith((":KnativeServing", ":KnativeEventing"))
        and isinstance(inputs := resource.get("inputs"), dict)
        and (version := inputs.get("spec", {}).get("version"))
    )
    return list_upgrade_steps(versions[0]) if versions else []


def _run(session: Session, args: argparse.Namespace, cluster: Cluster, overrides: Mapping[str, str]) -> Exit:
    def create_view(board: Board, title: str) -> View:
        where = f"{title} in {cluster.client.connection.url}"
        return PartsView(board, session.terminal, where, PodWatcher(cluster.client))

    with _advising_to_repeat():
        return Deployment(session, args, create_view=create_view, overrides=overrides).up()


@contextlib.contextmanager
def _advising_to_repeat() -> Iterator[None]:
    try:
        yield
    except Unfinished as error:
        raise CliError(f"{error}; run the command again to continue", error.code) from error
