"""Command line: prints one line per check and sets the exit status."""

import argparse
import contextlib
import dataclasses
import functools
import json
import os
import re
import shlex
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from rich.text import Text

from doctor import (
    availability,
    capacity,
    cluster,
    environment,
    network,
    nodes,
    object_storage,
    operators,
    other_environments,
    placement,
    private_networks,
    public_addresses,
    retention,
    secrets_at_rest,
    tenant_isolation,
    token_creators,
    volumes,
    warm_instances,
)
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.inspection import Inspection, UnknownValue
from doctor.stack import Stack
from engine.cli import terminal
from engine.cli.main import MODULE, command_name, report_error
from engine.cli.session import GlobalFlags
from kn_common.kubernetes_client.kubeconfig import ConfigError, connect
from kn_common.kubernetes_client.rest import ApiError, Client, Unreachable

_STYLES: Final[Mapping[State, str]] = {State.OK: "green", State.NOTE: "yellow", State.MISSING: "bold red"}

_LABELS: Final = {"rights": "permissions", "room": "capacity", "Knative's operator": "Knative Operator"}
"""Table labels of the checks whose name in JSON output is different."""

_ENGINE_COMMAND: Final = re.compile(rf"{MODULE} (.+?)(?= && |; |, then |$)", re.MULTILINE)
"""Matches a command in a remedy, and captures its arguments."""

_Check = Callable[[Cluster, Sequence[Manifest]], Iterator[Finding]]

_CHECKS: Final[Mapping[str, _Check]] = {
    "Kubernetes": cluster.check_version,
    "rights": cluster.check_permissions,
    availability.NODES: availability.check_nodes,
    "operators": lambda target, manifests: operators.check_operators(
        target, operators.required_kinds(manifests), operators.find_owned(manifests)
    ),
    capacity.SUBJECT: capacity.check_capacity,
    warm_instances.SUBJECT: warm_instances.check,
    placement.SUBJECT: placement.check_placement,
    nodes.RUNTIME: nodes.check_runtime,
    nodes.DOCKER_DESKTOP: nodes.check_docker_desktop,
    nodes.AUTOPILOT: nodes.check_autopilot,
    availability.DRAINS: availability.check_budgets,
    volumes.SUBJECT: volumes.check_storage_class,
    "network policies": network.check_policies,
    "Cilium": network.check_cilium,
    "private networks": private_networks.check_private_networks,
    "gateway": network.check_gateway,
    "public addresses": public_addresses.check_public_addresses,
    "storage": object_storage.check_conditional_writes,
    retention.EXPIRY: retention.check_expiry,
    retention.OWNERSHIP: retention.check_ownership,
    retention.FREE_SPACE: retention.check_free_space,
    retention.IMAGES: retention.check_image_count,
    "Secrets at rest": secrets_at_rest.check_encryption,
    "environment": environment.check_objects,
    tenant_isolation.SUBJECT: tenant_isolation.check,
    token_creators.SUBJECT: token_creators.check,
}
_CLUSTER_CHECKS: Final = ("Kubernetes", availability.NODES, "Secrets at rest")
"""The checks that do not need the stack's objects."""
_NAME_VALUES: Final = (
    "copy the stack's file, replace `environment` and encrypted settings with the values that `pulumi "
    "config` shows, and pass the copy with --config-file"
)


def main(argv: Sequence[str] | None = None) -> int:
    """Run all checks. Return 0 only if the cluster meets the stack's requirements."""
    program = command_name(os.environ)
    args = _build_parser("python -m doctor" if program == MODULE else f"{program} doctor").parse_args(argv)
    console = terminal.connect(os.environ, color="auto", non_interactive=False)
    try:
        flags = GlobalFlags(stack=args.stack, config_file=args.config_file)
        session = Inspection(Path(args.cwd).expanduser().absolute(), flags, os.environ, console, {})
        stack = Stack(session, kube_context=args.kube_context)
        with contextlib.closing(Client(functools.partial(connect, stack.cluster()))) as client:
            target = Cluster(client, stack.cluster())
            findings = [*run_checks(target, stack.manifests, stack.list_new_objects)]
    # Top level of the program: every error becomes a message and an exit status.
    except (Exception, KeyboardInterrupt) as error:
        return int(report_error(error, console, verbose=False))
    selection = {"cwd": args.cwd, "stack": args.stack, "config-file": args.config_file}
    findings = adapt_commands(findings, selection, "pulumi" if session.needs_pulumi else "")
    if args.json:
        console.echo(json.dumps([dataclasses.asdict(finding) for finding in findings], indent=2))
    else:
        for line in format_findings(findings):
            console.echo(line)
    return int(any(finding.state == State.MISSING for finding in findings))


