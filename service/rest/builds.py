"""Endpoints of builds: their list, cancellation, retry and log; attestations, SBOMs, and provenance."""

import datetime
import time
import uuid
from collections.abc import Mapping
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.app import Automation
from automation.builds.archive import STATUSES, Entry
from automation.builds.history import DEFAULT_LIMIT, MAX_LIMIT, Query
from automation.builds.logs import LogChunk
from automation.errors import InvalidEvent
from automation.events.field_readers import ATTRIBUTE, BUILD_ID, NAME, Syntax
from automation.events.types import NEWER
from automation.provenance import PAYLOAD_TYPE, digest_hex
from service.cloudevents import Received, answer_body, parse_received
from service.errors import NotFound, StateConflict
from service.parts import Service
from service.responses import JSONResponse
from service.rest import parameters
from service.rest.logs import END, EVENTS, LogResponse, event, form_of, last_of
from service.rest.parameters import function_of, problems_of, revision_of
from service.routing import Endpoint

_LONG: Final = frozenset({"logs_preview", "pod_events", "scan"})

_PARAMETERS: Final[Mapping[str, Syntax]] = {
    "third_party_id": NAME,
    "parser_id": NAME,
    "status": Syntax(", ".join(STATUSES), STATUSES.__contains__),
    "correlation_id": parameters.CORRELATION_ID,
    "limit": parameters.up_to(MAX_LIMIT),
}

_DIGITS: Final = 12

_DIGEST: Final = Syntax(
    "64 hex digits, with an optional `sha256:` prefix", lambda text: digest_hex(text) is not None
)
_SEARCH: Final = {"digest": _DIGEST, "event": ATTRIBUTE}


def endpoints(service: Service) -> list[Endpoint]:
    """Return the endpoints."""
    automation = service.automation

    async def builds(request: Request) -> Response:
        began = time.monotonic()
        given: dict[str, Any] = parameters.checked(request.query_params, _PARAMETERS)
        query = Query(**given | {"limit": int(given.get("limit", DEFAULT_LIMIT))})
        found = await automation.builds.list(query)
        return JSONResponse(
            {
                "success": True,
                "builds": [_shown(build) for build in found],
                "count": len(found),
                "limit": query.limit,
                "timestamp": datetime.datetime.now(datetime.UTC).isoformat(),
                "duration": round(time.monotonic() - began, 6),
            }
        )

    async def one(request: Request) -> Response:
        return JSONResponse(vars(await the_build(automation, request, preview=True)))

    async def cancel(request: Request) -> Response:
        build = await the_build(automation, request)
        if not build.ended:
            # The id depends on the build only: a repeated request is recognised as a duplicate.
            reply = await _command(
                service, request, "cancel", f"{build.job_name}/cancel", build, build_id=build.build_id
            )
            if reply["status"] != "skipped" or (await the_build(automation, request)).reason == "cancelled":
                return JSONResponse(reply)
        raise StateConflict(f"cannot cancel build {build.build_id}: it has already finished")

    async def retry(request: Request) -> Response:
        build = await the_build(automation, request)
        if not build.ended:
            raise StateConflict(
                f"build {build.build_id} is {build.status}; cancel it or wait until it finishes"
            )
        latest = await automation.builds.latest(build.function)
        if latest is None or latest.job_name != build.job_name:
            raise StateConflict(f"{build.function} has a newer build; only the latest one can be retried")
        reply = await _command(service, request, "retry", str(uuid.uuid4()), build)
        return JSONResponse(reply, status_code=200 if reply["status"] == "skipped" else 202)

    async def logs(request: Request) -> Response:
        form = form_of(request)
        after, complete = last_of(request, _DIGITS)
        build = await the_build(automation, request)
        if complete:
            return Response(status_code=204)
        if request.method == "HEAD":
            return Response(media_type=form)
        log = automation.builds.log(build, after=after)
        return LogResponse(log, form, _events if form == EVENTS else _text, service.health)

    async def revision(request: Request) -> Response:
        found = await automation.provenance.of_revision(function_of(request), revision_of(request))
        if found is None:
            raise NotFound("revision not found, or it has expired; GET /provenance finds older revisions")
        return JSONResponse(dict(found))

    async def search(request: Request) -> Response:
        name, value = _asked(request.query_params)
        evidence = automation.provenance
        found = await (evidence.by_digest(value) if name == "digest" else evidence.by_event(value))
        return JSONResponse({"revisions": [dict(chain) for chain in found], "count": len(found)})

    async def attestation(request: Request) -> Response:
        build = await the_build(automation, request)
        found = await automation.provenance.attestation(build)
        if found is None:
            raise NotFound(
                f"build {build.build_id} has no attestation: its image does not exist or has no digest"
            )
        return Response(found, media_type=_media_type(found))

    async def sbom(request: Request) -> Response:
        build = await the_build(automation, request)
        found = await automation.provenance.sbom(build)
        if found is None:
            raise NotFound(f"build {build.build_id} has no SBOM: its image was not scanned")
        return Response(found, media_type="application/vnd.cyclonedx+json")

    return [
        Endpoint("GET", "/builds", builds),
        Endpoint("GET", "/builds/{build_id}", one),
        Endpoint("POST", "/builds/{build_id}/cancel", cancel),
        Endpoint("POST", "/builds/{build_id}/retry", retry),
        Endpoint("GET", "/builds/{build_id}/logs", logs),
        Endpoint("GET", "/functions/{third_party_id}/{parser_id}/revisions/{revision}/provenance", revision),
        Endpoint("GET", "/provenance", search),
        Endpoint("GET", "/builds/{build_id}/attestation", attestation),
        Endpoint("GET", "/builds/{build_id}/sbom", sbom),
    ]


