"""Endpoints to list, cancel and retry builds, and to read their logs, SBOMs and provenance."""

import datetime
import time
import uuid
from collections.abc import Mapping
from typing import Any, Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.builds import BuildListJson, BuildOutcomeJson
from automation.builds.entries import STATUSES, Entry
from automation.builds.logs import LogChunk
from automation.builds.queries import DEFAULT_LIMIT, MAX_LIMIT, BuildQueries, Query
from automation.errors import InvalidEvent
from automation.events.function_ids import NAME, TENANT_ID
from automation.events.string_formats import ATTRIBUTE, BUILD_ID, Syntax
from automation.events.types import TYPE_PREFIX
from automation.provenance.chain import digest_hex
from automation.provenance.signatures import PAYLOAD_TYPE
from automation.provenance.store import ProvenanceQueries
from components.naming import stages
from service.auth.tenant_scope import select_tenant
from service.dependencies import ServiceDependencies
from service.http.cloudevents import Received, parse_received, reply_body
from service.http.errors import NotFound, StateConflict
from service.http.responses import JSONResponse
from service.rest import parameters
from service.rest.logs import (
    END,
    EVENTS,
    LogResponse,
    format_event,
    negotiate_content_type,
    parse_last_event_id,
)
from service.rest.parameters import function_from_path, parameter_errors, revision_from_path
from service.routes.routing import Endpoint

_PARAMETERS: Final[Mapping[str, Syntax]] = {
    "third_party_id": TENANT_ID,
    "parser_id": NAME,
    "stage": Syntax(stages.STAGE_ALLOWED, stages.is_stage),
    "status": Syntax(", ".join(STATUSES), STATUSES.__contains__),
    "correlation_id": parameters.CORRELATION_ID,
    "limit": parameters.integer_range(MAX_LIMIT),
}

_MAX_EVENT_ID_DIGITS: Final = 12

_DIGEST: Final = Syntax(
    "64 hex digits, with an optional `sha256:` prefix", lambda text: digest_hex(text) is not None
)
_SEARCH_PARAMETERS: Final = {"digest": _DIGEST, "event": ATTRIBUTE}


def endpoints(
    service: ServiceDependencies, builds: BuildQueries, provenance: ProvenanceQueries
) -> list[Endpoint]:
    """Return the endpoints."""

    async def list_builds(request: Request) -> Response:
        started_at = time.monotonic()
        filters: dict[str, Any] = parameters.validate(request.query_params, _PARAMETERS)
        filters["third_party_id"] = select_tenant(request, filters.get("third_party_id", ""))
        query = Query(**filters | {"limit": int(filters.get("limit", DEFAULT_LIMIT))})
        page = await builds.list(query)
        body: BuildListJson = {
            "success": True,
            "builds": [build.as_summary_json() for build in page.builds],
            "count": len(page.builds),
            "complete": page.is_complete,
            "limit": query.limit,
            "timestamp": datetime.datetime.now(datetime.UTC).isoformat(),
            "duration": round(time.monotonic() - started_at, 6),
        }
        return JSONResponse(body)

    async def get_build(request: Request) -> Response:
        return JSONResponse((await get_requested_build(builds, request, preview=True)).as_json())

    async def cancel(request: Request) -> Response:
        build = await get_requested_build(builds, request)
        if not build.ended:
            # The ID depends only on the build, so a repeated request is recognised as a duplicate.
            reply = await _send_command(
                service, request, "cancel", f"{build.job_name}/cancel", build, build_id=build.build_id
            )
            if (
                reply["status"] != "skipped"
                or (await get_requested_build(builds, request)).reason == "cancelled"
            ):
                return JSONResponse(reply)
        raise StateConflict(f"cannot cancel build {build.build_id}: it has already finished")

    async def retry(request: Request) -> Response:
        build = await get_requested_build(builds, request)
        if not build.ended:
            raise StateConflict(
                f"build {build.build_id} is {build.status}; cancel it or wait until it finishes"
            )
        latest = await builds.latest(build.function)
        if latest is None or latest.job_name != build.job_name:
            raise StateConflict(f"{build.function} has a newer build; only the latest one can be retried")
        reply = await _send_command(service, request, "retry", str(uuid.uuid4()), build)
        return JSONResponse(reply, status_code=200 if reply["status"] == "skipped" else 202)

    async def logs(request: Request) -> Response:
        content_type = negotiate_content_type(request)
        after, complete = parse_last_event_id(request, _MAX_EVENT_ID_DIGITS)
        build = await get_requested_build(builds, request)
        if complete:
            return Response(status_code=204)
        if request.method == "HEAD":
            return Response(media_type=content_type)
        log = builds.log(build, after=after)
        return LogResponse(
            log, content_type, _format_events if content_type == EVENTS else _format_text, service.health
        )

    async def revision_provenance(request: Request) -> Response:
        chain = await provenance.of_revision(function_from_path(request), revision_from_path(request))
        if chain is None:
            raise NotFound("revision not found, or it has expired; GET /provenance finds older revisions")
        return JSONResponse(dict(chain))

    async def search(request: Request) -> Response:
        name, value = _parse_search(request.query_params)
        find = provenance.by_digest if name == "digest" else provenance.by_event
        chains = await find(value, request.state.holder.tenant)
        return JSONResponse({"revisions": [dict(chain) for chain in chains], "count": len(chains)})

    async def attestation(request: Request) -> Response:
        build = await get_requested_build(builds, request)
        content = await provenance.attestation(build)
        if content is None:
            raise NotFound(
                f"build {build.build_id} has no attestation: its image does not exist or has no digest"
            )
        return Response(content, media_type=_media_type(content))

    async def sbom(request: Request) -> Response:
        build = await get_requested_build(builds, request)
        content = await provenance.sbom(build)
        if content is None:
            raise NotFound(f"build {build.build_id} has no SBOM: its image was not scanned")
        return Response(content, media_type="application/vnd.cyclonedx+json")

    return [
        Endpoint("GET", "/builds", list_builds),
        Endpoint("GET", "/builds/{build_id}", get_build),
        Endpoint("POST", "/builds/{build_id}/cancel", cancel),
        Endpoint("POST", "/builds/{build_id}/retry", retry),
        Endpoint("GET", "/builds/{build_id}/logs", logs),
        Endpoint(
            "GET",
            "/functions/{third_party_id}/{parser_id}/revisions/{revision}/provenance",
            revision_provenance,
        ),
        Endpoint("GET", "/provenance", search),
        Endpoint("GET", "/builds/{build_id}/attestation", attestation),
        Endpoint("GET", "/builds/{build_id}/sbom", sbom),
    ]


