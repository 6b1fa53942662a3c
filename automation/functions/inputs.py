"""The inputs of the state machine: events with their server-side data, and observations."""

import datetime
from dataclasses import dataclass, field, replace
from typing import Self

from automation.events.configuration import (
    AT_ONCE,
    RolloutPolicy,
)
from automation.events.model import (
    BuildRequest,
    EventMeta,
    FunctionDeploy,
    FunctionEvent,
    FunctionId,
)
from automation.events.scan_policy import ALLOW_ALL, Finding
from automation.functions.build_queue import BuildQueue
from automation.functions.drift import DriftedResource
from automation.functions.failure_kinds import FailureKind
from automation.functions.replay_verdicts import Verdict
from automation.functions.state import (
    Build,
    BuiltImage,
    Deployment,
    FunctionState,
)
from automation.source.protocols import Proxy
from components.settings.scan import ScanSettings


@dataclass(frozen=True, kw_only=True)
class CodeRequest:
    """The code to read and turn into a build context before an event is decided."""

    event: BuildRequest
    """The event. A retry has the source of the build that it repeats."""
    handler: str | None = ""
    """Name of the handler in the code, as in Spec."""
    running: str = ""
    """Handler of the running deployment, if any. It is used if no handler is recorded."""
    kept: Deployment | None = None
    """The deployment whose detected entry point applies to the new code, if any."""
    base: Build | Deployment | None = None
    """What the new code replaces. It keeps the runtime of that. None if the function was never built."""
    resets_runtime: bool = False
    """Whether the project's files select the version even if they have not changed."""
    repeated: Build | Deployment | None = None
    """The build or revision whose context holds the code. None if the event contains or locates the code."""
    owner: FunctionId | None = None
    """The function that `repeated` belongs to, if that is not the event's."""

    def promoting(self, promotion: "Promotion | None") -> Self:
        """Return a request for the code of the promoted revision, if the event has none of its own."""
        if promotion and isinstance(self.event, FunctionDeploy) and self.event.promotes_stored_code:
            return replace(self, repeated=promotion.deployment, owner=promotion.source.function)
        return self


@dataclass(frozen=True, kw_only=True)
class Promotion:
    """The revision of another stage whose image an event deploys."""

    source: FunctionState
    """The function's state in that stage."""
    deployment: Deployment


@dataclass(frozen=True, kw_only=True)
class PreparedBuild:
    """A build whose context was created from an event's code but is not stored yet."""

    event: BuildRequest
    """The event, with the source and runtime of the context."""
    content_hash: str
    context_key: str
    """Key of the context in the bucket."""
    image: str
    """Name of the image, with its tag."""
    handler: str
    named: str = ""
    """The handler that this or an earlier event named. Empty if it was detected in the code."""
    default_runtime: str = ""
    is_runtime_default: bool = False
    """This field and the previous one are as in Spec."""
    deadline_seconds: int
    """Maximum duration of the build's Job."""
    location: str = ""
    """Location of the code as `s3://bucket/key`. Empty for inline code."""
    base_layers_hash: str = ""
    """As in BuiltImage. Empty if the image needs a full build."""
    similar_image: BuiltImage | None = None
    """Another function's image that differs only in its code, if one is known and needed."""
    in_full: bool = False
    """Whether a full build is required, because no earlier image could be reused."""
    needs_full_build: bool = False
    """As in BuiltImage."""
    notes: tuple[str, ...] = ()
    """Notes on the code, for the reply."""
    unpinned_manifest: str = ""
    """For an upgrade, the file that lists packages without pinning their versions, if any."""
    is_aws_lambda: bool = False
    """Whether the handler was recognisably written for AWS Lambda."""
    needs_aws_variables: bool = False
    """Whether it also needs a setting to get AWS Lambda's environment variables."""
    reads_payload_format_1: bool = False
    """Whether the handler expects HTTP requests in API Gateway's payload format 1.0."""
    serves: str = ""
    """This field and the next two are as in Deployment."""
    detection_version: int | None = None
    proxy: Proxy | None = None