async def the_build(automation: Automation, request: Request, *, preview: bool = False) -> Entry:
    """Return the build of the path. Raises NotFound, DependencyUnavailable or Saturated."""
    build_id = request.path_params["build_id"]
    found = await automation.builds.find(build_id, preview=preview) if BUILD_ID.accepts(build_id) else None
    if found is None:
        raise NotFound("build not found, or it has expired; GET /builds lists all builds")
    return found


async def _command(
    service: Service, request: Request, kind: str, event_id: str, build: Entry, **data: str
) -> dict[str, Any]:
    """Process an event as if a client had sent it, and return the body of the reply."""
    attributes = {
        "specversion": "1.0",
        "id": event_id,
        "type": f"{NEWER}command.build.{kind}",
        "source": service.settings.source,
        "subject": f"{build.third_party_id}/{build.parser_id}",
    }
    ids = {"third_party_id": build.third_party_id, "parser_id": build.parser_id}
    context = request.state.context
    incoming = parse_received(Received(attributes, {**ids, **data}, "binary"), context)
    sent, reply = await service.cloud_events.carry_out(incoming, context)
    return answer_body(sent.meta, reply, context.trace_id)


def _shown(build: Entry) -> dict[str, Any]:
    """Return a build as lists show it, without its long fields."""
    return {name: value for name, value in vars(build).items() if name not in _LONG}


def _events(piece: LogChunk) -> str:
    lines = "".join(f"id: {line.number}\ndata: {line.text}\n\n" for line in piece.lines)
    lines += event("waits", {"why": piece.waits}) if piece.waits else ""
    return lines + (event(END, _outcome(piece.ended), END) if piece.ended else "")


def _text(piece: LogChunk) -> str:
    return "".join(f"{line.text}\n" for line in piece.lines)


def _outcome(build: Entry) -> dict[str, object]:
    names = ("build_id", "status", "reason", "message", "exit_code", "image_uri", "duration")
    return {name: getattr(build, name) for name in names}


def _media_type(attestation: bytes) -> str:
    """Return the content type: a signed envelope, which begins with `payloadType`, or a plain statement."""
    signed = attestation.startswith(b'{"payloadType"')
    return "application/vnd.dsse.envelope.v1+json" if signed else PAYLOAD_TYPE


def _asked(asked: QueryParams) -> tuple[str, str]:
    """Return the only parameter of the query. Raises InvalidEvent with every problem."""
    pairs = asked.multi_items()
    unknown_first = sorted(pairs, key=lambda pair: pair[0] in _SEARCH)
    problems = [text for pair in unknown_first for text in problems_of(*pair, _SEARCH)]
    if len(pairs) != 1 and not problems:
        problems.append("specify exactly one of digest and event")
    if problems:
        raise InvalidEvent(f"invalid query: {'; '.join(problems)}", details=tuple(problems))
    return pairs[0]
