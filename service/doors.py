"""The list of doors: each route of the platform's programs, with its ports and what it wants.

Routes take their checks from this list (`service/routing.py`). One that is not on it does not start, so
nobody opens a door without saying for whom. `make doors` writes the list into docs/security.md.
"""

import sys
from collections.abc import Iterable, Mapping
from dataclasses import dataclass
from enum import IntEnum
from itertools import groupby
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


NOTHING: Final = "nothing"
BROKER: Final = "nothing, as the Broker cannot sign"
"""The port has to keep others out. A token with a name counts."""
SENDER: Final = "a signature, or the right for the event"
"""See `service.authorization`: most events need `deploy`."""
SECRET: Final = "a secret of the run"  # noqa: S105 - a kind of secret
"""A checkpoint token, or the id of a callback."""

NEIGHBOUR: Final = "a function of the same third party"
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

_BEGIN: Final = "<!-- written by `make doors` -->\n"
_END: Final = "<!-- end -->\n"


def written(page: str) -> str:
    """Return a page of the docs with the list as it is now."""
    before, _, rest = page.partition(_BEGIN)
    return f"{before}{_BEGIN}{table()}{_END}{rest.partition(_END)[2]}"


def table() -> str:
    """Return the list in Markdown: a row for doors of the same ports that want the same."""
    rows = ["| program | port | wants | doors |\n|---|---|---|---|\n"]
    for program, doors in PROGRAMS.items():
        for (ports, wants), group in groupby(doors, lambda door: (_ports(door), _wants(door))):
            rows.append(f"| {program} | {ports} | {wants} | {_names(group)} |\n")
    return "".join(rows)


def _ports(door: Door) -> str:
    return ", ".join(str(int(port)) for port in sorted(door.ports))


def _wants(door: Door) -> str:
    wants = f"`{door.wants}`" if door.wants in RIGHTS else door.wants
    return f"{wants}; a session is enough" if door.in_browsers else wants


def _names(doors: Iterable[Door]) -> str:
    """Return the doors as text, those of one path together."""
    methods: dict[str, list[str]] = {}
    for door in doors:
        methods.setdefault(door.path, []).append(door.method)
    return ", ".join(f"`{', '.join(each)} {path}`" for path, each in methods.items())


if __name__ == "__main__":
    _PAGE = Path(sys.argv[1])
    _PAGE.write_text(written(_PAGE.read_text()))
