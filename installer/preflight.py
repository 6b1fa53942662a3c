"""Checks the cluster before a first installation, and offers `amqp` where Triggers are a problem."""

import argparse
import dataclasses
import shlex
from collections.abc import Mapping, Sequence
from typing import Final

from components.constants.delivery_modes import AMQP
from components.constants.operator_releases import EVENTING_RABBITMQ
from doctor import capacity
from doctor.cluster import Cluster
from doctor.command import adapt_commands, format_findings, run_checks
from doctor.finding import Finding, State
from doctor.stack import Stack
from engine.cli import config_values
from engine.cli.exit_codes import CliError
from engine.cli.main import MODULE
from engine.cli.session import Session

_AVOIDED_BY_AMQP: Final = frozenset({capacity.SUBJECT, "Knative Eventing"})
"""The checks that can fail only because the stack uses Triggers."""


def check_cluster(session: Session, args: argparse.Namespace, cluster: Cluster) -> None:
    """Stop for what the stack cannot create, such as permissions, capacity or a StorageClass.

    Raises CliError.
    """
    stack = Stack(session)
    findings = _check(stack, cluster)
    if _list_avoidable(findings) and any(manifest["kind"] == "Broker" for manifest in stack.manifests()):
        findings = _offer_amqp(session, args, cluster, findings)
    advice = [finding for finding in findings if finding.state == State.MISSING or finding.remedy]
    if advice:
        session.terminal.echo()
        # The project is not the current folder after a first run.
        selection = {"cwd": str(session.project.folder), "stack": session.stack_name}
        selection["config-file"] = args.config_file
        for line in format_findings(adapt_commands(advice, selection)):
            session.terminal.echo(line)
    if any(finding.state == State.MISSING for finding in findings):
        raise CliError("the cluster does not meet the stack's requirements; nothing was changed in it")


def _check(stack: Stack, cluster: Cluster) -> list[Finding]:
    return [*run_checks(cluster, stack.manifests, stack.list_new_objects)]


def _list_avoidable(findings: Sequence[Finding]) -> list[Finding]:
    return [item for item in findings if item.state == State.MISSING and item.name in _AVOIDED_BY_AMQP]


def _offer_amqp(
    session: Session, args: argparse.Namespace, cluster: Cluster, findings: list[Finding]
) -> list[Finding]:
    """Switch the stack to `amqp` if that helps and the user agrees. Return the findings that remain."""
    keys = _choose_amqp_keys(session)
    config = {f"{session.project.name}:{key}": value for key, value in keys.items()}
    with_amqp, problems = _check(Stack(session, config), cluster), _list_avoidable(findings)
    if _list_avoidable(with_amqp):
        return findings
    offer = f"the stack can run without Knative Eventing, with eventingDelivery={AMQP}"
    if session.terminal.interactive and not args.yes:
        session.terminal.echo()
        for problem in problems:
            label = "Capacity" if problem.name == capacity.SUBJECT else problem.name
            session.terminal.echo(f"{label[0].upper()}{label[1:]}: {problem.found}")
        session.terminal.echo(f"However, {offer}. See docs/operations/event-delivery.md.")
        if session.terminal.ask("Do you want to use it? (yes/no) [no]: ").lower() in ("yes", "y"):
            session.file.config |= config
            session.file.save()
            return with_amqp
    remedy = f"alternatively, {offer}: {_format_commands(keys)}"
    return [
        dataclasses.replace(item, remedy=f"{item.remedy}\n{remedy}") if item in problems else item
        for item in findings
    ]


def _choose_amqp_keys(session: Session) -> dict[str, str]:
    """Return the keys that switch a stack whose `operators` were chosen for Triggers."""

    def read(key: str) -> str:
        return config_values.text_of(session.file.config.get(f"{session.project.name}:{key}", ""))

    keys = {"eventingDelivery": AMQP}
    operators = [name.strip() for name in read("operators").split(",")]
    # A stack that manages Knative ignores the entry, and needs it again if it switches to Triggers.
    if EVENTING_RABBITMQ in operators and read("knativeManaged") == "false":
        keys["operators"] = ",".join(name for name in operators if name != EVENTING_RABBITMQ)
    return keys


def _format_commands(keys: Mapping[str, str]) -> str:
    return " && ".join(f"{MODULE} config set {key} {shlex.quote(value)}" for key, value in keys.items())
