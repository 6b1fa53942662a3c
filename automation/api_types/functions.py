"""The description of a function, and its entry in the list of functions."""

from typing import Annotated, Any, NotRequired, TypedDict

from automation.api_types.annotations import Count, New, Schema, Time, closed
from automation.api_types.builds import FindingJson, LatestBuildJson
from automation.api_types.common import CommitJson, ConfigurationJson, OwnedJson
from automation.api_types.plans import PendingApprovalJson
from automation.api_types.releases import ReleaseJson
from automation.api_types.rollouts import GivenUpJson, ReplayTestJson, RolloutJson
from automation.api_types.runs import ColdStartsJson
from automation.api_types.status import StatusJson


class FunctionIdJson(OwnedJson):
    """The IDs of a function, and the name of its Kubernetes objects if that is not the default."""

    renamed_to: NotRequired[str]
    """The name of the function's Kubernetes objects. Absent unless the default name was taken or reserved."""


class StageRevisionJson(TypedDict):
    """A revision of the same function in another stage."""

    stage: str
    revision: int


class RevisionJson(TypedDict):
    """One revision of a function."""

    revision: int
    image_uri: str
    content_hash: str | None
    build_id: str | None
    handler: str
    runtime: str | None
    """The language and version that its image was built with. Null for a prebuilt image or if unknown."""
    protocol: NotRequired[Annotated[str, Schema(enum=["http", "lambda"])] | None]
    """The protocol in which the proxy talks to a Dockerfile's program. Null without that proxy."""
    serves: NotRequired[str]
    deployed_at: Time
    event_id: str | None
    restored: int | None
    """For a rollback, the earlier revision that it restores."""
    restarted: int | None
    """For a restart, the revision that first deployed its code and settings."""
    abandoned: bool
    """Whether it was rolled back, or replaced before it had all traffic. A rollback restores it only by name.
    """
    reason: str | None
    by: str | None
    approved_by: str | None
    commit: CommitJson | None
    release: str | None
    """The ID of the release that created it."""
    promoted_from: StageRevisionJson | None
    """The revision of the same function in another stage whose image it runs."""
    knative_revision: str | None
    ready_at: Time | None
    failure: str | None
    configuration: ConfigurationJson


class HandledEventJson(TypedDict):
    """An event that the control plane has handled for a function."""

    id: str
    source: str
    type: str
    status: str
    handled_at: Time
    reason: str | None


class DriftedPropertyJson(TypedDict):
    """A property that differs from its applied value."""

    path: str
    recorded: Any
    found: Any


class DriftedResourceJson(TypedDict):
    """A Kubernetes object that differs from its applied state."""

    kind: str
    name: str
    change: str
    properties: list[DriftedPropertyJson]


class DriftJson(TypedDict):
    """The objects of a function that have drifted."""

    found_at: Time
    resources: list[DriftedResourceJson]


class ExposureJson(TypedDict):
    """The vulnerabilities in a deployed image."""

    found_at: Time
    image_uri: str
    findings: list[FindingJson]


class ProcessExitJson(TypedDict):
    """The latest exit of a function's process."""

    at: Time
    why: str


class AddressProblemJson(TypedDict):
    """Why a public address does not serve requests."""

    host: str
    waits_for_certificate: bool
    message: str
    """The reason that cert-manager or Knative reports; may be empty."""
    since: Time
    overdue: bool
    """Whether waiting is unlikely to help."""


class DeploymentJson(TypedDict):
    """The outcome of the deployment that the parameter `deployment` names."""

    id: str
    """The ID of its event."""
    state: Annotated[str, Schema(enum=["in_progress", "ready", "failed", "blocked", "superseded"])]
    """`blocked` means that it needs an approval, or has not passed its replay test."""
    message: str
    """The outcome and its cause, for the author of the code."""


class ObservationsJson(TypedDict, total=False):
    """The keys of a description that are not in the function's record."""

    url: str | None
    public_url: str
    """The function's public URL, as long as it routes to the function."""
    address_problem: AddressProblemJson | None
    """Why `public_url` does not serve requests yet. Null if it is ready; absent if it was not checked."""
    ended: ProcessExitJson
    """The most recent exit of the function's process since the last change. Retained for one day."""
    suspension: str
    """If `suspended` is true, the reason, for people."""
    cold_starts: ColdStartsJson
    """The invocations in the function's history, by their kind of start. Absent unless it was requested and
    the history can be read.
    """
    deployment: DeploymentJson
    status: StatusJson


