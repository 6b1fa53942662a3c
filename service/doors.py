"""The list of doors: each route of the platform's programs, with its ports and what it wants.

Routes take their checks from this list (`service/routing.py`). One that is not on it does not start, so
nobody opens a door without saying for whom. `make docs` generates docs/reference/routes.md from it.
"""

import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import IntEnum
from pathlib import Path
from typing import Final

from components.manifests import network_policies
from components.settings.token_rules import APPROVE, DEPLOY, OPERATE, READ, RIGHTS


class Port(IntEnum):
    """Ports of the automation service, by their usual numbers. The other programs have the first two."""

    HTTP = network_policies.HTTP
    """For the Broker, and for gateways where there is no TLS."""
    HTTPS = network_policies.SECURE_HTTP
    """For gateways, and so for everybody whom they let in."""
    FUNCTIONS = network_policies.DURABLE_HTTP
    BROKER = network_policies.BROKER_HTTP
    """For the Broker alone, also where a gateway shares the first one."""


NOTHING: Final = "none"
BROKER: Final = "none (the Broker cannot sign requests)"
"""The port has to keep others out. A token with a name counts."""
SENDER: Final = "a signature, or a token with the permission that the event requires"
"""See `service.authorization`: most events need `deploy`."""
SECRET: Final = "a checkpoint token or callback ID of the run"  # noqa: S105 - a kind of secret
"""A checkpoint token, or the id of a callback."""

NEIGHBOUR: Final = "the caller is a function of the same tenant"
"""Its pod has to have the connection `functions`."""

_ANYWHERE: Final = (Port.HTTP, Port.HTTPS)


@dataclass(frozen=True, kw_only=True)
class Door:
    """One method at one path, on some ports."""

    method: str
    path: str
    """A template, with parameters in braces."""
    wants: str
    """A right of `token_rules.RIGHTS`, or one of the texts above."""
    ports: tuple[Port, ...] = _ANYWHERE
    in_browsers: bool = False
    """Whether a browser session or an identity provider's token is enough.

    Requests other than GET must then come from a page of the console.
    """


def _doors(
    wants: str, *names: str, ports: tuple[Port, ...] = _ANYWHERE, in_browsers: bool = False
) -> list[Door]:
    """Return doors by names such as `GET /builds`."""
    parts = (name.split(" ") for name in names)
    return [
        Door(method=method, path=path, wants=wants, ports=ports, in_browsers=in_browsers)
        for method, path in parts
    ]


_PROBES: Final = _doors(NOTHING, "GET /health", "GET /healthz", "GET /ready", "GET /readyz", "GET /metrics")
_RUN: Final = "/2025-12-01/durable-executions/{arn:path}"
_CALLBACK: Final = "/2025-12-01/durable-execution-callbacks/{callback:path}"

