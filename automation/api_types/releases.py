"""The releases of a stage."""

from typing import Literal, TypedDict

from automation.api_types.common import CommitJson

ChangeState = Literal["pending", "failed", "cancelled", "live", "rolled_back", "superseded"]


class ReleaseChangeJson(TypedDict):
    """What a release has done to one function."""

    parser_id: str
    state: ChangeState
    revision: int | None
    previous_revision: int | None
    serving: bool
    promoted_from: str | None


class ReleaseJson(TypedDict):
    """One release."""

    id: str
    third_party_id: str
    deployed_at: str
    by: str | None
    commit: CommitJson | None
    functions: list[ReleaseChangeJson]


class ReleaseListJson(TypedDict):
    """The response of `GET /releases`."""

    releases: list[ReleaseJson]
    count: int
