"""Plans, pending approvals, and the replies to events that change a function."""

from collections.abc import Mapping
from typing import Any, Literal, NotRequired, TypedDict

from automation.api_types.common import ConfigurationJson, OwnedJson, PageJson
from automation.api_types.rollouts import RolloutJson

Effect = Literal["none", "record", "function"]
"""What an event changes: nothing, only the function's record, or what runs or is pending."""


class DifferenceJson(TypedDict):
    """A property of a resource that a plan changes."""

    path: str
    before: Any
    after: Any
    replaces: bool


class PlanStepJson(TypedDict):
    """A planned operation on one resource. `after` has all inputs of a new resource."""

    op: str
    type: str
    name: str
    id: str
    reason: NotRequired[str]
    after: NotRequired[Mapping[str, Any]]
    differences: list[DifferenceJson]


class DemandJson(TypedDict):
    """The resource requests of a function at its maximum scale, and their cost."""

    cores: float
    gib: float
    monthly_usd: float


class DemandChangeJson(TypedDict):
    """The demand before and after a plan."""

    before: DemandJson | None
    after: DemandJson | None


class ConfigurationChangeJson(TypedDict):
    """The configuration before and after a plan."""

    before: ConfigurationJson
    after: ConfigurationJson


class FileChangeJson(TypedDict):
    """A file that differs, with the hunks of its diff."""

    path: str
    change: str
    added: int | None
    removed: int | None
    lines: list[str] | None


class CodeChangeJson(TypedDict):
    """How the planned code differs from the code of the running revision."""

    compared_with: int | None
    files: list[FileChangeJson] | None
    unknown: str | None


class SummaryLineJson(TypedDict):
    """One line of a plan's summary."""

    about: str
    text: str
    attention: bool


class QuotaIncreaseJson(TypedDict):
    """A tenant's usage of a quota after a change that increases it."""

    increase: int
    used: int
    limit: int


class PlanJson(TypedDict, total=False):
    """The keys of a plan. The dry run of an event that changes no function has only a few of them."""

    event_id: str
    plan_id: str
    phase_before: str
    phase_after: str
    configuration: ConfigurationChangeJson | None
    reply: "ReplyJson"
    base_version: str
    changes: dict[str, int]
    steps: list[PlanStepJson]
    demand: DemandChangeJson
    rights_gained: list[str]
    rights_lost: list[str]
    effect: Effect
    quotas: dict[str, QuotaIncreaseJson]
    summary: list[SummaryLineJson]
    code: CodeChangeJson | None
    stable_code: CodeChangeJson | None
    revision_before: int | None
    revision_after: int | None
    rollout: RolloutJson | None
    reason: str | None
    gates: list[str]
    upgrade_only: bool
    can_be_tried: bool
    widens_access: str | None
    expires_at: str


class ReplyJson(PlanJson):
    """The keys that clients read in the reply to a change. `status` determines which are present.

    A reply has a plan if its status is `planned` or `parked`.
    """

    status: str
    message: str
    notes: NotRequired[list[str]]
    events: NotRequired[list[str]]
    build_id: NotRequired[str]
    job_name: NotRequired[str]
    revision: NotRequired[int]
    restored: NotRequired[int]
    trial_id: NotRequired[str]
    release: NotRequired[str]
    url: NotRequired[str]


class PendingApprovalJson(TypedDict):
    """An event that waits for approval, and a summary of its plan."""

    plan_id: str
    event_id: str
    source: str
    type: str
    parked_by: str | None
    gates: list[str]
    outdated: bool
    parked_at: str
    expires_at: str
    changes: dict[str, int]
    steps: list[str]
    rights_gained: list[str]
    summary: list[str]
    approve: str


class PendingPlanJson(OwnedJson, PendingApprovalJson):
    """An entry of the list of pending plans."""


class PlanListJson(PageJson):
    """The response of `GET /plans`."""

    plans: list[PendingPlanJson]
