"""The releases of a stage."""

from typing import Literal, TypedDict

from automation.api_types.annotations import Time
from automation.api_types.common import CommitJson

ChangeState = Literal["pending", "failed", "cancelled", "live", "rolled_back", "superseded"]


class ReleaseChangeJson(TypedDict):
    """What a release has done to one function."""

    parser_id: str
    state: ChangeState
    """The first three describe a build or a replay test that has not led to a revision."""
    revision: int | None
    """The revision that the release created."""
    previous_revision: int | None
    """The revision that a rollback of the release returns to."""
    serving: bool
    """Whether the code of the release has traffic or is about to get it, possibly in a later revision."""
    promoted_from: str | None
    """The stage that the image comes from."""


class ReleaseJson(TypedDict):
    """The changes of a stage's functions that have the same release ID."""

    id: str
    third_party_id: str
    deployed_at: Time
    """When its first change was requested."""
    by: str | None
    commit: CommitJson | None
    functions: list[ReleaseChangeJson]


class ReleaseListJson(TypedDict):
    """The response of `GET /releases`."""

    releases: list[ReleaseJson]
    count: int
