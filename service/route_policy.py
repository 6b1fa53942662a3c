"""The route policies: each route of the platform's servers, with its ports and authorization.

`service/routes/routing.py` enforces this table. A server does not start if it has a route that is not listed,
so every route has an explicit policy. `make docs` generates docs/reference/routes.md from it.
"""

from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import IntEnum, StrEnum
from typing import Final

from components.manifests import invocation_records, network_policies
from components.naming.event_paths import PUBLISH_PATH
from components.settings.token_rules import APPROVE, DEPLOY, OPERATE, READ, RIGHTS, TOKENS


class Port(IntEnum):
    """The control plane's ports, by their default numbers. The other servers have the first two."""

    HTTP = network_policies.HTTP
    """For the Broker, and for gateways if TLS is not configured."""
    HTTPS = network_policies.SECURE_HTTP
    """For gateways, and therefore for every client that they admit."""
    FUNCTIONS = network_policies.DURABLE_HTTP
    BROKER = network_policies.BROKER_HTTP
    """Only for the Broker, even if a gateway shares the first port."""
    API = network_policies.API_HTTP
    """For the CLI's port forwarding and for `serviceHost`. Only the console's sign-in needs no credential."""


ANONYMOUS: Final = "none"
BROKER_ONLY: Final = "none (the Broker cannot sign requests)"
"""Network policies must restrict the port. A named token is honoured."""
EVENT_SENDER: Final = "a signature, or a token with the permission that the event requires"
"""See `service.routes.authorization`: most events need `deploy`."""
RUN_SECRET: Final = "a checkpoint token or callback ID of the run"  # noqa: S105 - a kind of secret
"""A checkpoint token or a callback ID."""

SAME_TENANT: Final = "the caller is a function of the same tenant"
"""The calling function must have the `functions` connection."""
FUNCTION_POD: Final = "the caller is a function's pod"
"""The pod determines which function the request is about."""
BUILD_CREDENTIAL: Final = "the credential of the build's monitor"
"""See `service.endpoints.build_results`."""

_MAIN_PORTS: Final = (Port.HTTP, Port.HTTPS)
"""The ports that every server has."""
_DEFAULT_PORTS: Final = (*_MAIN_PORTS, Port.API)


class TenantScope(StrEnum):
    """How a route restricts a credential that belongs to a tenant."""

    DENIED = "denied"
    """The route returns 403. This is the default."""
    PATH = "path"
    """The route serves only the tenant in its path. `service.auth.tenant_scope` checks that first."""
    FILTERED = "filtered"
    """The handler finds, lists and counts only the objects of the credential's tenant."""
    EVENT = "event"
    """The route accepts only the tenant's own events. See `service.events.tenant_events`."""
    NO_TENANT_DATA = "no tenant data"
    """The response is the same for all tenants."""
    IGNORED = "ignored"
    """The route does not read the credential."""


@dataclass(frozen=True, kw_only=True)
class RoutePolicy:
    """The ports and required authorization of one method and path."""

    method: str
    path: str
    """A template, with parameters in braces."""
    requirement: str
    """A permission in `token_rules.RIGHTS`, or one of the requirements above."""
    ports: tuple[Port, ...] = _DEFAULT_PORTS
    scope: TenantScope = TenantScope.DENIED
    in_browsers: bool = False
    """Whether a browser session or an identity provider's token is enough.

    Requests other than GET must then come from a page of the console.
    """


def _routes(
    requirement: str,
    *names: str,
    scope: TenantScope = TenantScope.DENIED,
    ports: tuple[Port, ...] = _DEFAULT_PORTS,
    in_browsers: bool = False,
) -> list[RoutePolicy]:
    """Return the policies for routes such as `GET /builds`."""
    pairs = (name.split(" ") for name in names)
    return [
        RoutePolicy(
            method=method,
            path=path,
            requirement=requirement,
            ports=ports,
            scope=scope,
            in_browsers=in_browsers,
        )
        for method, path in pairs
    ]