def run_checks(
    cluster: Cluster,
    manifests: Callable[[], Sequence[Manifest]],
    new_objects: Callable[[], Sequence[Manifest]] = list,
) -> Iterator[Finding]:
    """Yield all findings. Stop after the first one if the API server does not respond.

    `new_objects` returns the objects that the stack has not created yet.
    """
    try:
        url = cluster.client.connection.url
        _ = cluster.version
    except (ConfigError, Unreachable, ApiError) as error:
        yield Finding("cluster", State.MISSING, str(error), "kubectl cluster-info, with the same kubeconfig")
        return
    yield Finding("cluster", State.OK, url)
    # First, because its remedies change what the stack needs.
    checks: Mapping[str, _Check] = {
        other_environments.SUBJECT: lambda target, objects: other_environments.check_collisions(
            target, objects, new_objects()
        ),
        **_CHECKS,
    }
    try:
        declared = manifests()
    except UnknownValue as error:
        yield Finding("stack", State.NOTE, f"skipped all checks of its requirements: {error}", _NAME_VALUES)
        declared, checks = [], {name: _CHECKS[name] for name in _CLUSTER_CHECKS}
    for name, check in checks.items():
        try:
            yield from check(cluster, declared)
        except UnknownValue as error:
            yield Finding(name, State.NOTE, f"skipped: {error}")
        except ApiError as error:
            yield Finding(
                name,
                State.MISSING,
                f"cannot check: {error}",
                "use an account with read access to these resources",
            )


def adapt_commands(findings: Sequence[Finding], flags: Mapping[str, str], program: str = "") -> list[Finding]:
    """Give the engine's commands in remedies the name that the user types, and the flags that are set."""
    program = program or command_name(os.environ)
    suffix = "".join(f" --{name} {shlex.quote(value)}" for name, value in flags.items() if value)

    def adapt(command: re.Match[str]) -> str:
        return f"{program} {command[1]}{suffix}"

    return [dataclasses.replace(item, remedy=_ENGINE_COMMAND.sub(adapt, item.remedy)) for item in findings]


def format_findings(findings: Sequence[Finding]) -> Iterator[Text]:
    """Yield the lines of the findings' table."""
    labels = [_LABELS.get(finding.name, finding.name) for finding in findings]
    width = max(map(len, labels)) + 2
    for label, finding in zip(labels, findings, strict=True):
        yield Text.assemble(
            (f"{finding.state:<9}", _STYLES[finding.state]), f"{label:<{width}}{finding.found}"
        )
        for line in finding.remedy.splitlines():
            yield Text(f"{'':9}{line}")
    missing = sum(finding.state == State.MISSING for finding in findings)
    if missing:
        yield Text(f"\n{missing} missing: apply the suggested fixes in order, then check again")


def _build_parser(prog: str) -> argparse.ArgumentParser:
    description = "Check whether a cluster meets a stack's requirements. This command changes nothing."
    parser = argparse.ArgumentParser(prog=prog, description=description, allow_abbrev=False)
    parser.add_argument(
        "-s", "--stack", default="", help="the stack name (default: PULUMI_STACK, or else the selected stack)"
    )
    parser.add_argument("-C", "--cwd", default="", help="run as if started in this folder")
    parser.add_argument("--config-file", default="", help="use this file instead of Pulumi.<stack>.yaml")
    parser.add_argument("--kube-context", metavar="NAME", default="", help="the cluster, if it is unknown")
    parser.add_argument("-j", "--json", action="store_true", help="print the findings as JSON")
    return parser
