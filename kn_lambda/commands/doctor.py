"""`doctor`: checks each step of the connection to a function, and suggests fixes.

To check that the Broker accepts events, the control plane sends it `io.knative.lambda.trial`, which has no
subscribers.
"""

import os
import socket
from argparse import Namespace
from collections.abc import Iterator
from typing import Final

from automation.api_types.status import ConditionJson
from automation.functions.texts import describe_unreadable
from components.naming import stages
from kn_lambda.api.client import Service, version_mismatch
from kn_lambda.api.connection import connect_service, settings_from_args
from kn_lambda.api.proxies import Endpoint
from kn_lambda.commands.token import describe_creator_problem
from kn_lambda.config.settings import config_file, permissions_warning
from kn_lambda.deployments.restoration import all_functions, broker_problem
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_names import name_of
from kn_lambda.terminal.hints import make_copyable
from kn_lambda.terminal.output import Output
from kn_lambda.views import conditions

CheckResult = tuple[str, bool | None, str, str]
"""Subject, success, details and remedy. If success is None, the result is a note, not a failure."""

_LABELS: Final = {"service": "control plane", "rights": "permissions"}
"""Table labels of the checks whose name in JSON output is different."""
_ENVIRONMENT: Final = "platform"
_ENV_DOCTOR_HINT: Final = "in the environment's project folder, run: kn-lambda env doctor"
_FUNCTION_KINDS: Final = "ksvc,domainmappings,triggers,pingsources,cronjobs,configmaps,serviceaccounts"
"""Kinds of a function's objects."""


def doctor(args: Namespace, output: Output) -> int:
    """Run the checks in order. Stop at an error that would make the remaining checks fail."""
    results: list[CheckResult] = []
    for result in _run_checks(args):
        if result[0] == _ENVIRONMENT and any(
            earlier[1] is False and earlier[0] != "function" for earlier in results
        ):
            continue  # An earlier check has reported the cause.
        results.append(result)
        name, ok, details, remedy = result
        if output.format == "table":
            output.line(
                None,
                f"{output.format_status(ok)}  {_LABELS.get(name, name):<14} {details}"
                + ("" if ok else f"\n      {make_copyable(remedy)}"),
            )
    failed = [name for name, ok, _, _ in results if ok is False]
    if output.format != "table":
        entries = [
            {"hop": name, "ok": ok is not False, "found": details, "remedy": remedy}
            for name, ok, details, remedy in results
        ]
        output.result(entries, "", failed)
    return Exit.UNREACHABLE if failed else Exit.DONE


def _run_checks(args: Namespace) -> Iterator[CheckResult]:
    settings = settings_from_args(args)
    origin = settings.origins.get("server") or settings.origins.get("kube") or "not set"
    cluster = " ".join(f"{name} {value}" for name, value in settings.kube.items())
    target = settings.server or cluster or "no control plane is configured"
    remedy = "kn-lambda run, or: kn-lambda context set NAME --server URL --token-stdin"
    yield (
        "context",
        bool(settings.server or settings.kube),
        f"{settings.context}: {target} ({origin})",
        remedy,
    )
    if not (settings.server or settings.kube):
        return
    if warning := permissions_warning(config_file(os.environ)):
        yield (
            "file",
            False,
            warning,
            "restrict the file's permissions; tokens must be protected like passwords",
        )
    try:
        service = connect_service(args)
    except CommandError as error:
        if settings.server:  # An invalid URL.
            raise
        target = "".join(f" --{name} {value}" for name, value in settings.kube.items())
        command = f"kubectl{target} get deployments,pods -l app.kubernetes.io/component=service"
        yield "cluster", False, error.message, command
        return
    with service:
        yield from _check_control_plane(service)


def _check_control_plane(service: Service) -> Iterator[CheckResult]:
    endpoint = Endpoint.for_url(service.url)
    host, port = endpoint.first_hop
    target = f"the proxy {host}:{port}" if endpoint.proxy else f"{host}:{port}"
    try:
        socket.create_connection((host, port), timeout=5).close()
    except OSError as error:
        yield (
            "network",
            False,
            f"{target}: {error}",
            "check that the platform is running and that the address is correct",
        )
        return
    yield "network", True, f"{target} accepts connections", ""
    try:
        response = service.request("GET", "/ready", accept=(401, 503))
        if response.status == 401:  # The API port requires a token on every route.
            yield from _check_token(service)
            return
        ready = response.json()
        version = str(ready["version"] or "")
    except CommandError as error:
        remedy = "the server is not a Knative Lambda control plane, or its certificate is not trusted"
        yield "service", False, error.message, remedy
        return
    yield "service", True, version_mismatch(version) or f"version {version}", ""
    for name, state in ready.get("dependencies", {}).items():
        yield name, state == "ok", state, "check the control plane's logs"
    yield from _check_token(service)