def _confirmed(path: str, *actions: str) -> list[str]:
    """Return the routes of actions in the console, each with that of its confirmation."""
    return [f"{method} {path}/{action}" for action in actions for method in ("GET", "POST")]


_HEALTH: Final = ("GET /health", "GET /healthz", "GET /ready", "GET /readyz")
_PROBES: Final = _routes(ANONYMOUS, *_HEALTH, "GET /metrics", scope=TenantScope.IGNORED, ports=_MAIN_PORTS)
_DISCOVERY: Final = (
    "OPTIONS /",
    "OPTIONS /events",
    "OPTIONS /cloud-events",
    "OPTIONS /cloudevents",
    "OPTIONS /build",
    "GET /schemas",
    "GET /schemas/{event_type}/{version}",
    "POST /schemas/{event_type}/{version}",
    "GET /asyncapi.json",
    "GET /openapi.json",
)
_RUN: Final = "/2025-12-01/durable-executions/{arn:path}"
_CALLBACK: Final = "/2025-12-01/durable-execution-callbacks/{callback:path}"

CONTROL_PLANE_ROUTES: Final = (
    # Triggers and the consumer deliver to `/`. For gateways it is an alias of /events.
    *_routes(BROKER_ONLY, "POST /", scope=TenantScope.EVENT, ports=(Port.HTTP,)),
    *_routes(EVENT_SENDER, "POST /", scope=TenantScope.EVENT, ports=(Port.HTTPS, Port.API)),
    *_routes(
        EVENT_SENDER,
        "POST /events",
        "POST /cloud-events",
        "POST /cloudevents",
        "POST /build",
        scope=TenantScope.EVENT,
    ),
    # These invoke the functions of all tenants, so they must not be reachable from outside.
    *_routes(
        BROKER_ONLY,
        "POST /foreign-events",
        "POST /start-events",
        "POST /delivery/{third_party_id}/{parser_id}",
        scope=TenantScope.DENIED,
        ports=(Port.BROKER,),
    ),
    *_routes(
        BROKER_ONLY,
        "GET /delivery/{third_party_id}/{parser_id}",
        "GET /event-data/{key}",
        scope=TenantScope.IGNORED,
        ports=(Port.BROKER,),
    ),
    *_PROBES,
    *_routes(ANONYMOUS, *_DISCOVERY, scope=TenantScope.IGNORED, ports=_MAIN_PORTS),
    *_routes(READ, *_HEALTH, *_DISCOVERY, scope=TenantScope.NO_TENANT_DATA, ports=(Port.API,)),
    *_routes(
        RUN_SECRET,
        f"POST {_RUN}/checkpoint",
        f"POST {_RUN}/call",
        f"GET {_RUN}/state",
        f"POST {_CALLBACK}/succeed",
        f"POST {_CALLBACK}/fail",
        f"POST {_CALLBACK}/heartbeat",
        scope=TenantScope.IGNORED,
        ports=(*_DEFAULT_PORTS, Port.FUNCTIONS),
    ),
    *_routes(DEPLOY, "POST /functions/{third_party_id}/{parser_id}", scope=TenantScope.EVENT),
    *_routes(
        SAME_TENANT,
        "POST /functions/{third_party_id}/{parser_id}",
        scope=TenantScope.IGNORED,
        ports=(Port.FUNCTIONS,),
    ),
    *_routes(
        FUNCTION_POD,
        f"POST {invocation_records.PATH}",
        f"POST {PUBLISH_PATH}",
        f"POST {PUBLISH_PATH}/",
        scope=TenantScope.IGNORED,
        ports=(Port.FUNCTIONS,),
    ),
    *_routes(BUILD_CREDENTIAL, "POST /build-results", scope=TenantScope.IGNORED, ports=(Port.FUNCTIONS,)),
    *_routes(
        READ,
        f"GET {_RUN}",
        f"GET {_RUN}/history",
        "GET /whoami",
        "GET /functions",
        "GET /builds",
        "GET /builds/{build_id}",
        "GET /builds/{build_id}/attestation",
        "GET /builds/{build_id}/sbom",
        "GET /provenance",
        "GET /plans",
        "GET /runs",
        "GET /runs/{run_id}",
        "GET /runs/{run_id}/logs",
        "GET /runs/{run_id}/trace",
        "GET /logs",
        "GET /event-status",
        "GET /stages/{third_party_id}/logs",
        "GET /stages",
        "GET /releases",
        "GET /tenants",
        "GET /usage",
        "GET /unknown-functions",
        "GET /status",  # Also sends such an event.
        "GET /api/dlq",
        "GET /api/dlq/letters",
        "GET /api/dlq/letters/{letter}",
        scope=TenantScope.FILTERED,
    ),
    *_routes(
        READ,
        "GET /functions/{third_party_id}/{parser_id}",
        "HEAD /functions/{third_party_id}/{parser_id}/code/{sha256}",
        "GET /functions/{third_party_id}/{parser_id}/logs",
        "GET /functions/{third_party_id}/{parser_id}/restore",
        "GET /functions/{third_party_id}/{parser_id}/revisions/{revision}/code",
        "GET /functions/{third_party_id}/{parser_id}/revisions/{revision}/provenance",
        "GET /functions/{third_party_id}/{parser_id}/trial",
        "GET /functions/{third_party_id}/{parser_id}/waiting-runs",
        "GET /functions/{third_party_id}/{parser_id}/waiting-runs/questions",
        "POST /functions/{third_party_id}/{parser_id}/waiting-runs/answers",  # Read-only, despite POST.
        scope=TenantScope.PATH,
    ),
    *_routes(READ, "GET /async-jobs/stats", scope=TenantScope.DENIED),
    *_routes(
        READ,
        "GET /broker",  # Sends an event that has no subscribers.
        scope=TenantScope.NO_TENANT_DATA,
    ),
    *_routes(
        OPERATE,
        f"POST {_RUN}/stop",
        "POST /builds/{build_id}/cancel",
        "POST /builds/{build_id}/retry",
        "POST /runs/{run_id}/answer",
        "POST /runs/{run_id}/cancel",
        "POST /runs/{run_id}/retry",
        "POST /api/dlq/letters/{letter}/replay",
        "POST /api/dlq/replay",
        "POST /api/dlq/purge",
        scope=TenantScope.FILTERED,
    ),
    *_routes(
        OPERATE,
        "DELETE /functions/{third_party_id}/{parser_id}/backlog",
        "POST /functions/{third_party_id}/{parser_id}/drift",
        "POST /functions/{third_party_id}/{parser_id}/restore",
        "POST /functions/{third_party_id}/{parser_id}/retry",
        "POST /functions/{third_party_id}/{parser_id}/waiting-runs/check",
        "POST /functions/{third_party_id}/{parser_id}/waiting-runs/move",
        scope=TenantScope.PATH,
    ),
    *_routes(DEPLOY, "POST /2015-03-31/functions/{function:path}/invocations", scope=TenantScope.FILTERED),
    *_routes(DEPLOY, "PUT /functions/{third_party_id}/{parser_id}/code/{sha256}", scope=TenantScope.PATH),
    *_routes(
        APPROVE, "POST /plans/{plan_id}/approve", "POST /plans/{plan_id}/reject", scope=TenantScope.FILTERED
    ),
    *_routes(READ, "GET /functions/{third_party_id}/{parser_id}/secrets", scope=TenantScope.PATH),
    *_routes(
        DEPLOY,
        "POST /functions/{third_party_id}/{parser_id}/secrets",
        "PUT /functions/{third_party_id}/{parser_id}/secrets/{key}",
        "DELETE /functions/{third_party_id}/{parser_id}/secrets/{key}",
        scope=TenantScope.PATH,
    ),
    *_routes(
        READ,
        "GET /tenants/{third_party_id}/secrets",
        "GET /secret-changes/{plan_id}",
        scope=TenantScope.FILTERED,
    ),
    *_routes(
        DEPLOY,
        "POST /tenants/{third_party_id}/secrets",
        "PUT /tenants/{third_party_id}/secrets/{key}",
        "DELETE /tenants/{third_party_id}/secrets/{key}",
        scope=TenantScope.FILTERED,
    ),
    *_routes(
        OPERATE,
        "PUT /tenants/{tenant}",
        "DELETE /tenants/{tenant}/outcomes",
        "PUT /functions/{third_party_id}/{parser_id}/pause",
        "DELETE /functions/{third_party_id}/{parser_id}/pause",
        scope=TenantScope.DENIED,
    ),
    *_routes(READ, "GET /tenants/{tenant}/outcomes", scope=TenantScope.DENIED),
    *_routes(DEPLOY, "DELETE /tenants/{tenant}", scope=TenantScope.DENIED),
    *_routes(DEPLOY, "DELETE /stages/{third_party_id}", scope=TenantScope.FILTERED),
    *_routes(TOKENS, "GET /tokens", "POST /tokens", "DELETE /tokens/{token_id}", scope=TenantScope.FILTERED),
    *_routes(TOKENS, "GET /audit-events", scope=TenantScope.DENIED),
    # The console
    *_routes(
        ANONYMOUS,
        "GET /",
        "GET /console/sign-in",
        "POST /console/sign-in",
        "POST /console/sign-out",
        "GET /console/static/{name}",
        "GET /console/{rest:path}",
        scope=TenantScope.IGNORED,
    ),
    *_routes(
        READ,
        "GET /builds/{build_id}/logs",
        "GET /console",
        "GET /console/builds/{build_id}",
        "GET /console/dead-letters",
        "GET /console/dead-letters/{letter}",
        "GET /console/plans",
        "GET /console/plans/{plan_id}",
        "GET /console/releases",
        "GET /console/result",
        "GET /console/runs",
        "GET /console/runs/{run_id}",
        "GET /console/runs/{run_id}/way",
        "GET /console/stages",
        "GET /console/tenants",
        "GET /console/tenants/{third_party_id}/secrets",
        scope=TenantScope.FILTERED,
        in_browsers=True,
    ),
    *_routes(
        READ,
        "POST /console/changes",  # The event that it sends may require a higher permission.
        scope=TenantScope.EVENT,
        in_browsers=True,
    ),
    *_routes(
        READ,
        "GET /console/functions/{third_party_id}/{parser_id}",
        "GET /console/functions/{third_party_id}/{parser_id}/code",
        "GET /console/functions/{third_party_id}/{parser_id}/logs",
        "GET /console/functions/{third_party_id}/{parser_id}/runs",
        "GET /console/functions/{third_party_id}/{parser_id}/settings",
        "GET /console/functions/{third_party_id}/{parser_id}/trial",
        scope=TenantScope.PATH,
        in_browsers=True,
    ),
    *_routes(READ, "GET /console/token", "POST /console/token", scope=TenantScope.FILTERED, in_browsers=True),
    *_routes(READ, "GET /console/platform", scope=TenantScope.DENIED, in_browsers=True),
    *_routes(
        OPERATE,
        "GET /console/dead-letters/purge",
        "POST /console/dead-letters/purge",
        "GET /console/dead-letters/replay",
        "POST /console/dead-letters/replay",
        "POST /console/runs/{run_id}/answer",
        "POST /console/runs/{run_id}/cancel",
        "POST /console/runs/{run_id}/retry",
        scope=TenantScope.FILTERED,
        in_browsers=True,
    ),
    *_routes(
        OPERATE,
        "POST /console/functions/{third_party_id}/{parser_id}/drift",
        "GET /console/functions/{third_party_id}/{parser_id}/retry",
        "POST /console/functions/{third_party_id}/{parser_id}/retry",
        scope=TenantScope.PATH,
        in_browsers=True,
    ),
    *_routes(
        OPERATE,
        *_confirmed("/console/functions/{third_party_id}/{parser_id}", "move", "purge"),
        scope=TenantScope.PATH,
        in_browsers=True,
    ),
    *_routes(
        OPERATE,
        *_confirmed("/console/functions/{third_party_id}/{parser_id}", "pause", "resume"),
        *_confirmed("/console/tenants/{tenant}", "purge", "resume", "suspend"),
        scope=TenantScope.DENIED,
        in_browsers=True,
    ),
    *_routes(DEPLOY, "POST /console/call", scope=TenantScope.EVENT, in_browsers=True),
    *_routes(
        DEPLOY,
        "GET /console/events",
        "POST /console/events",
        "GET /console/new",
        "POST /console/new",
        "POST /console/tenants/{third_party_id}/secrets",
        scope=TenantScope.FILTERED,
        in_browsers=True,
    ),
    *_routes(
        DEPLOY,
        "POST /console/functions/{third_party_id}/{parser_id}/code",
        "GET /console/functions/{third_party_id}/{parser_id}/request",
        "POST /console/functions/{third_party_id}/{parser_id}/request",
        "POST /console/functions/{third_party_id}/{parser_id}/schedules",
        "POST /console/functions/{third_party_id}/{parser_id}/secrets",
        "POST /console/functions/{third_party_id}/{parser_id}/variables",
        scope=TenantScope.PATH,
        in_browsers=True,
    ),
    *_routes(DEPLOY, "GET /console/call", scope=TenantScope.NO_TENANT_DATA, in_browsers=True),
    *_routes(
        APPROVE,
        "POST /console/plans/{plan_id}/approve",
        "POST /console/plans/{plan_id}/reject",
        scope=TenantScope.FILTERED,
        in_browsers=True,
    ),
)
"""Routes of the control plane. The console's routes exist only if it is enabled."""

