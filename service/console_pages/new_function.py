"""Page with an editor for a new function, which is deployed by one button."""

import asyncio
import contextlib
from collections.abc import Mapping
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent, PlatformError
from automation.events.field_readers import NAME
from automation.events.model import FunctionId
from automation.events.types import NEWER
from automation.function_stacks.function_list import Query
from console.starter_code import LANGUAGES, TEMPLATES, Starter, starter
from service.console_pages.change import event_of, result_page, said, sent
from service.console_pages.code import packed
from service.console_pages.responses import Console, redirect_to
from service.errors import error_headers
from service.rest.authorization import Endpoint

PATH: Final = "/console/new"


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""
    automation = console.automation

    async def show(request: Request) -> Response:
        given = dict(request.query_params)
        if "name" not in given:
            given["name"] = await _third_party(console)
        begun = _shown(given)
        schedule = next((one["schedule"] for one in begun.spec.get("schedules", ())), "")
        offered = {
            "packages": begun.packages,
            "on": ", ".join(begun.spec.get("on", ())),
            "schedule": schedule,
        }
        return _page(console, request, offered | given)

    async def deploy(request: Request) -> Response:
        given = await console.form(request)
        try:
            function = _function(given.get("name", ""))
            found = await automation.describe(function)
            if found and found["phase"] != "deleted":
                raise InvalidEvent(
                    f"{function} exists already: choose another name, or change its code on its page"
                )
            event = event_of({"type": f"{NEWER}command.function.deploy", "subject": str(function)})
            event["data"] = _data(function, given)
            event["data"]["spec"]["source"] = await _stored(console, function, given)
            answer = said(await sent(console, request, event))
        except PlatformError as error:
            request.state.context.add_error(error)
            page = _page(console, request, given, error.status, error.details or (error.message,))
            page.headers.update(error_headers(error))
            return page
        if answer.get("status") in ("started", "queued"):
            return redirect_to(f"/console/functions/{function}")
        return result_page(console, request, event, answer)

    return [
        Endpoint("GET", PATH, show),
        Endpoint("POST", PATH, deploy),
    ]


async def _third_party(console: Console) -> str:
    """Return the beginning of a name: the third party of the first function, as most have one only."""
    try:
        found = (await console.automation.list_functions(Query(limit=1))).functions
    except PlatformError:
        return ""
    return f"{found[0]['third_party_id']}/" if found else ""


def _function(name: str) -> FunctionId:
    third_party, slash, parser = name.strip().partition("/")
    if not slash or not (NAME.accepts(third_party) and NAME.accepts(parser)):
        raise InvalidEvent(f"name: write TEAM/NAME, such as shop/prices; each part is {NAME.allowed}")
    return FunctionId(third_party, parser)


def _chosen(given: Mapping[str, str]) -> Starter:
    """Return the starter that a form names. Raises InvalidEvent."""
    try:
        return starter(given.get("template", "call"), given.get("language", "python"))
    except LookupError as error:
        raise InvalidEvent(str(error)) from None


def _shown(given: Mapping[str, str]) -> Starter:
    """Return the starter that a page shows: as much of the named one as there is."""
    for wanted in (given, {**given, "language": "python"}):
        with contextlib.suppress(InvalidEvent):
            return _chosen(wanted)
    return _chosen({})


async def _stored(console: Console, function: FunctionId, given: Mapping[str, str]) -> dict[str, Any]:
    """Store the form's files as the editor of a function's code does, and return them as `spec.source`."""
    language = _chosen(given).language
    if not given.get("code", "").strip():
        raise InvalidEvent(f"{language.file} is empty; write the handler there")
    texts = {language.file: given["code"], language.packages: given.get("packages", "")}
    files = {name: text.encode() for name, text in sorted(texts.items()) if text.strip()}
    digest, made = await asyncio.to_thread(
        packed, [(name, len(data), (data,)) for name, data in files.items()]
    )
    place = console.automation.code.place(function, digest)
    with made:
        await console.automation.code.put(place, made)
    return {"type": "s3", "s3": {"bucket": place.bucket, "key": place.key}}


def _data(function: FunctionId, given: Mapping[str, str]) -> dict[str, Any]:
    """Return the data of the event that deploys what the form says, without the code. Raises InvalidEvent."""
    spec = {key: value for key, value in _chosen(given).spec.items() if key not in ("on", "schedules")}
    if types := given.get("on", "").replace(",", " ").split():
        spec["on"] = types
    if variables := _variables(given.get("variables", "")):
        spec["env"] = variables
    if schedule := given.get("schedule", "").strip():
        spec["schedules"] = [{"name": "regularly", "schedule": schedule}]
    if timeout := given.get("timeout", "").strip():
        spec["timeoutSeconds"] = int(timeout) if timeout.isdecimal() else timeout
    return {
        "metadata": {"namespace": function.third_party_id, "name": function.parser_id},
        "spec": spec,
        **({"reason": given["reason"]} if given.get("reason", "").strip() else {}),
    }


def _variables(text: str) -> dict[str, str]:
    found = {}
    for line in filter(str.strip, text.splitlines()):
        name, equals, value = line.partition("=")
        if not equals:
            raise InvalidEvent(f"variables: {line.strip()!r} has no '='; write NAME=value, one a line")
        found[name.strip()] = value.strip()
    return found


def _page(
    console: Console,
    request: Request,
    given: Mapping[str, str],
    status: int = 200,
    problems: tuple[str, ...] | Any = (),
) -> Response:
    """Answer with the form as it was filled in."""
    return console.page(
        request,
        "new_function",
        status=status,
        given=given,
        starter=_shown(given),
        templates=TEMPLATES,
        languages=LANGUAGES,
        problems=problems,
    )
