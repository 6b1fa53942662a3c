"""Endpoint for a build's log: streamed while the build runs, and resumed after a broken connection."""

from collections.abc import Callable
from typing import Final

from starlette.requests import Request
from starlette.responses import Response

from automation.app import Automation
from automation.builds.archive import Entry
from automation.builds.logs import Piece
from service.rest.authorization import Endpoint
from service.rest.builds import the_build
from service.rest.log_stream import END, EVENTS, LogResponse, event, form_of, last_of

_DIGITS: Final = 12


def endpoints(automation: Automation, draining: Callable[[], bool]) -> list[Endpoint]:
    """Return the endpoint; `draining` returns whether the process is shutting down."""

    async def logs(request: Request) -> Response:
        form = form_of(request)
        after, complete = last_of(request, _DIGITS)
        build = await the_build(automation, request)
        if complete:
            return Response(status_code=204)
        if request.method == "HEAD":
            return Response(media_type=form)
        log = automation.builds.log(build, after=after)
        return LogResponse(log, form, _events if form == EVENTS else _text, draining)

    return [Endpoint("GET", "/builds/{build_id}/logs", logs)]


def _events(piece: Piece) -> str:
    lines = "".join(f"id: {line.number}\ndata: {line.text}\n\n" for line in piece.lines)
    lines += event("waits", {"why": piece.waits}) if piece.waits else ""
    return lines + (event(END, _outcome(piece.ended), END) if piece.ended else "")


def _text(piece: Piece) -> str:
    return "".join(f"{line.text}\n" for line in piece.lines)


def _outcome(build: Entry) -> dict[str, object]:
    names = ("build_id", "status", "reason", "message", "exit_code", "image_uri", "duration")
    return {name: getattr(build, name) for name in names}
