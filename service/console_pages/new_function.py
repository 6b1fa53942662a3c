"""The form that creates a function from a template."""

import asyncio
import contextlib
from collections.abc import Mapping, Sequence
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.errors import InvalidEvent, PlatformError
from automation.events.function_ids import NAME, is_function_id
from automation.events.model import FunctionId
from automation.events.types import TYPE_PREFIX
from automation.function_stacks.function_list import Query
from service.auth.tenant_scope import select_tenant
from service.console.starter_code import LANGUAGES, TEMPLATES, Starter, load_starter
from service.console_pages.change import event_from_form, plan_page, result_page, send_for_reply
from service.console_pages.code import list_undecided, pack_archive, store_archive
from service.console_pages.responses import Console, redirect_to
from service.console_pages.scopes import enter_stage
from service.routes.routing import Endpoint

PATH: Final = "/console/new"


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""

    async def show_new(request: Request) -> Response:
        fields = dict(request.query_params)
        if "name" not in fields:
            tenant = request.state.scope.tenant_id or request.state.holder.tenant
            fields["name"] = f"{tenant}/" if tenant else await _default_name_prefix(console)
        selected = _displayed_starter(fields)
        schedule = next((entry["schedule"] for entry in selected.spec.get("schedules", ())), "")
        defaults = {
            "packages": selected.packages,
            "on": ", ".join(selected.spec.get("on", ())),
            "schedule": schedule,
        }
        return _render_new_form(console, request, defaults | fields, undecided=await undecided(request))

    async def undecided(request: Request) -> list[str]:
        """Return the undecided events of the function that the URL names, if it exists."""
        with contextlib.suppress(PlatformError):
            function = _parse_function_id(request.query_params.get("name", ""))
            select_tenant(request, function.third_party_id)
            if description := await console.live_status.describe(function):
                return list_undecided(description)
        return []

    async def deploy(request: Request) -> Response:
        fields = await console.form(request)
        try:
            function = _parse_function_id(fields.get("name", ""))
            select_tenant(request, function.third_party_id)
            enter_stage(request, str(function), "name")
            existing = await console.live_status.describe(function)
            if existing and existing["revision"]:
                raise InvalidEvent(
                    f"name: {function} already exists; choose another name, or edit its code on its page"
                )
            event = event_from_form(
                {"type": f"{TYPE_PREFIX}command.function.deploy", "subject": str(function)}
            )
            event["data"] = _deploy_data(function, fields)
            event["data"]["spec"]["source"] = await _store_form_files(console, function, fields)
            if existing:  # It may replace a build, a pending plan, or a function that can still be restored.
                return await plan_page(console, request, event, edited=True)
            reply = await send_for_reply(console, request, event)
        except PlatformError as error:
            return _render_new_form(console, request, fields, error)
        if reply.get("status") in ("started", "queued"):
            return redirect_to(f"/console/functions/{function}#deployed={function}")
        return result_page(console, request, event, reply)

    return [Endpoint("GET", PATH, show_new), Endpoint("POST", PATH, deploy)]


async def _default_name_prefix(console: Console) -> str:
    """Return the first function's tenant as a name prefix, because most users have only one."""
    try:
        functions = (await console.live_status.page(Query(limit=1))).functions
    except PlatformError:
        return ""
    return f"{functions[0]['third_party_id']}/" if functions else ""


def _parse_function_id(name: str) -> FunctionId:
    tenant, slash, function = name.strip().partition("/")
    if not slash or not is_function_id(tenant, function):
        raise InvalidEvent(
            f"name: must be TENANT/NAME, such as shop/prices; each part must be {NAME.allowed}"
        )
    return FunctionId(tenant, function)


def _selected_starter(fields: Mapping[str, str]) -> Starter:
    """Return the starter that is selected in a form. Raises InvalidEvent."""
    try:
        return load_starter(fields.get("template", "call"), fields.get("language", "python"))
    except LookupError as error:
        raise InvalidEvent(str(error)) from None


def _displayed_starter(fields: Mapping[str, str]) -> Starter:
    """Return the starter to display: the selected one, or the closest that exists."""
    for candidate in (fields, {**fields, "language": "python"}):
        with contextlib.suppress(InvalidEvent):
            return _selected_starter(candidate)
    return _selected_starter({})


async def _store_form_files(
    console: Console, function: FunctionId, fields: Mapping[str, str]
) -> dict[str, Any]:
    """Store the form's files, and return them as `spec.source`."""
    language = _selected_starter(fields).language
    if not fields.get("code", "").strip():
        raise InvalidEvent(f"{language.file} is empty; it must contain the handler")
    texts = {language.file: fields["code"], language.packages: fields.get("packages", "")}
    files = {name: text.encode() for name, text in sorted(texts.items()) if text.strip()}
    packed_archive = await asyncio.to_thread(
        pack_archive, [(name, len(data), (data,)) for name, data in files.items()]
    )
    return await store_archive(console, function, *packed_archive)


def _deploy_data(function: FunctionId, fields: Mapping[str, str]) -> dict[str, Any]:
    """Return the deployment event's data for a form, without the code. Raises InvalidEvent."""
    spec = {
        key: value for key, value in _selected_starter(fields).spec.items() if key not in ("on", "schedules")
    }
    if types := fields.get("on", "").replace(",", " ").split():
        spec["on"] = types
    if variables := _parse_variables(fields.get("variables", "")):
        spec["env"] = variables
    if schedule := fields.get("schedule", "").strip():
        spec["schedules"] = [{"name": "regularly", "schedule": schedule}]
    if timeout := fields.get("timeout", "").strip():
        spec["timeoutSeconds"] = int(timeout) if timeout.isdecimal() else timeout
    return {
        "metadata": {"namespace": function.third_party_id, "name": function.parser_id},
        "spec": spec,
        **({"reason": fields["reason"]} if fields.get("reason", "").strip() else {}),
    }


def _parse_variables(text: str) -> dict[str, str]:
    variables = {}
    for line in filter(str.strip, text.splitlines()):
        name, equals, value = line.partition("=")
        if not equals:
            raise InvalidEvent(f"variables: {line.strip()!r} has no '='; use one NAME=value per line")
        variables[name.strip()] = value.strip()
    return variables


def _render_new_form(
    console: Console,
    request: Request,
    fields: Mapping[str, str],
    error: PlatformError | None = None,
    undecided: Sequence[str] = (),
) -> Response:
    """Render the form for a new function with the submitted values."""
    options = {"starter": _displayed_starter(fields), "templates": TEMPLATES, "languages": LANGUAGES}
    return console.page(request, "new_function", error, given=fields, undecided_events=undecided, **options)
