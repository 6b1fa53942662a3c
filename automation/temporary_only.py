"""Enforces the limit of a token that may change only temporary stages."""

from automation.dependencies import Dependencies
from automation.errors import EventNotAllowed
from automation.events.model import BuildRequest, FunctionDeploy, FunctionEvent, FunctionRollback
from automation.stages.inventory import Stage, read_stages
from components import stages


def check_event(event: FunctionEvent, deps: Dependencies) -> None:
    """Reject a limited token's event that would create or change a permanent stage. Raises PlatformError."""
    if not (event.meta.sender and event.meta.sender.temporary_only):
        return
    tenant_id, expiries = event.function.third_party_id, deps.stage_expiries
    if expiries.read(tenant_id):
        return
    check_stage(tenant_id, read_stages(tenant_id, deps.function_list, deps.objects, expiries).get(tenant_id))
    has_ttl = isinstance(event, FunctionDeploy) and event.ttl_seconds is not None
    if isinstance(event, BuildRequest | FunctionRollback) and not has_ttl:
        raise EventNotAllowed(
            f"this token is limited to temporary stages, and would create {event.function.stage} as a "
            "permanent stage; deploy with a time to live, such as --ttl 3d"
        )


def check_stage(tenant_id: str, stage: Stage | None) -> None:
    """Reject a limited token's change if the stage is permanent. Raises EventNotAllowed.

    A stage without functions passes, because its first deployment needs its code and its secrets.
    """
    if stage and stage.functions and stage.expires_at is None:
        raise EventNotAllowed(
            f"this token is limited to temporary stages, but stage {stages.stage_of(tenant_id)} is "
            "permanent; choose another stage, or use a token without that limit"
        )