SERVICE: Final = (
    # Triggers and the consumer deliver to `/`. Gateways reach it, too, and there it is like /events.
    *_doors(BROKER, "POST /", ports=(Port.HTTP,)),
    *_doors(SENDER, "POST /", ports=(Port.HTTPS,)),
    *_doors(SENDER, "POST /events", "POST /cloud-events", "POST /cloudevents", "POST /build"),
    # They start functions of all third parties, so no way from outside may end here.
    *_doors(BROKER, "POST /foreign-events", "POST /start-events", ports=(Port.BROKER,)),
    *_PROBES,
    *_doors(
        NOTHING,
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
    ),
    *_doors(
        SECRET,
        f"POST {_RUN}/checkpoint",
        f"POST {_RUN}/call",
        f"GET {_RUN}/state",
        f"POST {_CALLBACK}/succeed",
        f"POST {_CALLBACK}/fail",
        f"POST {_CALLBACK}/heartbeat",
        ports=(*_ANYWHERE, Port.FUNCTIONS),
    ),
    *_doors(NEIGHBOUR, "POST /functions/{third_party_id}/{parser_id}", ports=(Port.FUNCTIONS,)),
    *_doors(
        READ,
        f"GET {_RUN}",
        f"GET {_RUN}/history",
        "GET /whoami",
        "GET /functions",
        "GET /functions/{third_party_id}/{parser_id}",
        "HEAD /functions/{third_party_id}/{parser_id}/code/{sha256}",
        "GET /functions/{third_party_id}/{parser_id}/logs",
        "GET /functions/{third_party_id}/{parser_id}/restore",
        "GET /functions/{third_party_id}/{parser_id}/revisions/{revision}/code",
        "GET /functions/{third_party_id}/{parser_id}/revisions/{revision}/provenance",
        "GET /functions/{third_party_id}/{parser_id}/trial",
        "GET /functions/{third_party_id}/{parser_id}/waiting-runs",
        "GET /functions/{third_party_id}/{parser_id}/waiting-runs/questions",
        "POST /functions/{third_party_id}/{parser_id}/waiting-runs/answers",  # asks, and changes nothing
        "GET /builds",
        "GET /builds/{build_id}",
        "GET /builds/{build_id}/attestation",
        "GET /builds/{build_id}/sbom",
        "GET /provenance",
        "GET /plans",
        "GET /runs",
        "GET /runs/{run_id}",
        "GET /runs/{run_id}/logs",
        "GET /logs",
        "GET /unknown-functions",
        "GET /async-jobs/stats",
        "GET /broker",  # sends an event that nobody takes
        "GET /status",  # likewise
        "GET /api/dlq",
        "GET /api/dlq/letters",
        "GET /api/dlq/letters/{letter}",
    ),
    *_doors(
        OPERATE,
        f"POST {_RUN}/stop",
        "POST /functions/{third_party_id}/{parser_id}/drift",
        "POST /functions/{third_party_id}/{parser_id}/restore",
        "POST /functions/{third_party_id}/{parser_id}/waiting-runs/check",
        "POST /functions/{third_party_id}/{parser_id}/waiting-runs/move",
        "POST /builds/{build_id}/cancel",
        "POST /builds/{build_id}/retry",
        "POST /runs/{run_id}/answer",
        "POST /runs/{run_id}/cancel",
        "POST /runs/{run_id}/retry",
        "POST /api/dlq/letters/{letter}/replay",
        "POST /api/dlq/replay",
        "POST /api/dlq/purge",
    ),
    *_doors(
        DEPLOY,
        "POST /2015-03-31/functions/{function:path}/invocations",
        "PUT /functions/{third_party_id}/{parser_id}/code/{sha256}",
    ),
    *_doors(APPROVE, "POST /plans/{plan_id}/approve", "POST /plans/{plan_id}/reject"),
    # The console
    *_doors(
        NOTHING,
        "GET /",
        "GET /console/sign-in",
        "POST /console/sign-in",
        "POST /console/sign-out",
        "GET /console/static/{name}",
        "GET /console/{rest:path}",
    ),
    *_doors(
        READ,
        "GET /builds/{build_id}/logs",
        "GET /console",
        "GET /console/builds/{build_id}",
        "POST /console/changes",  # the event that it sends may want more
        "GET /console/dead-letters",
        "GET /console/dead-letters/{letter}",
        "GET /console/functions/{third_party_id}/{parser_id}",
        "GET /console/functions/{third_party_id}/{parser_id}/code",
        "GET /console/functions/{third_party_id}/{parser_id}/runs",
        "GET /console/functions/{third_party_id}/{parser_id}/trial",
        "GET /console/plans",
        "GET /console/plans/{plan_id}",
        "GET /console/platform",
        "GET /console/runs/{run_id}",
        "GET /console/runs/{run_id}/way",
        in_browsers=True,
    ),
    *_doors(
        OPERATE,
        "GET /console/dead-letters/purge",
        "POST /console/dead-letters/purge",
        "GET /console/dead-letters/replay",
        "POST /console/dead-letters/replay",
        "POST /console/functions/{third_party_id}/{parser_id}/drift",
        "GET /console/functions/{third_party_id}/{parser_id}/retry",
        "POST /console/functions/{third_party_id}/{parser_id}/retry",
        "POST /console/runs/{run_id}/answer",
        "POST /console/runs/{run_id}/cancel",
        "POST /console/runs/{run_id}/retry",
        in_browsers=True,
    ),
    *_doors(
        DEPLOY,
        "GET /console/call",
        "POST /console/call",
        "GET /console/events",
        "POST /console/events",
        "POST /console/functions/{third_party_id}/{parser_id}/code",
        "GET /console/new",
        "POST /console/new",
        in_browsers=True,
    ),
    *_doors(
        APPROVE,
        "POST /console/plans/{plan_id}/approve",
        "POST /console/plans/{plan_id}/reject",
        in_browsers=True,
    ),
)
"""Doors of the automation service. Those of the console are there if it is on."""