DEAD_LETTER_ROUTES: Final = (
    *_routes(BROKER_ONLY, "POST /", scope=TenantScope.IGNORED, ports=_MAIN_PORTS),
    *_PROBES,
    *_routes(
        READ,
        "GET /api/dlq",
        "GET /api/dlq/letters",
        "GET /api/dlq/letters/{letter}",
        scope=TenantScope.FILTERED,
        ports=_MAIN_PORTS,
    ),
    *_routes(
        OPERATE,
        "POST /api/dlq/letters/{letter}/replay",
        "POST /api/dlq/replay",
        "POST /api/dlq/purge",
        scope=TenantScope.FILTERED,
        ports=_MAIN_PORTS,
    ),
    *_routes(READ, "GET /dlq/counts", "GET /queues/{queue}", scope=TenantScope.DENIED, ports=_MAIN_PORTS),
    *_routes(
        OPERATE,
        "POST /dlq/process",
        "POST /queues/purge",
        "POST /outcomes/purge",
        scope=TenantScope.DENIED,
        ports=_MAIN_PORTS,
    ),
)
"""Routes of the dead-letter service. The control plane also posts events and forwards requests."""

CONSUMER_ROUTES: Final = (
    *_routes(
        ANONYMOUS, "POST /", "POST /fan-out", "GET /backlogs", scope=TenantScope.IGNORED, ports=_MAIN_PORTS
    ),
    *_PROBES,
)
"""Routes of the consumer. It replaces the Broker, so any client that reaches it can publish."""

