"""The page of a stage's shared secrets, and the forms that change a secret of a stage or of a function.

The form takes the same path as the API: approval gates, the audit log, restarts, and the return to the
previous value if a restart fails. A value is never part of a response, so the form has no preview. It names
the functions that will restart instead.
"""

import asyncio
from collections.abc import Iterable, Sequence
from dataclasses import dataclass
from typing import Any, Final

from starlette.requests import Request
from starlette.responses import Response

from automation.api_types.functions import FunctionSummaryJson
from automation.errors import InvalidEvent, PlatformError
from automation.events.model import FunctionId
from automation.events.string_formats import PLAN_ID
from automation.secrets import secret_values
from automation.secrets.function_secrets import secret_name_of
from automation.secrets.secret_changes import IN_PROGRESS, SecretChange, Status
from components.manifests.function_variables import RESERVED
from service.auth.tenant_scope import select_tenant
from service.console.scope import format_url
from service.console_pages.function_list import read_summaries
from service.console_pages.responses import Console, redirect_to
from service.rest.secrets import owner_from_path, validate_values
from service.routes.routing import Endpoint

PATH: Final = "/console/tenants/{third_party_id}/secrets"


@dataclass(frozen=True)
class SecretRow:
    """A key of a Secret."""

    key: str
    is_set: bool
    users: Sequence[str]
    """The full names of the functions that reference it."""


def endpoints(console: Console) -> list[Endpoint]:
    """Return the endpoints."""

    async def show(request: Request, error: PlatformError | None = None) -> Response:
        owner = owner_from_path(request)
        summaries, values = await asyncio.gather(
            read_summaries(console, owner.third_party_id), load_secrets(console, request, owner)
        )
        rows = _list_rows(owner, values["keys"], summaries)
        return console.page(request, "secrets", error, place="secrets", rows=rows, **values)

    async def store(request: Request) -> Response:
        try:
            return await change_secret(console, request, request.url.path)
        except PlatformError as error:
            return await show(request, error)

    return [Endpoint("GET", PATH, show), Endpoint("POST", PATH, store)]


async def change_secret(console: Console, request: Request, page: str) -> Response:
    """Set or delete the secret in a form, and redirect to its plan or to `page`. Raises PlatformError."""
    owner, fields = owner_from_path(request), await console.form(request)
    key, value = fields.get("key", "").strip(), fields.get("value", "")
    if fields.get("do") == "delete":
        if key in await console.secrets.inspect(owner, secret_values.user_keys):
            sender, rotation = request.state.holder.sender, console.plan_api.secret_rotation
            await rotation.delete(owner, key, sender, select_tenant(request), dry_run=False)
        return redirect_to(page)
    # The field is masked, so a user who presses Enter to submit it does not see the line break.
    if "\n" not in (line := value.rstrip("\n")):
        value = line
    if not value:
        raise InvalidEvent("value: it is empty; enter one")
    validate_values(values := {key: value.encode()})
    # The form's key becomes a variable's name. A stored key may be read under another one, with `valueFrom`.
    if key in RESERVED and key not in await console.secrets.inspect(owner, secret_values.user_keys):
        raise InvalidEvent(f"key: {key} is reserved by the platform; choose another name")
    change = await console.plan_api.secret_rotation.set_values(
        owner, values, request.state.holder.sender, restart=True, dry_run=False
    )
    warning = {"short": key} if secret_values.list_short_keys(values) else {}
    if change.status is Status.PENDING_APPROVAL:
        return redirect_to(format_url(f"/console/plans/{change.id}", **warning))
    # A change that restarts nothing has no record.
    result = {"change": change.id} if change.restarts else {"stored": key}
    return redirect_to(format_url(page, **result, **warning))


async def load_secrets(console: Console, request: Request, owner: FunctionId) -> dict[str, Any]:
    """Return a Secret's keys, and the result of the change that the URL names. Raises PlatformError."""
    (keys, _), change = await asyncio.gather(
        console.secrets.list_keys(owner), _find_change(console, request, owner)
    )
    stored, holder = request.query_params.get("stored"), request.state.holder
    restarts = change.restarts if change else ()
    return {
        "keys": keys,
        "stored": stored if stored in keys else "",
        "secret_change": change,
        "is_changing": change is not None and change.status in IN_PROGRESS,
        "restarts": [each for each in restarts if holder.may_access(each.function.third_party_id)],
    }


async def _find_change(console: Console, request: Request, owner: FunctionId) -> SecretChange | None:
    if not PLAN_ID.accepts(change_id := request.query_params.get("change", "")):
        return None
    change = await console.readers.call(console.plan_api.secret_changes.find, change_id)
    return change if change and change.owner == owner else None


def _list_rows(
    owner: FunctionId, keys: Sequence[str], summaries: Iterable[FunctionSummaryJson]
) -> list[SecretRow]:
    """Return the keys that are set, and those that a function references although they are missing."""
    users: dict[str, list[str]] = {key: [] for key in keys}
    for summary in summaries:
        for secret, _, key in (reference.partition("/") for reference in summary.get("secrets", ())):
            if secret == secret_name_of(owner):
                users.setdefault(key, []).append(str(FunctionId.from_json(summary)))
    return [SecretRow(key, key in keys, names) for key, names in sorted(users.items())]
