"""The settings of a function, with forms for its variables, secrets and schedules.

A variable or a schedule is changed by an event, whose plan is shown first.
"""

import datetime
import urllib.parse
import uuid
from collections.abc import Mapping
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.functions import FunctionJson
from automation.errors import PlatformError
from automation.events.configuration import ENV_PREFIX, INPUT_FORMATS
from automation.events.configuration_summary import describe_settings
from automation.events.model import FunctionId
from automation.events.schedule_events import build_schedule_event, schedule_of
from automation.events.types import TYPE_PREFIX
from automation.secrets.function_secrets import secret_name_of
from service.console.schedules import list_schedules
from service.console_pages.change import confirm_plan, event_from_form, plan_page, send_for_reply
from service.console_pages.function_heading import FUNCTION_PATH, load_heading
from service.console_pages.responses import Console, redirect_to
from service.console_pages.secrets import change_secret, load_secrets
from service.rest.functions import require_function
from service.rest.parameters import function_from_path
from service.routes.routing import Endpoint

_OWN_SECTIONS: Final = ("env", "secrets", "schedules")
_SCHEDULE_FIELDS: Final = ("name", "schedule", "time_zone", "do")


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""

    async def show(request: Request, error: PlatformError | None = None) -> Response:
        function, heading = function_from_path(request), await load_heading(console, request)
        description, own_secret = heading["found"], secret_name_of(function)
        configuration = description["configuration"]
        general: Any = {name: value for name, value in configuration.items() if name not in _OWN_SECTIONS}
        try:
            secrets, secrets_problem = await load_secrets(console, request, function), ""
        except PlatformError as problem:  # The other settings are still shown.
            secrets, secrets_problem = None, problem.message
        return console.page(
            request,
            "function_settings",
            error,
            **heading,
            settings=list(describe_settings(general)),
            variables={
                name: text for name, text in configuration.get("env", {}).items() if name not in INPUT_FORMATS
            },
            references=configuration.get("secrets", ()),
            submitted=request.url.path.rpartition("/")[2],
            own_secret=own_secret,
            secrets=secrets,
            secrets_problem=secrets_problem,
            schedules=list(list_schedules(description, (), datetime.datetime.now(datetime.UTC))),
        )

    async def set_secret(request: Request) -> Response:
        function = function_from_path(request)
        await require_function(function, console.live_status.describe)
        try:
            return await change_secret(console, request, f"/console/functions/{function}/settings")
        except PlatformError as error:
            return await show(request, error)

    async def preview(request: Request, event: dict[str, Any], **page_options: Any) -> Response:
        try:
            return await plan_page(console, request, event, edited=True, **page_options)
        except PlatformError as error:
            return await show(request, error)

    async def change_variable(request: Request) -> Response:
        function = function_from_path(request)
        layers = _variable_layers(function, await console.form(request))
        return await preview(request, _build_update(function, {"spec": {}, "layers": layers}))

    async def change_schedule(request: Request) -> Response:
        function, fields = function_from_path(request), await console.form(request)
        description = await require_function(function, console.live_status.describe)
        if fields.get("do") == "run":
            return await _run_schedule(console, request, description, fields.get("name", ""))
        schedules = {entry["name"]: entry for entry in description["configuration"].get("schedules", ())}
        # The event lists all schedules, so it would undo a change that someone makes before the confirmation.
        # The plan therefore posts the edit back in its URL, and the list is computed again.
        is_confirmed = fields.get("do") == "send"
        edit = request.query_params if is_confirmed else fields
        query = urllib.parse.urlencode({name: edit[name] for name in _SCHEDULE_FIELDS if name in edit})
        action = f"/console/functions/{function}/schedules?{query}"
        event = _build_update(function, {"spec": {"schedules": _edit(schedules, edit)}}, fields.get("id", ""))
        if is_confirmed:
            return await confirm_plan(console, request, event, fields.get("plan"), edited=True, action=action)
        return await preview(request, event, action=action)

    return [
        Endpoint("GET", f"{FUNCTION_PATH}/settings", show),
        Endpoint("POST", f"{FUNCTION_PATH}/secrets", set_secret),
        Endpoint("POST", f"{FUNCTION_PATH}/variables", change_variable),
        Endpoint("POST", f"{FUNCTION_PATH}/schedules", change_schedule),
    ]


async def _run_schedule(console: Console, request: Request, description: FunctionJson, name: str) -> Response:
    """Invoke a function as its schedule does. Raises PlatformError."""
    function, now = str(FunctionId.from_json(description)), datetime.datetime.now(datetime.UTC)
    event = build_schedule_event(function, description["configuration"], name, str(uuid.uuid4()), now)
    reply = await send_for_reply(console, request, event)
    if "run_id" in reply:
        return redirect_to(f"/console/runs/{reply['run_id']}")
    return redirect_to(f"/console/functions/{function}?started={schedule_of(event['source'])}")


def _build_update(function: FunctionId, data: Mapping[str, Any], event_id: str = "") -> dict[str, Any]:
    """Return the event that updates a function's settings."""
    fields = {"type": f"{TYPE_PREFIX}command.service.update", "subject": str(function), "id": event_id}
    metadata = {"namespace": function.third_party_id, "name": function.parser_id}
    return {**event_from_form(fields), "data": {"metadata": metadata, **data}}


def _variable_layers(function: FunctionId, fields: Mapping[str, str]) -> dict[str, Any]:
    """Return what `deploy` sends for `--env`, `--secret` or `--unset`. It leaves other variables alone."""
    name = fields.get("name", "").strip()
    if fields.get("do") == "remove":
        return {"flags": {}, "unset": [ENV_PREFIX + name]}
    reference = {"valueFrom": {"secretKeyRef": {"name": secret_name_of(function), "key": name}}}
    source = reference if fields.get("do") == "use-secret" else {"value": fields.get("value", "")}
    return {"flags": {"env": [{"name": name, **source}]}}


def _edit(schedules: Mapping[str, Mapping[str, Any]], fields: Mapping[str, str]) -> list[Mapping[str, Any]]:
    """Return all schedules after a form has set or removed one. Fields that the form omits are kept."""
    name = fields.get("name", "").strip()
    others = [entry for other, entry in schedules.items() if other != name]
    if fields.get("do") == "remove":
        return others
    changes = {key: text for key in ("schedule", "time_zone") if (text := fields.get(key, "").strip())}
    return [*others, {**schedules.get(name, {}), "name": name, **changes}]
