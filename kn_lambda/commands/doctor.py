"""`doctor`: checks each step of the connection to a function, and suggests remedies."""

import os
import socket
from argparse import Namespace
from collections.abc import Iterator
from pathlib import Path
from typing import Any, Final

from kn_lambda import versions
from kn_lambda.client import Service, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import Output, shown_lines
from kn_lambda.proxies import Way
from kn_lambda.restoration import all_functions, name_of, undelivered
from kn_lambda.settings import config_file, find, warn_of_readers

DECEIVABLE = "a direct call can make up the history of its runs, until it is deployed again"
Hop = tuple[str, bool, str, str]
"""A check: subject, success, details and remedy."""

_OBJECTS: Final = "ksvc,triggers,pingsources,configmaps,serviceaccounts"
"""Kinds of a function's objects."""


def doctor(given: Namespace, output: Output) -> int:
    """Run the checks in order. Stop at an error that makes the others fail."""
    hops = []
    for hop in _hops(given):
        hops.append(hop)
        name, well, found, remedy = hop
        sign = output.paint("green", "ok  ", output.out) if well else output.paint("red", "fail", output.out)
        if output.format == "table":
            output.line(
                None, f"{sign}  {name:<10}{shown_lines(found)}" + ("" if well else f"\n      {remedy}")
            )
    if output.format != "table":
        told = [dict(zip(("hop", "ok", "found", "remedy"), hop, strict=True)) for hop in hops]
        output.result(told, "", [hop[0] for hop in hops if not hop[1]])
    return Exit.DONE if all(hop[1] for hop in hops) else Exit.UNREACHED


def _hops(given: Namespace) -> Iterator[Hop]:
    settings = find({"server": given.server, "context": given.context}, os.environ, Path.cwd())
    origin = settings.origins.get("server") or settings.origins.get("kube") or "nowhere"
    cluster = " ".join(f"{name} {value}" for name, value in settings.kube.items())
    where = settings.server or cluster or "no automation service is configured"
    mend = "kn-lambda run, or: kn-lambda context set NAME --server URL --token-stdin"
    yield "context", bool(settings.server or settings.kube), f"{settings.context}: {where} ({origin})", mend
    if not (settings.server or settings.kube):
        return
    if warning := warn_of_readers(config_file(os.environ)):
        yield "file", False, warning, "tokens are passwords"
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
        yield "network", False, f"{place}: {error}", "is the platform running, and the address right?"
        return
    yield "network", True, f"{place} takes connections", ""
    try:
        ready = service.ask("GET", "/ready", accept=(503,)).json()
    except CommandError as error:
        yield (
            "service",
            False,
            error.message,
            "the server is not an automation service, or its certificate is not trusted",
        )
        return
    version = str(ready.get("version") or "")
    yield "service", True, versions.difference(version) or f"version {version}", ""
    for name, state in ready.get("dependencies", {}).items():
        yield name, state == "ok", state, "see the service's log"
    yield from _token(service)


def _token(service: Service) -> Iterator[Hop]:
    try:
        who: dict[str, Any] = service.get("/whoami")
    except CommandError as error:
        yield "token", False, error.message, "kn-lambda login < TOKEN_FILE"
        return
    rights = ", ".join(who["rights"])
    yield "token", True, f"{who['name'] or 'without a name'}: permissions: {rights}", ""
    if "read" in who["rights"]:
        why = undelivered(service)
        mend = "in the folder of the environment's program: kn-lambda env doctor, then kn-lambda env restore"
        yield "events", not why, why or "the Broker takes them", mend
        yield from _unknown(service, who.get("namespace", ""))
        yield from _functions(service)
    missing = {"read", "deploy"} - set(who["rights"])
    if missing:
        yield (
            "rights",
            False,
            f"the token lacks {', '.join(sorted(missing))}",
            "ask for a token with these permissions, see API_TOKENS_FILE",
        )


def _unknown(service: Service, namespace: str) -> Iterator[Hop]:
    """Name the functions that run while the state does not know them. An older service cannot tell."""
    answer = service.ask("GET", "/unknown-functions", accept=(404,))
    for one in answer.json()["functions"] if answer.status == 200 else ():
        labels = f"third-party-id={one['third_party_id']},parser-id={one['parser_id']}"
        yield (
            "function",
            False,
            f"{name_of(one)} runs, and the state has lost it",
            "bring back the state's bucket; without a copy of it, remove the function and deploy it again: "
            f"kubectl -n {namespace} delete {_OBJECTS} -l {labels}",
        )


def _functions(service: Service) -> Iterator[Hop]:
    """Name the functions that a direct call can deceive."""
    for one in all_functions(service):
        if one.get("deceivable"):
            yield (
                "function",
                False,
                f"{name_of(one)}: {DECEIVABLE}",
                f"kn-lambda deploy FOLDER --name {name_of(one)}",
            )
