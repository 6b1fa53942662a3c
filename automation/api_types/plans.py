"""Plans, pending approvals, and the replies to events that change a function."""

from collections.abc import Mapping
from typing import Annotated, Any, Literal, NotRequired, TypedDict

from automation.api_types.annotations import Count, Schema, Time, closed
from automation.api_types.common import ConfigurationJson, OwnedJson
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
    """What an event would change.

    A sender without the `read` permission gets null or an empty value for most properties. The dry run of an
    event that changes no function has only a few of them.
    """

    event_id: str
    plan_id: str
    phase_before: str
    phase_after: str
    configuration: ConfigurationChangeJson | None
    reply: Annotated["ReplyJson", Schema(type="object")]
    """The status, the message and the additional properties of the reply that the event would get."""
    base_version: str
    changes: dict[str, int]
    steps: list[PlanStepJson]
    demand: DemandChangeJson
    rights_gained: list[str]
    rights_lost: list[str]
    effect: Effect
    """What the event changes. `function` means what runs or is pending. `record` means only stored details,
    such as the function's application. Only an event with the effect `none` can be omitted.
    """
    quotas: dict[str, QuotaIncreaseJson]
    """The quotas whose usage the event increases, by name."""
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
    expires_at: Time
    """Present if the plan is pending approval."""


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


@closed
class PendingApprovalJson(TypedDict):
    """An event whose plan is pending approval."""

    plan_id: str
    event_id: str
    source: str
    type: str
    parked_by: str | None
    """Name of the token that sent the event."""
    gates: list[str]
    """Names of the approval gates that require the approval."""
    outdated: bool
    """Whether the function has changed since the plan was made. If so, the event must be planned again."""
    parked_at: Time
    expires_at: Time
    """When the plan expires. An expired plan counts as rejected."""
    changes: dict[str, Count]
    """Number of steps by operation."""
    steps: list[str]
    """The first 20 steps, each as `op type name`."""
    rights_gained: list[str]
    summary: list[str]
    """The first 20 lines of the plan summary, each as `topic: text`."""
    approve: str
    """Instructions for approving the plan."""


@closed
class PendingPlanJson(OwnedJson, PendingApprovalJson):
    """An entry of the list of pending plans."""


_Continue = Annotated[
    Annotated[str, Schema(pattern="^[0-9]{8}T[0-9]{6}Z(/[A-Za-z0-9._-]{1,63}){3}$")] | None,
    Schema(description="The `continue` token for the next page; null on the last page."),
]
_PageJson = TypedDict("_PageJson", {"count": Count, "continue": _Continue})


@closed
class PlanListJson(_PageJson):
    """The response of `GET /plans`."""

    plans: list[PendingPlanJson]