PROGRAMS: Final[Mapping[str, Iterable[RoutePolicy]]] = {
    "service": CONTROL_PLANE_ROUTES,
    "dead letters": DEAD_LETTER_ROUTES,
    "consumer": CONSUMER_ROUTES,
}

_HEADINGS: Final = {
    "service": "Control plane",
    "dead letters": "Dead-letter service",
    "consumer": "RabbitMQ consumer",
}
_TITLE: Final = "# HTTP routes and required permissions\n"
_INTRODUCTION: Final = f"""\
<!-- Generated from service/route_policy.py by `make docs`. Do not edit. -->

This page lists the HTTP routes of the platform's servers, with their ports and the authorization that they
require. It comes from the table that the servers enforce, and omits the console's pages below `/console`,
which need the [same permissions](console.md#permissions-and-sessions) as the API.

## Ports

| Port | Purpose |
|---|---|
| {Port.HTTP:d} | HTTP. For the Broker, and for gateways if TLS is not configured. |
| {Port.HTTPS:d} | HTTPS. For gateways, and therefore for every client that a gateway admits. |
| {Port.FUNCTIONS:d} | Requests from functions and isolated builds. Control plane only. |
| {Port.BROKER:d} | Deliveries from the Broker. Control plane only. Never route a gateway to it. |
| {Port.API:d} | HTTP. For the CLI and [`serviceHost`](../operations/public-api.md). Control plane only. |

## Authorization

- `read`, `operate`, `deploy` and `approve` are permissions. Send a token that has the permission in the
  header `Authorization: Bearer <token>`.
- A route for a token or a session also accepts a console session or an identity provider's token.
  With these credentials, requests other than GET must come from a console page.
- A signature is required only if the stack sets `serviceSignatureKeys`. If it also sets `serviceSignedPaths`,
  only those paths require one. With `tenantIsolation`, and always on port {Port.API:d}, an event without a
  signature needs a token.
- The Broker cannot sign its requests, so its routes require no credentials. Network policies must keep other
  clients away from those ports.
- Most events require the `deploy` permission. This also applies to an event that the console sends.
- A function needs the `functions` connection to invoke another function of its tenant.
- The RabbitMQ consumer takes the place of the Broker. Any client that can reach it can publish events.

## Tenant scope

The last column applies to [credentials that belong to a tenant](../operations/authentication.md#tenants).

| Scope | Meaning |
|---|---|
| {TenantScope.PATH} | The tenant in the path must be the credential's. Otherwise the response is 404. |
| {TenantScope.FILTERED} | The route finds, lists and counts only the objects of the credential's tenant. |
| {TenantScope.EVENT} | The route accepts only events of the credential's tenant. |
| {TenantScope.NO_TENANT_DATA} | The response is the same for all tenants. |
| {TenantScope.IGNORED} | The route does not read tokens or signatures. |
| {TenantScope.DENIED} | The response is 403. |
"""


