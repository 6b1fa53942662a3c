"""Command line: prints one line per check and sets the exit status."""

import argparse
import contextlib
import dataclasses
import functools
import json
import os
from collections.abc import Callable, Iterator, Mapping, Sequence
from pathlib import Path
from typing import Final

from rich.text import Text

from doctor import (
    capacity,
    cluster,
    environment,
    network,
    object_storage,
    operators,
    outdated_wrappers,
    public_addresses,
    secrets_at_rest,
)
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.stack import Stack
from engine.cli import terminal
from engine.cli.main import MODULE, own_command, reported
from engine.cli.session import Given, Session
from kubernetes_client.kubeconfig import ConfigError, connect
from kubernetes_client.rest import ApiError, Client, Unreachable

_STYLES: Final[Mapping[State, str]] = {State.OK: "green", State.NOTE: "yellow", State.MISSING: "bold red"}

_LABELS: Final = {"rights": "permissions", "room": "capacity", "Knative's operator": "Knative Operator"}
"""Table labels of the checks whose name in JSON output is different."""

_CHECKS: Final[Mapping[str, Callable[[Cluster, Sequence[Manifest]], Iterator[Finding]]]] = {
    "Kubernetes": cluster.version,
    "rights": cluster.rights,
    "operators": lambda found, manifests: operators.look(found, operators.needed(manifests)),
    "room": capacity.free_room,
    "storage class": cluster.storage_class,
    "network policies": network.policies,
    "Cilium": network.cilium,
    "gateway": network.gateway,
    "public addresses": public_addresses.lacks,
    "storage": object_storage.creations,
    "Secrets at rest": secrets_at_rest.encryption,
    "environment": environment.objects,
    # Last, because it puts the storage's credentials into this process's environment.
    "public functions": outdated_wrappers.check,
}


def main(argv: Sequence[str] | None = None) -> int:
    """Run all checks. Return 0 only if the cluster meets the stack's requirements."""
    own = own_command(os.environ)
    given = _parser("python -m doctor" if own == MODULE else f"{own} doctor").parse_args(argv)
    talk = terminal.connect(os.environ, color="auto", non_interactive=False)
    try:
        stack = Stack(_session(given, talk))
        with contextlib.closing(Client(functools.partial(connect, stack.cluster()))) as client:
            findings = [
                dataclasses.replace(one, remedy=one.remedy.replace(MODULE, own))
                for one in look(Cluster(client), stack.manifests)
            ]
    # Top level of the program: every error becomes a message and an exit status.
    except (Exception, KeyboardInterrupt) as error:
        return int(reported(error, talk, verbose=False))
    if given.json:
        talk.say(json.dumps([dataclasses.asdict(one) for one in findings], indent=2))
    else:
        for line in _lines(findings):
            talk.say(line)
    return int(any(one.state == State.MISSING for one in findings))


def look(cluster: Cluster, manifests: Callable[[], Sequence[Manifest]]) -> Iterator[Finding]:
    """Yield all findings; only the first one if the API server does not respond."""
    try:
        url = cluster.client.connection.url
        _ = cluster.version
    except (ConfigError, Unreachable, ApiError) as error:
        yield Finding("cluster", State.MISSING, str(error), "kubectl cluster-info, with the same kubeconfig")
        return
    yield Finding("cluster", State.OK, url)
    declared = manifests()
    for name, check in _CHECKS.items():
        try:
            yield from check(cluster, declared)
        except ApiError as error:
            yield Finding(
                name,
                State.MISSING,
                f"cannot check: {error}",
                "use an account with read access to these resources",
            )


def _lines(findings: Sequence[Finding]) -> Iterator[Text]:
    labels = [_LABELS.get(one.name, one.name) for one in findings]
    width = max(map(len, labels)) + 2
    for label, one in zip(labels, findings, strict=True):
        yield Text.assemble((f"{one.state:<9}", _STYLES[one.state]), f"{label:<{width}}{one.found}")
        if one.remedy:
            yield Text(f"{'':9}{one.remedy}")
    missing = sum(one.state == State.MISSING for one in findings)
    if missing:
        yield Text(f"\n{missing} missing: apply the suggested fixes in order, then check again")


def _session(given: argparse.Namespace, talk: terminal.Terminal) -> Session:
    named = Given(stack=given.stack, config_file=given.config_file)
    return Session(Path(given.cwd).expanduser().absolute(), named, os.environ, talk, {})


def _parser(prog: str) -> argparse.ArgumentParser:
    text = "Check whether a cluster meets a stack's requirements. This command changes nothing."
    parser = argparse.ArgumentParser(prog=prog, description=text, allow_abbrev=False)
    parser.add_argument(
        "-s", "--stack", default="", help="the stack name (default: PULUMI_STACK, or else the selected stack)"
    )
    parser.add_argument("-C", "--cwd", default=".", help="run as if started in this folder")
    parser.add_argument("--config-file", default="", help="use this file instead of Pulumi.<stack>.yaml")
    parser.add_argument("-j", "--json", action="store_true", help="print the findings as JSON")
    return parser
