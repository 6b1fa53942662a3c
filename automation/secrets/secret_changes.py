"""The record of a change of secrets that needs an approval or restarts. It has keys, but no values.

Records expire with those of builds. An open change also has a marker in the state bucket, so that any replica
can find and finish it.
"""

import datetime
import enum
from collections.abc import Iterator
from dataclasses import dataclass
from typing import Final

from automation.concurrency.listings import ReadableBucket, TenantKeys
from automation.events.model import FunctionId
from automation.functions import serialization
from automation.functions.pending_approval import PendingApproval
from automation.functions.plan_summary import SummaryLine
from automation.ports import ObjectStore
from components import naming

SOURCE: Final = "io.knative.lambda/secrets"
SET: Final = "secret.set"
"""The type of a change in the list of plans, and its action in audit events."""

_RECORDS: Final = "builds/secret-changes/"
TENANT_KEYS: Final = (TenantKeys(naming.SECRET_CHANGES),)
_MAX_LISTED_FUNCTIONS: Final = 15


class Status(enum.StrEnum):
    """Progress of a change."""

    PLANNED = "planned"
    """The result of a dry run."""
    PENDING_APPROVAL = "parked"
    """Pending approval. No function can read the new values."""
    APPLYING = "applying"
    RESTARTING = "restarting"
    RESTORING = "restoring"
    """A restart has failed. The functions restart again, with the previous values."""
    APPLIED = "applied"
    ROLLED_BACK = "rolled_back"
    REJECTED = "rejected"
    EXPIRED = "expired"
    SUPERSEDED = "superseded"


IN_PROGRESS: Final = frozenset({Status.APPLYING, Status.RESTARTING, Status.RESTORING})


class Result(enum.StrEnum):
    """Progress of one function's restart."""

    STARTED = "started"
    READY = "ready"
    FAILED = "failed"
    SKIPPED = "skipped"


@dataclass(frozen=True, kw_only=True)
class Restart:
    """The restart of a function that uses one of the keys."""

    function: FunctionId
    was_failing: bool = False
    """Whether it could not start before the change either. Its failure then says nothing about the values."""
    revision: int = 0
    """0 until the function has accepted the restart."""
    result: Result = Result.STARTED
    message: str = ""


@dataclass(frozen=True, kw_only=True)
class SecretChange:
    """New values for some keys of one Secret."""

    id: str
    """Also the ID of its plan."""
    owner: FunctionId
    """The Secret's function, or the result of `shared_owner`."""
    keys: tuple[str, ...]
    status: Status
    at: datetime.datetime
    expires_at: datetime.datetime
    """When a pending approval expires, or the control plane stops waiting for restarts."""
    by: str = ""
    senders: tuple[str, ...] = ()
    """Other names of the same user."""
    gates: tuple[str, ...] = ()
    gated: tuple[FunctionId, ...] = ()
    """The functions whose gates hold the change."""
    decided_by: str = ""
    """Who approved or rejected it."""
    rejection: str = ""
    """The reason that was given for rejecting it."""
    skips_restarts: bool = False
    restarts: tuple[Restart, ...] = ()
    restored: tuple[str, ...] = ()
    """The keys that got their previous values back."""
    recoveries: tuple[Restart, ...] = ()
    """The restarts with the previous values."""

    @property
    def subject(self) -> str:
        """The keys, for messages."""
        return f"the secret{'s' * (len(self.keys) > 1)} {', '.join(self.keys)}"

    @property
    def summary(self) -> list[SummaryLine]:
        """What an approver sees."""
        effect = "gets the new value in its next instances" if self.skips_restarts else "is restarted"
        return [
            SummaryLine(about="secrets", text=f"a new value is stored for {self.subject}", attention=True),
            *(
                SummaryLine(about="function", text=f"{function} {effect}")
                for function in self.gated[:_MAX_LISTED_FUNCTIONS]
            ),
        ]

    @property
    def approval(self) -> PendingApproval:
        """The change as a plan that is pending approval."""
        return PendingApproval(
            source=SOURCE,
            id=self.id,
            type=SET,
            correlation_id=self.id,
            time=self.at,
            at=self.at,
            expires_at=self.expires_at,
            rules=self.gates,
            plan_id=self.id,
            changes={"update": 1},
            by=self.by,
            senders=self.senders,
            summary=tuple(f"{line.about}: {line.text}" for line in self.summary),
        )

    def is_pending(self, now: datetime.datetime) -> bool:
        """Return whether it can be approved or rejected."""
        return self.status is Status.PENDING_APPROVAL and now < self.expires_at


@dataclass(frozen=True)
class OpenChange:
    """The marker of a change whose Secret may have values that belong to it."""

    owner: FunctionId
    at: datetime.datetime
    id: str

    @property
    def key(self) -> str:
        """The key of its empty object."""
        return f"{naming.SECRET_CHANGES}{self.owner}/{int(self.at.timestamp())}/{self.id}"


class SecretChangeStore:
    """Reads and writes the records. Thread-safe. Methods raise DependencyUnavailable."""

    def __init__(self, objects: ObjectStore) -> None:
        self._objects = objects

    def find(self, change_id: str) -> SecretChange | None:
        """Return a change, or None if there is none with this ID."""
        return _load(self._objects.get(_RECORDS + change_id))

    def replace(self, old: SecretChange | None, new: SecretChange) -> bool:
        """Store a change, unless another request has replaced `old`. Return whether it is stored."""
        body = serialization.encode(new).encode()
        # A write whose response was lost is repeated, and then finds its own result.
        return self._objects.update(
            _RECORDS + new.id, lambda stored: body if stored == body or _load(stored) == old else None
        )

    def open(self, marker: OpenChange) -> None:
        """Mark a change as open, before its values are written."""
        self._objects.put(marker.key, b"", "text/plain")

    def close(self, marker: OpenChange) -> None:
        """Remove the marker, after the change's values are deleted."""
        self._objects.delete(marker.key)

    def list_open(self, prefix: str = "") -> Iterator[OpenChange]:
        """Yield all open changes, or those below `TENANT/` or `TENANT/FUNCTION/`."""
        for key in self._objects.keys(naming.SECRET_CHANGES + prefix):
            tenant, name, seconds, change_id = key.removeprefix(naming.SECRET_CHANGES).split("/")
            at = datetime.datetime.fromtimestamp(int(seconds), datetime.UTC)
            yield OpenChange(FunctionId(tenant, name), at, change_id)


def find_keys(objects: ReadableBucket, tenant: str) -> list[str]:
    """Return the keys of a tenant's records. It reads those of all tenants. Raises DependencyUnavailable."""
    changes = ((key, _load(objects.get(key))) for key in objects.keys(_RECORDS))
    return [key for key, change in changes if change and change.owner.matches(tenant)]


def _load(body: bytes | None) -> SecretChange | None:
    return None if body is None else serialization.decode(SecretChange, body)