DEAD_LETTERS: Final = (
    *_doors(BROKER, "POST /"),
    *_PROBES,
    *_doors(READ, "GET /api/dlq", "GET /api/dlq/letters", "GET /api/dlq/letters/{letter}"),
    *_doors(
        OPERATE,
        "POST /api/dlq/letters/{letter}/replay",
        "POST /api/dlq/replay",
        "POST /api/dlq/purge",
        "POST /dlq/process",
    ),
)
"""Doors of the dead letter service. The automation service posts events and forwards requests, too."""

CONSUMER: Final = (*_doors(NOTHING, "POST /"), *_PROBES)
"""Doors of the consumer, which stands for the Broker: whoever reaches it may send."""

PROGRAMS: Final[Mapping[str, Iterable[Door]]] = {
    "service": SERVICE,
    "dead letters": DEAD_LETTERS,
    "consumer": CONSUMER,
}

_HEADINGS: Final = {
    "service": "Control plane",
    "dead letters": "Dead-letter service",
    "consumer": "RabbitMQ consumer",
}
_BEGIN: Final = "<!-- written by `make doors` -->\n"
_END: Final = "<!-- end -->\n"
_TITLE: Final = "# HTTP routes and required permissions\n"
_INTRODUCTION: Final = f"""\
<!-- Generated from service/doors.py by `make docs`. Do not edit. -->

This page lists every HTTP route of the platform's servers, its ports, and the authorization that it requires.
The servers enforce this same table. A server does not start if it has a route that the table omits.

## Ports

| Port | Purpose |
|---|---|
| {Port.HTTP:d} | HTTP. For the Broker, and for gateways if TLS is not configured. |
| {Port.HTTPS:d} | HTTPS. For gateways, and therefore for every client that a gateway admits. |
| {Port.FUNCTIONS:d} | Requests from functions. Control plane only. |
| {Port.BROKER:d} | Deliveries from the Broker. Control plane only. Never route a gateway to it. |

## Authorization

- `read`, `operate`, `deploy` and `approve` are permissions. Send a token that has the permission in the
  header `Authorization: Bearer <token>`.
- "Token or session" means that the route also accepts a console session or an identity provider's token.
  With these credentials, requests other than GET must come from a console page.
- A signature is required only if the stack sets `serviceSignatureKeys`. If it also sets `serviceSignedPaths`,
  only those paths require one.
- The Broker cannot sign its requests, so its routes require no credentials. Network policies must keep other
  clients away from those ports.
- Most events require the `deploy` permission. This also applies to an event that the console sends.
- A function needs the `functions` connection to invoke another function of its tenant.
- The `/console` routes exist only if the console is enabled.
- The RabbitMQ consumer takes the place of the Broker. Any client that can reach it can publish events.
"""


def render_page() -> str:
    """Return the reference page in Markdown."""
    return f"{_TITLE}\n{_INTRODUCTION}\n{_render_tables()}"


def _render_tables() -> str:
    """Return one table per server, with one row per path."""
    sections = []
    for program, doors in PROGRAMS.items():
        methods: dict[tuple[str, str, str], list[str]] = {}
        for door in doors:
            methods.setdefault((door.path, _format_ports(door), _format_requirement(door)), []).append(
                door.method
            )
        rows = [
            f"| {', '.join(names)} | `{path}` | {ports} | {requirement} |\n"
            for (path, ports, requirement), names in methods.items()
        ]
        header = "| Method | Path | Ports | Required authorization |\n|---|---|---|---|\n"
        sections.append(f"## {_HEADINGS[program]} routes\n\n{header}{''.join(rows)}")
    return "\n".join(sections)


def _format_ports(door: Door) -> str:
    return ", ".join(str(int(port)) for port in sorted(door.ports))


def _format_requirement(door: Door) -> str:
    requirement = f"`{door.wants}`" if door.wants in RIGHTS else door.wants
    return f"{requirement} (token or session)" if door.in_browsers else requirement


def write_page(path: Path) -> None:
    """Write the reference page to a file. If the file has the markers, replace only the text between them."""
    before, marker, rest = (path.read_text() if path.exists() else "").partition(_BEGIN)
    if marker:
        path.write_text(f"{before}{_BEGIN}{_render_tables()}{_END}{rest.partition(_END)[2]}")
    elif not before or before.startswith(_TITLE):
        path.write_text(render_page())
    else:
        sys.exit(f"cannot write {path}: it is not the route reference; specify that page or a new file")


if __name__ == "__main__":
    write_page(Path(sys.argv[1]))