class FunctionJson(FunctionIdJson, ObservationsJson):
    """The description of a function."""

    phase: str
    desired_at: Time | None
    deleted_at: Time | None
    deleted_revision: int | None
    """For a deleted function, the revision to roll back to in order to restore it."""
    history_since: New[Time | None]
    """Earlier runs and logs belong to a deleted function of the same name. Null unless the function was
    created or restored within a day of a deletion.
    """
    build: LatestBuildJson | None
    revision: Count | None
    rollback_revision: int | None
    """The revision that a rollback restores unless it names another one. Null if there is none."""
    configuration: ConfigurationJson
    rollout: RolloutJson | None
    given_up: GivenUpJson
    trial: ReplayTestJson | None
    """The latest replay test, without `calls`."""
    revisions: list[RevisionJson]
    """The retained revisions, newest first."""
    parked: PendingApprovalJson | None
    drift: DriftJson | None
    """Kubernetes objects that differ from the applied state."""
    healed_at: Time | None
    exposure: ExposureJson | None
    """Vulnerabilities in the deployed image that would block its rollout today."""
    unproven_runtime: NotRequired[str | None]
    """The runtime that the platform chose because the function names no version. Null once a revision has
    been ready.
    """
    outdated_wrapper: bool
    """Whether the function's public URL is closed until a rebuild replaces its runtime wrapper."""
    suspended: NotRequired[bool]
    """Whether the function is paused or its tenant is suspended."""
    stopped: NotRequired[bool]
    """Whether the function has no instances until its tenant is resumed."""
    managed_by: str | None
    """The tool that declares the function, such as `pulumi`."""
    application: str | None
    """The ID of the application that declares the function."""
    events: list[HandledEventJson]


@closed
class LatestDeploymentJson(TypedDict):
    """The time, author and reason of the newest revision."""

    at: Time
    by: str | None
    """Name of the sender."""
    change: str | None
    """The sender's reason, or the commit's subject."""


@closed
class PendingChangeJson(TypedDict):
    """The plan of a listed function that is pending approval."""

    plan_id: str
    type: str
    by: str | None


class QuotaUsageJson(TypedDict, total=False):
    """What a function uses of its tenant's quotas. Keys whose value would be 0 are absent."""

    max_instances: Annotated[int, Schema(minimum=1)]
    """The maximum number of replicas. Absent for a deleted function."""
    public_instances: Annotated[int, Schema(minimum=1)]
    """For a public function, the maximum number of replicas that callers can start."""
    max_cpu_millicores: Annotated[int, Schema(minimum=1)]
    """The CPU requests of that many replicas."""
    max_memory_mib: Annotated[int, Schema(minimum=1)]
    """The memory requests of that many replicas."""


class FailureCountsJson(TypedDict, total=False):
    """The failed invocations of the last day."""

    failed_calls: Count
    """Failed invocations in the last day, excluding those that eventually succeeded or never reached the
    handler.
    """
    last_failure: str | None
    """ID of the most recent failed run."""


class LastReleaseJson(TypedDict, total=False):
    """The application of a listed function, and the release that last changed it, if any."""

    application: str
    """The ID of the application that declares the function. Absent if there is none."""
    last_release: ReleaseJson
    """The latest release that changed the function. Its `functions` has only this one. Absent if there is
    none.
    """


class HistoryJson(TypedDict, total=False):
    """When a listed function's own history begins, if it has followed a deletion."""

    history_since: Time
    """As in the function's description. Absent if it is null there."""


@closed
class FunctionSummaryJson(FunctionIdJson, QuotaUsageJson, FailureCountsJson, LastReleaseJson, HistoryJson):
    """An entry of the list of functions."""

    phase: Annotated[str, Schema(enum=["absent", "building", "ready", "updating", "failed", "deleted"])]
    revision: Count | None
    image_uri: str | None
    build_id: str | None
    build_status: str | None
    status: StatusJson
    why: str | None
    """Why the function is unhealthy, or why its last build or deployment failed."""
    given_up: GivenUpJson
    deployed: LatestDeploymentJson | None
    """The latest revision."""
    parked: PendingChangeJson | None
    """The plan that is pending approval."""
    desired_at: Time | None
    secrets: NotRequired[list[str]]
    """`SECRET/KEY` for each secret that the function references. Absent if there are none."""
    runtime: NotRequired[str]
    """The runtime of the latest revision, such as `python3.14`. Absent if it is unknown."""


_Continue = Annotated[
    Annotated[str, Schema(minLength=1, maxLength=253, pattern="^[a-z0-9]([a-z0-9.-]*[a-z0-9])?$")] | None,
    Schema(
        description="The `continue` token for the next page. "
        "Only null marks the last page; a short page does not."
    ),
]
_PageJson = TypedDict("_PageJson", {"count": Count, "continue": _Continue})


@closed
class FunctionListJson(_PageJson):
    """The response of `GET /functions`."""

    functions: list[FunctionSummaryJson]
    unreadable: NotRequired[list[str]]
    """The functions that this page omits because their records cannot be read."""