def render_page() -> str:
    """Return the reference page in Markdown."""
    return f"{_TITLE}\n{_INTRODUCTION}\n{_render_tables()}"


def _render_tables() -> str:
    """Return a section for each server, with one table for each group of routes that are reached alike."""
    sections = []
    for program, policies in PROGRAMS.items():
        groups: dict[str, list[RoutePolicy]] = {}
        for policy in policies:
            if not policy.path.startswith("/console"):
                groups.setdefault(_describe_access(policy), []).append(policy)
        sections.append(f"## {_HEADINGS[program]} routes\n")
        sections += [f"{access}:\n\n{_render_table(group)}" for access, group in groups.items()]
    return "\n".join(sections)


def _render_table(policies: Iterable[RoutePolicy]) -> str:
    """Return a table with a row for each path. Sibling paths with the same policy share one."""
    methods: dict[tuple[str, str], list[str]] = {}
    for policy in policies:
        requirement = f"`{policy.requirement}`" if policy.requirement in RIGHTS else policy.requirement
        methods.setdefault((policy.path, f"{requirement} | {policy.scope}"), []).append(policy.method)
    paths: dict[tuple[str, str, str], list[str]] = {}
    for (path, rule), names in methods.items():
        parent = path.rpartition("/")[0]
        paths.setdefault((", ".join(names), rule, parent), []).append(f"`{path}`")
    rows = (f"| {names} | {', '.join(row)} | {rule} |\n" for (names, rule, _), row in paths.items())
    return "| Method | Path | Required authorization | Tenant scope |\n|---|---|---|---|\n" + "".join(rows)


def _describe_access(policy: RoutePolicy) -> str:
    *others, last = (str(int(port)) for port in sorted(policy.ports))
    ports = f"ports {', '.join(others)} and {last}" if others else f"port {last}"
    return f"On {ports}, with a token or a session" if policy.in_browsers else f"On {ports}"
