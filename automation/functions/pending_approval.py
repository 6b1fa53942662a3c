"""A plan that waits for approval, as a function's record stores it."""

import datetime
from collections.abc import Mapping
from dataclasses import dataclass

from automation.api_types.plans import PendingApprovalJson


@dataclass(frozen=True, kw_only=True)
class PendingApproval:
    """An event that waits for approval because of its plan, and a summary of that plan."""

    source: str
    id: str
    type: str
    correlation_id: str
    time: datetime.datetime
    """Time of the event. An earlier event does not replace it."""
    at: datetime.datetime
    """When the event started to wait for approval."""
    expires_at: datetime.datetime
    """Time from which the event counts as rejected."""
    rules: tuple[str, ...]
    """Names of the rules that the plan triggers."""
    plan_id: str
    """ID of the plan, which is needed to approve it."""
    base_version: str = ""
    """Digest of the function that the plan starts from."""
    outdated: bool = False
    """Whether the function has changed since it was planned. If so, approval needs a new plan."""
    changes: Mapping[str, int]
    """Number of the plan's steps by operation."""
    steps: tuple[str, ...] = ()
    """First steps of the plan, each as `op type name`."""
    rights_gained: tuple[str, ...] = ()
    """The first permissions that accounts and roles would gain."""
    by: str = ""
    """Name of the token that the event was sent with. Empty if there is no token or it has no name."""
    senders: tuple[str, ...] = ()
    """Other names of the event's senders, who may not approve it either."""
    summary: tuple[str, ...] = ()
    """The plan's summary lines. Empty if an older version recorded it."""

    def as_json(self) -> PendingApprovalJson:
        """Return the user-facing fields. Times are RFC 3339 in UTC."""
        return {
            "plan_id": self.plan_id,
            "event_id": self.id,
            "source": self.source,
            "type": self.type,
            "parked_by": self.by or None,
            "gates": list(self.rules),
            "outdated": self.outdated,
            "parked_at": self.at.astimezone(datetime.UTC).isoformat(),
            "expires_at": self.expires_at.astimezone(datetime.UTC).isoformat(),
            "changes": dict(self.changes),
            "steps": list(self.steps),
            "rights_gained": list(self.rights_gained),
            "summary": list(self.summary),
            "approve": self.approval_instructions,
        }

    @property
    def superseded_note(self) -> str:
        """A note for the sender of the event that supersedes this one."""
        author = f" by {self.by}" if self.by else ""
        return (
            f"this supersedes a change{author} that was pending approval ({self.plan_id}); resubmit that "
            "change if it is still needed"
        )

    @property
    def approval_instructions(self) -> str:
        """Instructions for approving the plan."""
        event = f"resend event {self.id} from {self.source}"
        if self.outdated:
            return (
                f"{event} and approve the plan in the response, because the function has changed "
                "since the original plan"
            )
        return f"{event} with planid {self.plan_id}"
