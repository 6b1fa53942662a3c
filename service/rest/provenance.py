"""Endpoints for the provenance of revisions, and for attestations and SBOMs of builds."""

from typing import Final

from starlette.datastructures import QueryParams
from starlette.requests import Request
from starlette.responses import JSONResponse, Response

from automation.app import Automation
from automation.errors import InvalidEvent
from automation.events.field_readers import ATTRIBUTE, Syntax
from automation.provenance import PAYLOAD_TYPE, hex_of
from service.errors import NotFound
from service.rest.authorization import Endpoint
from service.rest.builds import the_build
from service.rest.parameters import function_of, problems_of, revision_of

_DIGEST: Final = Syntax(
    "64 hex digits, with or without `sha256:` before them", lambda text: hex_of(text) is not None
)
_PARAMETERS: Final = {"digest": _DIGEST, "event": ATTRIBUTE}


def endpoints(automation: Automation) -> list[Endpoint]:
    """Return the endpoints."""

    async def revision(request: Request) -> Response:
        found = await automation.evidence.of_revision(function_of(request), revision_of(request))
        if found is None:
            raise NotFound(
                "the function has no such revision, or only an expired one; GET /provenance finds older ones"
            )
        return JSONResponse(dict(found))

    async def search(request: Request) -> Response:
        name, value = _asked(request.query_params)
        evidence = automation.evidence
        found = await (evidence.by_digest(value) if name == "digest" else evidence.by_event(value))
        return JSONResponse({"revisions": [dict(chain) for chain in found], "count": len(found)})

    async def attestation(request: Request) -> Response:
        build = await the_build(automation, request)
        found = await automation.evidence.attestation(build)
        if found is None:
            raise NotFound(
                f"build {build.build_id} has no attestation: its image does not exist, or has no digest"
            )
        return Response(found, media_type=_media_type(found))

    async def sbom(request: Request) -> Response:
        build = await the_build(automation, request)
        found = await automation.evidence.sbom(build)
        if found is None:
            raise NotFound(f"build {build.build_id} has no SBOM: its image was not scanned")
        return Response(found, media_type="application/vnd.cyclonedx+json")

    return [
        Endpoint("GET", "/functions/{third_party_id}/{parser_id}/revisions/{revision}/provenance", revision),
        Endpoint("GET", "/provenance", search),
        Endpoint("GET", "/builds/{build_id}/attestation", attestation),
        Endpoint("GET", "/builds/{build_id}/sbom", sbom),
    ]


def _media_type(attestation: bytes) -> str:
    """Return the content type: a signed envelope, which begins with `payloadType`, or a plain statement."""
    signed = attestation.startswith(b'{"payloadType"')
    return "application/vnd.dsse.envelope.v1+json" if signed else PAYLOAD_TYPE


def _asked(asked: QueryParams) -> tuple[str, str]:
    """Return the only parameter of the query. Raises InvalidEvent with every problem."""
    pairs = asked.multi_items()
    unknown_first = sorted(pairs, key=lambda pair: pair[0] in _PARAMETERS)
    problems = [text for pair in unknown_first for text in problems_of(*pair, _PARAMETERS)]
    if len(pairs) != 1 and not problems:
        problems.append("give exactly one of digest and event")
    if problems:
        raise InvalidEvent(f"the query is wrong: {'; '.join(problems)}", details=tuple(problems))
    return pairs[0]
