"""The description of a function, and its entry in the list of functions."""

from typing import Any, NotRequired, TypedDict

from automation.api_types.builds import FindingJson, LatestBuildJson
from automation.api_types.common import CommitJson, ConfigurationJson, OwnedJson, PageJson
from automation.api_types.plans import PendingApprovalJson
from automation.api_types.releases import ReleaseJson
from automation.api_types.rollouts import AbortedRolloutJson, ReplayTestJson, RolloutJson
from automation.api_types.runs import ColdStartsJson
from automation.api_types.status import StatusJson


class FunctionIdJson(OwnedJson):
    """The IDs of a function, and the name of its Kubernetes objects if that is not the default."""

    renamed_to: NotRequired[str]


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
    protocol: NotRequired[str | None]
    serves: NotRequired[str]
    deployed_at: str
    event_id: str | None
    restored: int | None
    restarted: int | None
    abandoned: bool
    reason: str | None
    by: str | None
    approved_by: str | None
    commit: CommitJson | None
    release: str | None
    promoted_from: StageRevisionJson | None
    knative_revision: str | None
    ready_at: str | None
    failure: str | None
    configuration: ConfigurationJson


class HandledEventJson(TypedDict):
    """An event that the control plane has handled for a function."""

    id: str
    source: str
    type: str
    status: str
    handled_at: str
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

    found_at: str
    resources: list[DriftedResourceJson]


class ExposureJson(TypedDict):
    """The vulnerabilities in a deployed image that would block its rollout today."""

    found_at: str
    image_uri: str
    findings: list[FindingJson]


class ProcessExitJson(TypedDict):
    """The latest exit of a function's process."""

    at: str
    why: str


class AddressProblemJson(TypedDict):
    """Why a public address does not serve requests."""

    host: str
    waits_for_certificate: bool
    message: str
    since: str
    overdue: bool


class DeploymentJson(TypedDict):
    """The outcome of the deployment that one event has requested."""

    id: str
    state: str
    message: str


class ObservationsJson(TypedDict, total=False):
    """The keys of a description that are not in the function's record."""

    url: str | None
    public_url: str
    address_problem: AddressProblemJson | None
    ended: ProcessExitJson
    suspension: str
    cold_starts: ColdStartsJson
    deployment: DeploymentJson
    status: StatusJson


class FunctionJson(FunctionIdJson, ObservationsJson):
    """The description of a function."""

    phase: str
    desired_at: str | None
    deleted_at: str | None
    deleted_revision: int | None
    history_since: str | None
    build: LatestBuildJson | None
    revision: int | None
    rollback_revision: int | None
    configuration: ConfigurationJson
    rollout: RolloutJson | None
    given_up: AbortedRolloutJson | None
    trial: ReplayTestJson | None
    revisions: list[RevisionJson]
    parked: PendingApprovalJson | None
    drift: DriftJson | None
    healed_at: str | None
    exposure: ExposureJson | None
    unproven_runtime: NotRequired[str | None]
    outdated_wrapper: bool
    suspended: NotRequired[bool]
    stopped: NotRequired[bool]
    managed_by: str | None
    application: str | None
    events: list[HandledEventJson]


class LatestDeploymentJson(TypedDict):
    """The time, author and reason of the newest revision."""

    at: str
    by: str | None
    change: str | None


class PendingChangeJson(TypedDict):
    """The plan of a listed function that is pending approval."""

    plan_id: str
    type: str
    by: str | None


class QuotaUsageJson(TypedDict, total=False):
    """What a function uses of its tenant's quotas. Keys whose value would be 0 are absent."""

    max_instances: int
    public_instances: int
    max_cpu_millicores: int
    max_memory_mib: int


class FailureCountsJson(TypedDict, total=False):
    """The failed invocations of the last day."""

    failed_calls: int
    last_failure: str | None


class LastReleaseJson(TypedDict, total=False):
    """The application of a listed function, and the release that last changed it, if any."""

    application: str
    last_release: ReleaseJson


class HistoryJson(TypedDict, total=False):
    """When a listed function's own history begins, if it has followed a deletion."""

    history_since: str


class FunctionSummaryJson(FunctionIdJson, QuotaUsageJson, FailureCountsJson, LastReleaseJson, HistoryJson):
    """An entry of the list of functions."""

    phase: str
    revision: int | None
    image_uri: str | None
    build_id: str | None
    build_status: str | None
    status: StatusJson
    why: str | None
    given_up: AbortedRolloutJson | None
    deployed: LatestDeploymentJson | None
    parked: PendingChangeJson | None
    desired_at: str | None
    secrets: NotRequired[list[str]]
    runtime: NotRequired[str]


class FunctionListJson(PageJson):
    """The response of `GET /functions`."""

    functions: list[FunctionSummaryJson]
    unreadable: NotRequired[list[str]]
    """The functions that the page omits, because their records cannot be read."""