@dataclass(frozen=True, kw_only=True)
class EventInput:
    """An event to process. `superseded` are the queued build.starts that it replaces."""

    event: FunctionEvent
    build: PreparedBuild | None = None
    """Build of the event's code, if the event needs a CodeRequest."""
    promotion: Promotion | None = None
    superseded: tuple[EventMeta, ...] = ()
    build_queue: BuildQueue | None = None
    """The environment's build queue, for a build request. None if running builds have no limit."""
    waits: bool = False
    """Whether a new build has to wait in the queue."""
    policy: RolloutPolicy = AT_ONCE
    """Rollout policy of the environment, for functions without their own."""
    scan_policy: ScanSettings = ALLOW_ALL
    """Policy that decides which images the environment rolls out."""
    architecture: str = ""
    """CPU architecture for which the environment builds. Empty means that of the build's node."""
    required_architecture: str = ""
    """The architecture that the operator has chosen. Code that runs on another one is built again."""
    image_architecture: str = ""
    """CPU architecture of the image that the event names. Empty if it is unknown."""
    requested_by: str = ""
    """The original sender, if this event approves a pending plan. Otherwise empty."""
    awaited: frozenset[int] = frozenset()
    """Numbers of the revisions that have unfinished durable runs."""
    secret_versions: tuple[str, ...] = ()
    """For a deletion, the versions of the function's own secrets that the platform has stored."""
    differing_calls: int | None = None
    """As in Trial."""
    passes_replay_test: bool = False
    """Whether to decide as if the replay test had passed, as plans do."""


@dataclass(frozen=True, kw_only=True)
class BuildAdmitted:
    """A queued build may start."""

    job_name: str
    deadline_seconds: int
    """Maximum duration of the build's Job."""


@dataclass(frozen=True)
class TombstoneExpired:
    """The record of a deleted function is no longer needed."""


@dataclass(frozen=True, kw_only=True)
class BlockedRoute:
    """A Route that Knative does not update, because it names an older revision that has failed or is gone."""

    failed_revision: str
    ready_revision: str
    """Name of the newest revision, which is ready."""
    percent: int
    """Traffic percentage of the newest revision."""
    is_missing: bool = False
    """Whether the older revision was deleted, which says nothing about its code."""


@dataclass(frozen=True, kw_only=True)
class RolloutObserved:
    """Observed status of a function's Knative Service, once Knative has processed the deployment."""

    number: int
    """Number of the deployment."""
    ready: bool
    """Whether the revision is ready and the traffic has the desired split."""
    revision: str = ""
    """Name of the Knative revision that receives the traffic, or empty if there is none.

    This is the deployment's own revision if it is ready.
    """
    failed_since: datetime.datetime | None = None
    """When Knative first reported the revision as failed, or None if it has not failed."""
    final: bool = False
    """Whether it has failed in a way that a restart cannot fix."""
    cut_off: bool = False
    """Whether it is not ready only because it is unreachable, which another revision would not fix."""
    blocked: BlockedRoute | None = None
    lacks_capacity: bool = False
    """Whether the revision, or the one that blocks the Route, only waits for capacity."""
    message: str = ""
    """Message from Knative about a revision that is not ready."""
    kind: FailureKind = field(default=FailureKind.OTHER, compare=False)
    """The kind of `message`."""
    is_diagnosed: bool = field(default=False, compare=False)
    """Whether the message was derived from a failed pod instead."""
    at: datetime.datetime | None = None
    """Time of the observation, which a busy replica may process minutes later. None means now."""
    spec_version: str = field(default="", compare=False)
    """The Service's UID and generation. Empty if unknown."""
    calls: int = 0
    """Number of invocations of the revision."""
    failed_calls: int = 0
    """Number of those invocations that failed."""


@dataclass(frozen=True, kw_only=True)
class ServiceLost:
    """An update found that the function's Knative Service no longer exists."""


@dataclass(frozen=True, kw_only=True)
class Reconcile:
    """The function's objects may differ from its record, or from what the environment's settings require."""


@dataclass(frozen=True, kw_only=True)
class DriftObserved:
    """Result of a drift check of the function's objects."""

    resources: tuple[DriftedResource, ...]
    """Objects that differ from their applied state."""


@dataclass(frozen=True, kw_only=True)
class DriftHeal:
    """Restore the objects that have drifted."""

    resources: tuple[DriftedResource, ...] = ()
    """Missing objects whose drift was not recorded. If it is empty, the recorded drift is used."""
    renew: bool = False
    """Whether to apply the environment's current settings even if nothing has drifted."""


@dataclass(frozen=True, kw_only=True)
class ImageScanned:
    """The result of rescanning a deployed image."""

    image: str
    findings: tuple[Finding, ...]
    """Findings that would block the image's rollout today, most severe first."""


@dataclass(frozen=True, kw_only=True)
class ReplayTestEnded:
    """The verdict of a replay test."""

    id: str
    verdict: Verdict
    policy: RolloutPolicy = AT_ONCE
    """As in EventInput."""


Observation = (
    ReplayTestEnded
    | BuildAdmitted
    | RolloutObserved
    | TombstoneExpired
    | ServiceLost
    | Reconcile
    | DriftObserved
    | DriftHeal
    | ImageScanned
)
"""Inputs that do not come from an event."""

Input = EventInput | Observation
