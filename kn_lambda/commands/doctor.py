"""`doctor`: checks each step of the connection to a function, and suggests remedies.

To see whether events are taken, it has the service send the Broker one that starts nothing,
`io.knative.lambda.trial`.
"""

import os
import socket
from argparse import Namespace
from collections.abc import Iterator
from typing import Final

from kn_lambda import conditions
from kn_lambda.client import Service, service_of, settings_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.function_names import name_of
from kn_lambda.hints import copyable
from kn_lambda.output import Output, shown_lines
from kn_lambda.proxies import Way
from kn_lambda.responses import other_version
from kn_lambda.restoration import all_functions, undelivered
from kn_lambda.settings import config_file, warn_of_readers

Hop = tuple[str, bool | None, str, str]
"""A check: subject, success, details and remedy. Without a success it is a note, which fails nothing."""

_SIGNS: Final = {True: ("green", "ok  "), False: ("red", "fail"), None: ("yellow", "note")}
_LABELS: Final = {"service": "control plane", "rights": "permissions"}
"""Table labels of the checks whose name in JSON output is different."""
_NEED_REBUILD: Final = ("RebuildNeeded", "WrapperOutdated")
_ENVIRONMENT: Final = "platform"
_LOOK: Final = "in the environment's project folder, run: kn-lambda env doctor"
_OBJECTS: Final = "ksvc,domainmappings,triggers,pingsources,configmaps,serviceaccounts"
"""Kinds of a function's objects."""


def doctor(given: Namespace, output: Output) -> int:
    """Run the checks in order. Stop at an error that makes the others fail."""
    hops: list[Hop] = []
    for hop in _hops(given):
        if hop[0] == _ENVIRONMENT and any(each[1] is False and each[0] != "function" for each in hops):
            continue  # a check has named the cause
        hops.append(hop)
        name, well, found, remedy = hop
        sign = output.paint(*_SIGNS[well], output.out)
        if output.format == "table":
            output.line(
                None,
                f"{sign}  {_LABELS.get(name, name):<14} {shown_lines(found)}"
                + ("" if well else f"\n      {copyable(remedy)}"),
            )
    failed = [name for name, well, _, _ in hops if well is False]
    if output.format != "table":
        told = [
            {"hop": name, "ok": well is not False, "found": found, "remedy": remedy}
            for name, well, found, remedy in hops
        ]
        output.result(told, "", failed)
    return Exit.UNREACHED if failed else Exit.DONE


def _hops(given: Namespace) -> Iterator[Hop]:
    settings = settings_of(given)
    origin = settings.origins.get("server") or settings.origins.get("kube") or "not set"
    cluster = " ".join(f"{name} {value}" for name, value in settings.kube.items())
    where = settings.server or cluster or "no control plane is configured"
    mend = "kn-lambda run, or: kn-lambda context set NAME --server URL --token-stdin"
    yield "context", bool(settings.server or settings.kube), f"{settings.context}: {where} ({origin})", mend
    if not (settings.server or settings.kube):
        return
    if warning := warn_of_readers(config_file(os.environ)):
        yield (
            "file",
            False,
            warning,
            "restrict the file's permissions; tokens must be protected like passwords",
        )
    try:
        service = service_of(given)
    except CommandError as error:
        if settings.server:  # An invalid URL.
            raise
        where = "".join(f" --{name} {value}" for name, value in settings.kube.items())
        look = f"kubectl{where} get deployments,pods -l app.kubernetes.io/component=service"
        yield "cluster", False, error.message, look
        return
    with service:
        yield from _service(service)


def _service(service: Service) -> Iterator[Hop]:
    way = Way.to(service.url)
    host, port = way.first
    place = f"the proxy {host}:{port}" if way.proxy else f"{host}:{port}"
    try:
        socket.create_connection((host, port), timeout=5).close()
    except OSError as error:
        yield (
            "network",
            False,
            f"{place}: {error}",
            "check that the platform is running and that the address is correct",
        )
        return
    yield "network", True, f"{place} accepts connections", ""
    try:
        ready = service.ask("GET", "/ready", accept=(503,)).json()
        version = str(ready["version"] or "")
    except CommandError as error:
        remedy = "the server is not a Knative Lambda control plane, or its certificate is not trusted"
        yield "service", False, error.message, remedy
        return
    yield "service", True, other_version(version) or f"version {version}", ""
    for name, state in ready.get("dependencies", {}).items():
        yield name, state == "ok", state, "check the control plane's logs"
    yield from _token(service)


def _token(service: Service) -> Iterator[Hop]:
    try:
        who = service.get("/whoami")
    except CommandError as error:
        is_set = service.settings.origins.get("token") == "environment"  # which wins over a stored one
        yield (
            "token",
            False,
            error.message,
            "set KN_LAMBDA_TOKEN to a valid token" if is_set else "kn-lambda login",
        )
        return
    rights = ", ".join(who["rights"])
    yield "token", True, f"{who['name'] or 'unnamed token'}: permissions: {rights}", ""
    if "read" in who["rights"]:
        why = undelivered(service)
        mend = f"{_LOOK}, then kn-lambda env restore"
        yield "events", not why, why or "the Broker accepts events", mend
        yield from _unknown(service, who.get("namespace", ""))
        yield from _functions(service)
    if missing := sorted({"read", "deploy"} - set(who["rights"])):
        remedy = "ask an administrator for a token with these permissions (see API_TOKENS_FILE)"
        yield "rights", False, f"the token is missing permissions: {', '.join(missing)}", remedy


def _unknown(service: Service, namespace: str) -> Iterator[Hop]:
    """Name the functions that run while the state does not know them. An older service cannot tell."""
    for one in service.find("/unknown-functions").get("functions", ()):
        labels = f"third-party-id={one['third_party_id']},parser-id={one['parser_id']}"
        yield (
            "function",
            False,
            f"{name_of(one)} is running but is missing from the state",
            "restore the state bucket; if there is no backup, delete the function's objects and deploy "
            f"it again: kubectl -n {namespace} delete {_OBJECTS} -l {labels}",
        )


def _functions(service: Service) -> Iterator[Hop]:
    """Report the conditions that need a person. Only functions that need a security fix fail the check."""
    for function in all_functions(service):
        for one in conditions.for_people(function.get("status", {}).get("conditions", ())):
            well = False if one["reason"] in _NEED_REBUILD else None
            yield "function", well, f"{name_of(function)}: {one['line']}", _next(one)
    for one in conditions.of_environment(service):
        if one["reason"] != "FunctionsUnknown":  # they are named one by one
            yield _ENVIRONMENT, None, one["line"], _next(one)


def _next(condition: conditions.Json) -> str:
    """Return the remedy for a condition. The doctor never advises running itself again."""
    command = next(iter(conditions.commands([condition])), "ls")
    return _LOOK if command == "doctor" else f"kn-lambda {command}"
