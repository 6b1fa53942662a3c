"""The remedies that status conditions suggest, derived from a function's description."""

import re
from collections.abc import Sequence
from typing import Final

from automation.api_types.builds import LatestBuildJson
from automation.api_types.functions import FunctionJson, RevisionJson
from automation.errors import InvalidEvent
from automation.functions import texts
from automation.functions.conditions import Remedy
from automation.functions.failure_kinds import MISSING_SECRET, FailureKind
from components import naming
from components.naming import stages

_FUNCTION: Final = "functions/[^/]+/[^/]+"
_EDITOR: Final = re.compile(rf"new\?.*|{_FUNCTION}/(code|settings#secrets)|tenants/[^/]+/secrets")
_ACTION: Final = re.compile(rf"{_FUNCTION}(/logs|/move|/purge|/resume|#more)|tenants/[^/]+/(purge|resume)")


class RolloutConflict(InvalidEvent):
    """A change does not fit a function's rollout. `remedies` are the ways forward."""

    def __init__(self, message: str, function: str, remedies: Sequence[Remedy], *, public: str) -> None:
        super().__init__(message, public=public)
        self.function = function
        self.remedies = remedies


def secret_remedies(
    description: FunctionJson, number: int | None, failure: str, kind: str | None
) -> tuple[Remedy, ...]:
    """Return the commands that set the Secrets that the kubelet reports as missing.

    The control plane does not look up the Secrets that a function references.
    """
    missing = MISSING_SECRET.search(failure) if kind == FailureKind.SECRET_MISSING else None
    if missing is None:
        return ()
    secret, key = missing["secret"] or missing["of_key"], missing["key"]
    revision = revision_entry(description, number)
    variables = revision.get("configuration", {}).get("secrets", ()) if revision else ()
    keys = (
        [key]
        if key
        else dict.fromkeys(variable["key"] for variable in variables if variable["secret"] == secret)
    )
    commands = {key: texts.secret_set_command(function_name(description), secret, key) for key in keys}
    tenant_id, name = description["third_party_id"], description["parser_id"]
    page = {
        naming.shared_secret(tenant_id): f"tenants/{tenant_id}/secrets",
        naming.function_secret(tenant_id, name): f"functions/{tenant_id}/{name}/settings#secrets",
    }.get(secret, "")
    return tuple(
        Remedy(label=f"Set secret {key}", command=command, page=page)
        for key, command in commands.items()
        if command
    )


def suggest_version(description: FunctionJson) -> str:
    """Return how to choose a version if the platform's choice may be why the code fails, or else ""."""
    runtime = description.get("unproven_runtime")
    advice = "If the code needs another version, set spec.runtime.version (CLI: --runtime)."
    return f"The platform chose {runtime}. {advice}" if runtime else ""


def promotions(description: FunctionJson) -> list[Remedy]:
    """Return the remedies that promote the newest revision to its next step and to all traffic."""
    options_by_percent = {
        texts.next_traffic_percent(description["rollout"]): ("", ""),
        100: ("all", " --all"),
    }
    return [
        Remedy(
            label=f"Send {amount or f'{percent}% of'} traffic to revision {description['revision']}",
            command=f"promote {function_name(description)}{flag if len(options_by_percent) > 1 else ''}",
            event="command.function.promote",
            data={"percent": percent, "revision": description["revision"]},
        )
        for percent, (amount, flag) in options_by_percent.items()
    ]


def rollback_remedies(description: FunctionJson) -> tuple[Remedy, ...]:
    """Return the remedy that does what a default rollback does, if there is a revision to return to."""
    number = texts.rollback_revision(description)
    return (rollback_remedy(description, number, f"Roll back to revision {number}"),) if number else ()


def rollback_remedy(description: FunctionJson, number: int | None, label: str) -> Remedy:
    """Return the remedy that rolls back to this revision."""
    command = f"rollback {function_name(description)} {number}"
    return Remedy(label=label, command=command, event="command.function.rollback", data={"revision": number})


def build_log_remedy(build: LatestBuildJson) -> Remedy:
    """Return the remedy that shows a build's log."""
    build_id = build["build_id"]
    return Remedy(label="View the build log", command=f"build logs {build_id}", page=f"builds/{build_id}")


def log_remedy(description: FunctionJson) -> Remedy:
    """Return the remedy that shows the function's log."""
    name = function_name(description)
    return Remedy(label="View logs", command=f"logs {name}", page=f"functions/{name}/logs")


def resume_remedies(description: FunctionJson) -> tuple[Remedy, ...]:
    """Return the remedies for a held function. One that is not stopped yet may also be held by its tenant."""
    tenant, name = stages.owner_of(description["third_party_id"]), function_name(description)
    return (
        Remedy(
            label="Resume the tenant in all stages",
            command=f"tenant resume {tenant}",
            page=f"tenants/{tenant}/resume",
        )
        if description.get("stopped")
        else Remedy(label="Resume", command=f"resume {name}", page=f"functions/{name}/resume"),
        Remedy(label="View the tenant", command="tenants", page=f"tenants?tenant={tenant}"),
    )


def edit_code_remedy(description: FunctionJson) -> Remedy:
    """Return the remedy that opens the function's code in the console."""
    return Remedy(label="Edit the code", page=f"functions/{function_name(description)}/code")


def opens_editor(page: str) -> bool:
    """Return whether a remedy's page edits code or secrets, which needs the deploy permission."""
    return bool(_EDITOR.fullmatch(page))


def explains_condition(page: str) -> bool:
    """Return whether a remedy's page says more about its condition than the function's page does."""
    return bool(page) and not (opens_editor(page) or _ACTION.fullmatch(page))


def revision_entry(description: FunctionJson, number: int | None) -> RevisionJson | None:
    """Return a revision's entry in the description, or None."""
    return next((entry for entry in description["revisions"] if entry["revision"] == number), None)


def function_name(description: FunctionJson) -> str:
    """Return the function's name as `tenant/function`."""
    return f"{description['third_party_id']}/{description['parser_id']}"


def trigger_remedies(check: Remedy, *, is_missing: bool) -> tuple[Remedy, ...]:
    """Return the remedies for undelivered events. `check` is the general-purpose remedy."""
    restore = Remedy(label="Create the missing Trigger", command="env restore")
    return (restore, check) if is_missing else (check,)