async def get_requested_build(builds: BuildQueries, request: Request, *, preview: bool = False) -> Entry:
    """Return the build in the path. Raises NotFound, DependencyUnavailable or Saturated."""
    build_id = request.path_params["build_id"]
    build = None
    if BUILD_ID.accepts(build_id):
        build = await builds.find(build_id, preview=preview, tenant=select_tenant(request))
    if build is None:
        raise NotFound("build not found, or it has expired; GET /builds lists all builds")
    return build


async def _send_command(
    service: ServiceDependencies, request: Request, kind: str, event_id: str, build: Entry, **data: str
) -> dict[str, Any]:
    """Process an event as if a client had sent it, and return the body of the reply."""
    attributes = {
        "specversion": "1.0",
        "id": event_id,
        "type": f"{TYPE_PREFIX}command.build.{kind}",
        "source": service.settings.source,
        "subject": f"{build.third_party_id}/{build.parser_id}",
    }
    ids = {"third_party_id": build.third_party_id, "parser_id": build.parser_id}
    context = request.state.context
    incoming = parse_received(Received(attributes, {**ids, **data}, "binary"), context)
    command, reply = await service.cloud_events.process(incoming, context)
    return reply_body(command.meta, reply, context.trace_id)


def _format_events(chunk: LogChunk) -> str:
    lines = "".join(f"id: {line.number}\ndata: {line.text}\n\n" for line in chunk.lines)
    lines += format_event("waits", {"why": chunk.waits}) if chunk.waits else ""
    return lines + (format_event(END, _outcome(chunk.ended), END) if chunk.ended else "")


def _format_text(chunk: LogChunk) -> str:
    return "".join(f"{line.text}\n" for line in chunk.lines)


def _outcome(build: Entry) -> BuildOutcomeJson:
    return {
        "build_id": build.build_id,
        "status": build.status,
        "reason": build.reason,
        "message": build.message,
        "exit_code": build.exit_code,
        "image_uri": build.image_uri,
        "duration": build.duration,
    }


def _media_type(attestation: bytes) -> str:
    """Return the content type of an attestation: a signed envelope or a plain statement."""
    signed = attestation.startswith(b'{"payloadType"')
    return "application/vnd.dsse.envelope.v1+json" if signed else PAYLOAD_TYPE


def _parse_search(query: QueryParams) -> tuple[str, str]:
    """Return the query's only parameter. Raises InvalidEvent, which lists every problem."""
    pairs = query.multi_items()
    unknown_first = sorted(pairs, key=lambda pair: pair[0] in _SEARCH_PARAMETERS)
    problems = [text for pair in unknown_first for text in parameter_errors(*pair, _SEARCH_PARAMETERS)]
    if len(pairs) != 1 and not problems:
        problems.append("specify exactly one of digest and event")
    if problems:
        raise InvalidEvent(f"invalid query: {'; '.join(problems)}", details=tuple(problems))
    return pairs[0]
