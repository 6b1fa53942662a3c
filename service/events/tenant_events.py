"""Restricts the events that a tenant's credential may send, and those that anyone sends for a tenant.

The checks read only the event and the settings. An event that waits for approval therefore still names only
the tenant's own code, images and Secrets when someone else approves it.
"""

from collections.abc import Iterator
from dataclasses import replace
from typing import Final

from automation.events.field_readers import format_value
from automation.events.function_ids import TENANT_ATTRIBUTE, tenant_of
from automation.events.model import (
    BuildCancel,
    BuildRequest,
    BuildStart,
    CustomEvent,
    Event,
    FunctionDeploy,
    FunctionPromote,
    FunctionRestart,
    FunctionRollback,
    Invocation,
    JobStart,
    ServiceDelete,
)
from automation.events.tenant_checks import check_tenant_event
from automation.functions import tenant_images
from automation.functions.admission import foreign_secret_problems, list_secret_variables
from automation.invocations.subscribers import Subscribers
from automation.settings import AutomationSettings
from components import naming
from components.naming import stages
from service.auth.tenant_scope import require_own_function
from service.http.errors import AccessDenied

_ALLOWED_EVENTS: Final = (
    BuildCancel,
    BuildStart,
    FunctionDeploy,
    FunctionPromote,
    FunctionRestart,
    FunctionRollback,
    Invocation,
    JobStart,
    ServiceDelete,
)
"""Build results are missing because they can name any image, and responses because they can name any run."""


def restrict_event(
    event: Event, tenant: str, settings: AutomationSettings, subscribers: Subscribers
) -> Event:
    """Return the event to process for a tenant's credential. Raises PlatformError."""
    if isinstance(event, CustomEvent):
        return _restrict_custom_event(event, tenant, subscribers)
    if event.function:
        require_own_function(tenant, event.function)
    if not isinstance(event, _ALLOWED_EVENTS):
        raise AccessDenied(
            f"a credential of tenant {tenant} cannot send {event.meta.type}; allowed: commands, invocations "
            "and custom events"
        )
    if isinstance(event, BuildRequest):
        problems = list(_find_source_problems(event, settings))
        if isinstance(event, FunctionDeploy):
            problems += _find_promotion_problems(event, tenant)
            problems += tenant_images.find_problems(event.image, event.function.owner, settings)
            problems += foreign_secret_problems(list_secret_variables(event), event.function.third_party_id)
        if problems:
            raise AccessDenied(problems[0], details=tuple(problems))
    return event


def confine_event(event: Event, tenant_id: str) -> Event:
    """Return an event with `thirdpartyid` if it concerns only that tenant and stage. Raises PlatformError.

    A backend sets the attribute, and may take the type and the data from its customer.
    """
    if isinstance(event, CustomEvent):
        attributes = {**event.attributes, TENANT_ATTRIBUTE: tenant_id}
        check_tenant_event(attributes.items())  # No later hop may read it as a command.
        return replace(event, attributes=attributes)
    if event.function and event.function.third_party_id != tenant_id:
        raise AccessDenied(
            f"{TENANT_ATTRIBUTE} is {format_value(tenant_id)}, but the event is for {event.function}; "
            f"allowed: functions of that tenant and stage; correct the function or {TENANT_ATTRIBUTE}"
        )
    return event


def _restrict_custom_event(event: CustomEvent, tenant: str, subscribers: Subscribers) -> CustomEvent:
    """Return the event with the tenant set, if only that tenant's functions can receive it."""
    source = event.meta.source
    for named in (tenant_of(event.attributes), tenant_of({"source": source})):
        if named and not stages.includes(tenant, named):
            raise AccessDenied(
                f"the event names tenant {format_value(named)}, but this credential is restricted to tenant "
                f"{tenant}; correct {TENANT_ATTRIBUTE} or source"
            )
    attributes = {**event.attributes, TENANT_ATTRIBUTE: tenant_of(event.attributes) or tenant}
    if subscribers.is_shared_source(attributes):
        raise AccessDenied(
            f"source: {format_value(source)} is shared with all tenants, but this credential is restricted "
            f"to tenant {tenant}; use another source"
        )
    check_tenant_event(attributes.items())
    return replace(event, attributes=attributes)


def _find_promotion_problems(event: FunctionDeploy, scope: str) -> Iterator[str]:
    source = event.promoted_from
    if source and not event.function.in_stage(source.stage).matches(scope):
        yield (
            f"spec.source.stage: this credential is restricted to {scope}, so it cannot read the stage "
            f"{source.stage}; use one that can access both stages"
        )


def _find_source_problems(event: BuildRequest, settings: AutomationSettings) -> Iterator[str]:
    ids = event.function.third_party_id, event.function.parser_id
    own_folder = naming.own_source_prefix(*ids)
    if event.source_prefix:
        if not naming.is_own_source(
            event.source_prefix, *ids, is_upload=event.source_bucket == settings.context_bucket
        ):
            yield (
                f"source location {format_value(event.source_prefix)} is not allowed for a tenant's "
                f"credential; allowed: {own_folder} and uploads for this function; move the code there"
            )
    elif _reads_default_location(event) and not settings.confines_code:
        yield (
            "the event names no source location, and all tenants share the default location; send "
            f"s3_prefix: {own_folder} (CLI: use `kn-lambda deploy`)"
        )


def _reads_default_location(event: BuildRequest) -> bool:
    """Return whether an event without a source location reads code from a location that it does not name."""
    if isinstance(event, BuildStart):
        return bool(event.source_bucket) or not event.retry
    return (
        event.has_source and event.code is None and not (event.image or event.upgrade or event.promoted_from)
    )
