"""Lists stages with what they contain. A stage exists while it has a function, a Secret or time to live."""

import datetime
from collections import defaultdict
from dataclasses import dataclass, field
from typing import Any

from automation.events.model import FunctionId
from automation.function_stacks.function_list import FunctionList
from automation.functions.state import Phase
from automation.ports import ObjectStore
from automation.quotas.stage_expiries import Expiries
from automation.secrets.function_secrets import list_indexed
from components.naming import stages


@dataclass
class Stage:
    """The content of a stage."""

    functions: dict[FunctionId, str] = field(default_factory=dict)
    """The functions that are not deleted, with the time of their last change."""
    deleted: list[FunctionId] = field(default_factory=list)
    """The functions that were deleted within the last day. They may still have Secrets."""
    pending_deletions: dict[FunctionId, str] = field(default_factory=dict)
    """The IDs of the plans that wait for approval to delete a function."""
    has_secrets: bool = False
    expires_at: datetime.datetime | None = None
    """None if the stage is not temporary."""

    def has_expired(self, now: datetime.datetime) -> bool:
        """Return whether the stage is temporary, and its time is over."""
        return self.expires_at is not None and self.expires_at <= now

    def exists(self, now: datetime.datetime) -> bool:
        """Return whether users see the stage."""
        return bool(self.functions or self.has_secrets or (self.expires_at and not self.has_expired(now)))

    def as_json(self, tenant_id: str) -> dict[str, Any]:
        """Return the stage as the API describes it."""
        tenant, stage = stages.split_tenant(tenant_id)
        return {
            "third_party_id": tenant_id,
            "tenant": tenant,
            "stage": stage or stages.PRODUCTION,
            "functions": sorted(function.parser_id for function in self.functions),
            "changed_at": max(self.functions.values(), default="") or None,
            "expires_at": self.expires_at.isoformat() if self.expires_at else None,
        }


def read_stages(
    scope: str,
    functions: FunctionList,
    objects: ObjectStore,
    expiries: Expiries,
    *,
    skip_unreadable: bool = False,
) -> dict[str, Stage]:
    """Return the stages in a scope by tenant ID, including those that were deleted within the last day.

    Raises PlatformError.
    """
    found = defaultdict[str, Stage](Stage)
    for entry in functions.summaries(scope, skip_unreadable=skip_unreadable):
        function = FunctionId.from_json(entry)
        stage = found[function.third_party_id]
        if entry["phase"] == Phase.DELETED.value:
            stage.deleted.append(function)
        else:
            stage.functions[function] = entry["desired_at"] or ""
            if (plan := entry["parked"]) and plan["type"].endswith("service.delete"):
                stage.pending_deletions[function] = plan["plan_id"]
    for function in list_indexed(objects, scope):
        found[function.third_party_id].has_secrets = True
    # Expiries are read last. A deployment sets the expiry first, so a listed function is never newer.
    for tenant_id, expiry in expiries.read_all(scope).items():
        found[tenant_id].expires_at = expiry.at
    return dict(sorted(found.items()))