def _check_token(service: Service) -> Iterator[CheckResult]:
    try:
        identity = service.get("/whoami")
    except CommandError as error:
        # The variable overrides a stored token.
        is_set = service.settings.origins.get("token") == "environment"
        yield (
            "token",
            False,
            error.message,
            "set KN_LAMBDA_TOKEN to a valid token" if is_set else "kn-lambda login",
        )
        return
    permissions = ", ".join(identity["rights"])
    yield "token", True, f"{identity['name'] or 'unnamed token'}: permissions: {permissions}", ""
    if "read" in identity["rights"]:
        problem, is_dropping = broker_problem(service)
        remedy = (
            f"{_ENV_DOCTOR_HINT}, then kn-lambda env restore"
            if is_dropping
            else f"if RabbitMQ is restarting, retry in a minute; otherwise, {_ENV_DOCTOR_HINT}"
        )
        yield "events", not problem, problem or "the Broker accepts events", remedy
        yield from _check_unknown_functions(service, identity.get("namespace", ""))
        yield from _check_functions(service)
    if {"deploy", "tokens"} & set(identity["rights"]):
        yield from _check_creators(service)
    if missing := sorted({"read", "deploy"} - set(identity["rights"])):
        remedy = "ask an administrator for a token with these permissions (see API_TOKENS_FILE)"
        yield "rights", False, f"the token is missing permissions: {', '.join(missing)}", remedy


def _check_creators(service: Service) -> Iterator[CheckResult]:
    """Report the tokens without a valid creator, if the user may list tokens and their storage responds."""
    for token in service.find("/tokens", 403, 503).get("tokens", ()):
        if problem := describe_creator_problem(token):
            yield "tokens", None, problem, f"kn-lambda token revoke {token['id']}"


def _check_unknown_functions(service: Service, namespace: str) -> Iterator[CheckResult]:
    """Report running functions that are missing from the state."""
    for function in service.find("/unknown-functions").get("functions", ()):
        labels = f"third-party-id={function['third_party_id']},parser-id={function['parser_id']}"
        yield (
            "function",
            False,
            f"{stages.format_name(name_of(function))} is running but is missing from the state",
            "restore the state bucket; if there is no backup, delete the function's objects and deploy "
            f"it again: kubectl -n {namespace} delete {_FUNCTION_KINDS} -l {labels}",
        )


def _check_functions(service: Service) -> Iterator[CheckResult]:
    """Report conditions that need attention. A missing security fix or an unreadable record fails."""
    unreadable: list[str] = []
    for function in all_functions(service, unreadable.append):
        for condition in conditions.needing_attention(function["status"]["conditions"]):
            ok = False if condition["reason"] == "WrapperOutdated" else None
            yield (
                "function",
                ok,
                f"{stages.format_name(name_of(function))}: {condition['line']}",
                _remedy(condition),
            )
    for name in unreadable:
        problem, _, remedy = describe_unreadable([name]).partition("; ")
        yield "function", False, problem, remedy
    status = conditions.environment_status(service)
    for lagging in status["lagging_functions"] or ():
        if lagging["error"]:
            details = f"{lagging['function']} keeps the environment's earlier settings: {lagging['error']}"
            yield "function", None, details, _ENV_DOCTOR_HINT
    for condition in status["conditions"]:
        if condition["reason"] != "FunctionsUnknown":  # These functions are reported individually.
            yield _ENVIRONMENT, None, condition["line"], _remedy(condition)


def _remedy(condition: ConditionJson) -> str:
    """Return the remedy for a condition. It never suggests running this command again."""
    commands = conditions.remedy_commands([condition])
    if condition["note"] and not commands:
        return condition["note"]
    command = next(iter(commands), "ls")
    return _ENV_DOCTOR_HINT if command == "doctor" else f"kn-lambda {command}"
