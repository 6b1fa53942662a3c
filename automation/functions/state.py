"""The stored state of a function.

The function's stack stores the state. It holds no secrets, only the data that decisions need: deployments,
the latest build, the time of the last event that changed the function, and recently handled events. Field
names are part of the stored format, apart from the conversions in `record_layout`.
"""

import base64
import datetime
import enum
import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from automation.events.configuration import Configuration, RolloutPolicy
from automation.events.job_limits import JobLimits
from automation.events.model import Commit, EventMeta, FunctionId, Priority, Release, StageRevision, Upgrade
from automation.events.outbox_events import OutboxEvent
from automation.events.scan_policy import Exposure, Scan
from automation.functions.drift import Drift
from automation.functions.failure_kinds import FailureKind
from automation.functions.pending_approval import PendingApproval
from automation.functions.replay_verdicts import Verdict
from automation.functions.spec import EMPTY_SPEC, Spec
from automation.source.languages import DOCKERFILE
from automation.source.protocols import HTTP, Proxy
from components.manifests.function import WEB
from components.manifests.invocation_records import RecordSupport

STORED_AS: Final = "stored_as"
"""Field metadata with the name that records have for a field, if that is not the field's own."""
ALL_HISTORY: Final = datetime.datetime.fromtimestamp(0, datetime.UTC)
"""The `history_since` of a restored function that has replaced no other."""


class BuildStatus(enum.StrEnum):
    """Status of a build."""

    QUEUED = "queued"
    """Waiting in the build queue. Its Job exists and is suspended."""
    RUNNING = "running"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    SUPERSEDED = "superseded"
    """Replaced by a build of different content. Its Job is deleted."""
    CANCELLED = "cancelled"
    """Cancelled by an event. Its Job is deleted."""


ABORTED_STATUSES: Final = frozenset({BuildStatus.SUPERSEDED, BuildStatus.CANCELLED})
"""Statuses of builds whose results are ignored."""


@dataclass(frozen=True, kw_only=True)
class Build:
    """The latest build of a function."""

    build_id: str
    job_name: str
    content_hash: str
    """SHA-256 of the build context, 64 hex digits."""
    context_key: str
    """Key of the build context in its bucket."""
    image: str
    """Name of the image to push, with its tag."""
    handler: str
    """Handler that the function's wrapper calls."""
    spec: Spec = EMPTY_SPEC
    """What its deployment gets."""
    restores: int = 0
    """Number of the deployment that a rollback rebuilds because its image is gone, or 0."""
    is_replaced: bool = False
    """Whether another change has followed its cancellation, so that a retry must not have its spec."""
    serves: str = ""
    """This field and the next four are as in Deployment."""
    detection_version: int | None = None
    records: RecordSupport | None = None
    redacts_secrets: bool | None = None
    proxy: Proxy | None = None
    correlation_id: str
    traceparent: str = ""
    tracestate: str = ""
    context_id: str = ""
    """Scheduler context to notify when the build finishes. Empty if there is none."""
    joined: tuple[str, ...] = ()
    """Further scheduler contexts to notify when the build ends."""
    failing_since: datetime.datetime | None = None
    """Time of the first failure since the last successful build, or None if there was none."""
    requested_at: datetime.datetime
    queued_at: datetime.datetime | None = None
    """When the build entered the queue, or None if it was never queued."""
    started_at: datetime.datetime | None = None
    """When the Job was allowed to start. None if it is queued or an older version recorded it."""
    completed_at: datetime.datetime | None = None
    """When the result or cancellation was recorded, or None if the build has not finished."""
    lost_at: datetime.datetime | None = None
    """When a running build without a result counts as lost. None while the build is queued."""
    status: BuildStatus = BuildStatus.RUNNING
    priority: str = Priority.NORMAL
    """One of Priority."""
    architecture: str = ""
    """CPU architecture of the Job's nodes and of the image: `amd64` or `arm64`. Empty means any."""
    source_bucket: str = ""
    """Source bucket from the event, used for retries.

    This field and the next two are empty if the event did not set them.
    """
    source_prefix: str = ""
    language: str = ""
    cause: str = ""
    """ID of the event that requested the build.

    This field and `cause_source` are empty if an older version recorded the build.
    """
    cause_source: str = ""
    location: str = ""
    """Location of the code, `s3://bucket/key`."""
    digest: str = ""
    """Digest of the image: `sha256:` and 64 hex digits. Empty if it is not known yet."""
    scan: Scan | None = None
    """The image scan result. None if the image is not scanned or there is no result yet."""
    reason: str = ""
    """Failure category, such as `oom`."""
    message: str = ""
    """Message of the failure, or the reason given for a cancellation."""
    exit_code: int | None = None
    log_tail: str = ""
    """Last lines of a failed build's log."""
    pod_events: tuple[str, ...] = ()
    """Kubernetes events of a failed build's pod, oldest first."""
    image_bytes: int | None = None
    """Compressed size of the image in the registry in bytes, or None if unknown."""

    @property
    def runtime(self) -> str:
        """The runtime of its code. Empty if it has none, or an older version recorded the build."""
        return self.spec.runtime or ""

    @property
    def contexts(self) -> tuple[str, ...]:
        """All scheduler contexts to notify when the build ends."""
        return (*filter(None, [self.context_id]), *self.joined)

    @property
    def is_inline(self) -> bool:
        """Whether the event contained the code, so that only the build context holds it."""
        return not self.location

    @property
    def is_queued(self) -> bool:
        """Whether the build waits in the queue."""
        return self.status is BuildStatus.QUEUED

    @property
    def is_running(self) -> bool:
        """Whether the Job may run and no result is recorded."""
        return self.status is BuildStatus.RUNNING

    @property
    def is_live(self) -> bool:
        """Whether the build is queued or running."""
        return self.is_queued or self.is_running

    @property
    def is_unfinished(self) -> bool:
        """Whether it is in progress, or a retry can complete it."""
        return not (self.is_replaced or self.status in (BuildStatus.SUCCEEDED, BuildStatus.SUPERSEDED))

    def is_lost(self, now: datetime.datetime) -> bool:
        """Whether the build is recorded as running and its result is overdue."""
        return self.is_running and self.lost_at is not None and now >= self.lost_at

    @property
    def has_job(self) -> bool:
        """Whether the Job belongs in the stack. A successful Job stays until Kubernetes expires it."""
        return self.is_live or self.status is BuildStatus.SUCCEEDED


@dataclass(frozen=True, kw_only=True)
class BuiltImage:
    """The image of the last full build, which later builds can reuse with new code."""

    base_layers_hash: str = field(metadata={STORED_AS: "below_code"})
    """Hash of everything in it except the last layer, which is the code."""
    began_at: datetime.datetime
    """When its build started and pulled the newest base image."""
    image: str = ""
    """The image reference by digest. Empty until its build has succeeded."""
    needs_full_build: bool = field(default=False, metadata={STORED_AS: "unfit"})
    """Whether its last layer turned out not to be the code."""


@dataclass(frozen=True, kw_only=True)
class ImageReuse:
    """How the latest build's image is created from an earlier one, without a full build."""

    image: str
    """The earlier image, by digest."""
    by_service: bool = False
    """Whether the control plane creates it in process, so that there is no Job."""


@dataclass(frozen=True, kw_only=True)
class Origin:
    """Origin of a deployment's image. An empty field means unknown."""

    event_id: str
    """ID of the event that requested the build, or that named a prebuilt image."""
    event_source: str
    job_name: str = ""
    """Name of the Job that built the image. Empty if the control plane or an external system did."""
    location: str = ""
    """Location of the image's code as `s3://bucket/key`. Empty for inline code."""


@dataclass(frozen=True, kw_only=True)
class Author:
    """The sender of a deployment's event. An empty name means unknown."""

    revision: int = 0
    """Number of the deployment, or 0 while its image is being built."""
    build_id: str = ""
    """ID of the build of its image. Empty if no build was needed."""
    name: str = ""
    approver: str = ""
    """Name of the sender that approved the event. Empty if there was no approval."""
    commit: Commit | None = None
    release: Release | None = None
    upgrade: Upgrade | None = None
    """Set for an upgrade. Its revision is the original number of the deployment that it has rebuilt."""


@dataclass(frozen=True, kw_only=True)
class ReleaseAttempt:
    """A release's request for a change.

    It outlives its build or approval, so that a rollback of the latest release never selects an older one.
    """

    release: Release
    event_id: str
    content_hash: str = ""
    by: str = ""
    at: datetime.datetime


@dataclass(frozen=True, kw_only=True)
class Deployment:
    """One revision of a function's history: a deployment, or the new instances of one after a restart."""

    image: str
    """Name of the image, with its digest if that is known."""
    content_hash: str = ""
    """SHA-256 of the build context. Empty for a prebuilt image."""
    build_id: str = ""
    handler: str
    serves: str = ""
    """What the handler is and why it was chosen. Empty for a plain event handler, or if it is unknown."""
    detection_version: int | None = None
    """Version of the rules that chose the handler. None if an earlier release chose it."""
    records: RecordSupport | None = None
    """Whether the image sends invocation records. None if an earlier release deployed it."""
    redacts_secrets: bool | None = None
    """Whether its wrapper needs the names of secrets. Others get none, so an upgrade creates no revisions."""
    polls_rarely: bool | None = None
    """None if an earlier release deployed it. Its template then stays, because a change is a new revision."""
    proxy: Proxy | None = None
    """The proxy in front of a Dockerfile's program. The handler remains `Dockerfile`."""
    deployed_at: datetime.datetime
    number: int = 0
    """Number of the deployment, starting at 1. It is 0 if an older version recorded it."""
    cause: str = ""
    """ID of the event that caused the deployment."""
    restored: int = 0
    """Number of the deployment that a rollback restored, or 0 if this is not a rollback."""
    restarts: int = 0
    """Number of the deployment whose instances it replaces, or 0 if this is not a restart."""
    reason: str = ""
    """The reason that the sender gave, if any."""
    spec: Spec = EMPTY_SPEC
    is_abandoned: bool = False
    """Whether it was rolled back, or replaced before it had all traffic."""
    is_withdrawn: bool = False
    """Whether a later change has closed its public address. That holds even if the change fails."""
    revision: str = ""
    """Name of the Knative revision. Empty if it is not ready yet or Knative reports it as failed."""
    ready_at: datetime.datetime | None = None
    """Time when the revision was first observed ready."""
    failure: str = ""
    """Why the deployment was aborted. Empty if it was not aborted."""
    failure_kind: FailureKind = field(default=FailureKind.OTHER, compare=False)
    """The kind of `failure`. It has no meaning without one."""
    origin: Origin | None = None
    """Origin of the image, or None if an older version recorded the deployment."""
    architecture: str = ""
    """CPU architecture of the image, and so of the function's nodes. Empty means any."""
    scan: Scan | None = None
    """The result of the build's scan, without the findings. None if there was none, or it is unknown."""
    promoted_from: StageRevision | None = None
    """The revision whose image it has taken over. `build_id` and `origin` then name another stage's build."""

    @property
    def configuration(self) -> Configuration:
        """The configuration that its instances have."""
        return self.spec.configuration

    @property
    def is_web(self) -> bool:
        """Whether it serves HTTP requests, by its code or by its settings."""
        return serves_http(self)

    @property
    def current_spec(self) -> Spec:
        """The spec that later changes build on."""
        return self.spec.without_public_address() if self.is_withdrawn else self.spec

    @property
    def is_tagged(self) -> bool:
        """Whether the Route names its revision, so that durable runs can finish on it.

        A revision whose instances do not start is left out, because it would block all updates of the Route.
        """
        is_running = not self.failure or self.failure_kind is FailureKind.FAILED_INVOCATIONS
        return bool(self.configuration.durable and self.revision and is_running)

    def runs_as(self, other: "Deployment") -> bool:
        """Whether both have the same image, handler and configuration.

        Schedules, subscriptions and the options of rollouts are ignored, because they need no new revision.
        """
        names = ("rollout", "failures", "schedules", "on", "answers", "replay_test")
        ignored = {name: getattr(other.configuration, name) for name in names}
        is_same_configuration = replace(self.configuration, **ignored) == other.configuration
        return is_same_configuration and (self.image, self.handler) == (other.image, other.handler)


def serves_http(image: Build | Deployment) -> bool:
    """Return whether a function serves HTTP requests, by its code or by its settings."""
    is_server = image.handler.startswith(WEB) or (image.proxy is not None and image.proxy.protocol == HTTP)
    return is_server or bool(image.spec.configuration.http or image.spec.configuration.public)


def has_wrapper(image: Build | Deployment) -> bool:
    """Return whether the platform's wrapper or proxy receives the requests of a function's image."""
    return image.handler != DOCKERFILE.manifest or image.proxy is not None


@dataclass(frozen=True, kw_only=True)
class Watch:
    """A watch for failed invocations, which continues once the deployment's instances are replaced."""

    stable: int
    """This field and the next two are as in Rollout."""
    stable_revision: str
    step_at: datetime.datetime


@dataclass(frozen=True, kw_only=True)
class Rollout:
    """Progress of a deployment until it is ready, has all of the traffic and is no longer watched."""

    policy: RolloutPolicy
    percent: int = 100
    """Traffic percentage once the deployment is ready. The stable revision gets the rest."""
    steps: tuple[int, ...] = ()
    """Remaining traffic steps in percent. 100 follows the last step."""
    stable: int = 0
    """Number of the deployment to roll back to, or 0 if there is none."""
    stable_revision: str = ""
    """Name of the Knative revision that has the rest of the traffic. Empty if absent or unknown."""
    is_stable_outdated: bool = False
    """Whether the stable revision predates a restart or a change of the environment."""
    watch: Watch | None = None
    began_at: datetime.datetime
    step_at: datetime.datetime | None = None
    """When the deployment became ready at this percentage, or None if it is not ready yet."""
    failure: str = ""
    """Why the deployment does not become ready. Set only if there is nothing to roll back to."""
    failure_kind: FailureKind = field(default=FailureKind.OTHER, compare=False)
    """The kind of `failure`. It has no meaning without one."""

    @property
    def awaits_stable(self) -> bool:
        """Whether the stable revision, which gets the rest of the traffic, must start first."""
        return self.percent < 100 and not self.stable_revision

    @property
    def canary_steps(self) -> tuple[int, ...]:
        """The current and the remaining traffic percentages below 100."""
        return tuple(percent for percent in (self.percent, *self.steps) if 0 < percent < 100)

    @property
    def has_arrived(self) -> bool:
        """Whether the deployment is ready and has all traffic. Its failure rate may still be watched."""
        return self.percent == 100 and self.step_at is not None

    @property
    def is_starting(self) -> bool:
        """Whether the deployment is not ready yet but may still become ready."""
        return self.step_at is None and not self.failure

    @property
    def has_failed(self) -> bool:
        """Whether the deployment does not work and no other revision has traffic."""
        return bool(self.failure) and not self.stable_revision


@dataclass(frozen=True, kw_only=True)
class ReplayTest:
    """A replay test, which tests a deployment on recorded invocations before it gets traffic."""

    id: str
    candidate: Deployment
    baseline_revision: int = field(metadata={STORED_AS: "beside"})
    """Number of the deployment that it is compared with."""
    began_at: datetime.datetime
    is_asked: bool = False
    """Whether the sender requested the test, as opposed to only an approval gate."""
    is_built: bool = False
    """Whether a finished build started the test."""
    differing_calls: int | None = None
    """Number of invocations that approval gates allow to differ or fail. None if no gate checks that."""
    canary: tuple[int, ...] = ()
    author: Author | None = None
    verdict: Verdict | None = None
    """None while the test is running."""
    revision: int = 0
    """Revision number under which the candidate was rolled out, or 0 if it was not."""
    is_dropped: bool = False
    """Whether another change has superseded it."""

    @property
    def is_open(self) -> bool:
        """Whether it may still be rolled out."""
        return not (self.revision or self.is_dropped)

    @property
    def is_running(self) -> bool:
        """Whether the test has no verdict yet."""
        return self.is_open and self.verdict is None

    @property
    def passes(self) -> bool:
        """Whether it is rolled out without approval. An inconclusive test never passes."""
        verdict, limit = self.verdict, self.differing_calls
        if verdict is None or (self.is_asked and not verdict.is_clean):
            return False
        return limit is None or verdict.regressions <= limit


@dataclass(frozen=True, kw_only=True)
class HandledEvent:
    """A handled event, retained to detect duplicates."""

    source: str
    id: str
    type: str
    at: datetime.datetime
    status: str
    fields: Mapping[str, object] = field(default_factory=dict)
    """Fields of the first reply, which duplicates also get."""
    reason: str = ""
    """The reason that the sender gave, or a failure category. Empty if there is neither."""


@dataclass(frozen=True, kw_only=True)
class EventDigests:
    """Digests of one hour's handled events whose replies are no longer stored."""

    hour: datetime.datetime
    digests: str
    """`digest` of each event, separated by spaces, oldest first."""

    @staticmethod
    def digest(source: str, id: str) -> str:
        """Return a 72-bit digest of an event. A collision (about 1 in 10^18) would lose an event."""
        sha256 = hashlib.sha256(json.dumps([source, id]).encode()).digest()
        return base64.urlsafe_b64encode(sha256[:9]).decode()


@dataclass(frozen=True, kw_only=True)
class Cancellation:
    """A cancellation that arrived before the request for its build. That build must not start."""

    build_id: str
    at: datetime.datetime
    """Time of the cancel event. A build that is requested later with this ID may start."""


@dataclass(frozen=True, kw_only=True)
class PendingCallback:
    """A scheduler's request whose code is built, but is neither ready nor has failed."""

    context_id: str
    content_hash: str


class Phase(enum.StrEnum):
    """Phase of a function, derived from the rest of its state."""

    ABSENT = "absent"
    BUILDING = "building"
    READY = "ready"
    UPDATING = "updating"
    """A revision is running while newer content is built.

    Users also see this phase while the newest revision is not ready.
    """
    FAILED = "failed"
    """The only build failed or was cancelled.

    Users also see this phase if the deployment does not work.
    """
    DELETED = "deleted"
    """The function is deleted.

    The record is retained until TombstoneExpired, so that late events do not restore the function.
    """


@dataclass(frozen=True, kw_only=True)
class DeletedFunction:
    """A function as it was when it was deleted, from which a rollback can restore it."""

    deployment: Deployment
    """The deployment that was serving traffic."""
    strict_wrappers: tuple[str, ...] = ()


@dataclass(frozen=True, kw_only=True)
class Shutdown:
    """Lasts from the removal of a suspended tenant's Knative Service until the function serves again."""

    is_resuming: bool = False
    """Whether the Service exists again."""
    pending: tuple[int, ...] = ()
    """The earlier deployments that still need a Knative revision for their durable runs."""


@dataclass(frozen=True, kw_only=True)
class FunctionState:
    """Recorded state of one function."""

    function: FunctionId
    desired_at: datetime.datetime | None = None
    """Time of the last event that changed the function. Older events are outdated."""
    build: Build | None = None
    deployment: Deployment | None = None
    """Newest deployment."""
    previous: tuple[Deployment, ...] = ()
    """Last few earlier deployments, oldest first."""
    rollout: Rollout | None = None
    """Rollout of the newest deployment, or None if it is complete."""
    canary: tuple[int, ...] = ()
    """Canary traffic percentages for the latest build only. If empty, the configured steps apply."""
    uncached_build: str = ""
    """Name of the Job of a build that ignores cached layers, or empty."""
    tested_build: str = field(default="", metadata={STORED_AS: "tried_build"})
    """Name of the Job of a build whose sender requested a replay test, or empty."""
    replay_test: ReplayTest | None = field(default=None, metadata={STORED_AS: "trial"})
    """The latest replay test, if any."""
    approved: str = ""
    """The digest of the latest build's approved outcome, or empty. See `build_outcome_digest`."""
    deleted_at: datetime.datetime | None = None
    removed: DeletedFunction | None = None
    """The function before its deletion. None if it is not deleted or never ran."""
    deleted_secrets: tuple[str, ...] = ()
    """The versions of its own secrets at its deletion. They count only while it is deleted."""
    predecessor_secrets: tuple[str, ...] = ()
    """The same for the deleted functions whose name it has taken."""
    history_since: datetime.datetime | None = None
    """Earlier runs, events and logs belong to a deleted function. None if it has followed no deletion."""
    handled: tuple[HandledEvent, ...] = ()
    """Last handled events, oldest first."""
    known: tuple[EventDigests, ...] = ()
    """Digests of the events that were handled before those in `handled`, oldest first."""
    cancelled: tuple[Cancellation, ...] = ()
    """Last few early cancellations, oldest first."""
    outbox: tuple[OutboxEvent, ...] = ()
    """Unsent events about recorded changes, in send order."""
    pending_callbacks: tuple[PendingCallback, ...] = ()
    pending_approval: PendingApproval | None = field(default=None, metadata={STORED_AS: "parked"})
    """The event whose plan is pending approval, or None."""
    drift: Drift | None = None
    """The drift that the last check found, or None."""
    healed_at: datetime.datetime | None = None
    """When drift was last repaired."""
    authors: tuple[Author, ...] = ()
    """Authors of the deployments and of the build in progress. Anonymous authors are omitted."""
    exposure: Exposure | None = None
    """The findings of the last scan of a deployed image, if any."""
    built: BuiltImage | None = None
    """The image that the next build may reuse, or None."""
    reuse: ImageReuse | None = None
    """How the latest build reuses an image, or None for a full build."""
    strict_wrappers: tuple[str, ...] = ()
    """Content hashes of images whose wrapper requires evidence that a request is internal.

    In older images, a request header can bypass the authentication, so their public address stays closed.
    """
    probed: int | None = None
    """Number of the latest deployment that has passed the probe of `automation.rollouts.public_probe`."""
    withdrawn: int | None = None
    """Number of the deployment that ran when the public address was withdrawn, see `access.is_withdrawn`."""
    interrupted: int | None = None
    """Number of a public deployment after which an update was interrupted, see `access.is_verified`."""
    restarted: int | None = None
    """Number of the latest deployment that needed new instances although nothing else changed."""
    suspended: bool = False
    """Whether the objects were applied without schedules, a public address and direct deliveries."""
    shutdown: Shutdown | None = None
    managed_by: str = ""
    """The tool that declares the function, according to the last deployment with code or an image."""
    application: str = ""
    """ID of the application that declares the function. Empty if no deployment has named one."""
    release_attempts: tuple[ReleaseAttempt, ...] = ()
    """The last request of a release, after a few earlier ones whose code the function still has."""

    @property
    def spec(self) -> Spec:
        """The latest spec: that of the build in progress, or else of the newest deployment."""
        if self.deployment and not (self.build and self.build.is_live):
            return self.deployment.current_spec
        return self.build.spec if self.build else EMPTY_SPEC

    @property
    def configuration(self) -> Configuration:
        """The configuration of the latest spec."""
        return self.spec.configuration

    @property
    def jobs(self) -> JobLimits | None:
        """Limits of Job runs, or None if Jobs are disabled."""
        return self.deployment.spec.jobs if self.deployment else None

    @property
    def phase(self) -> Phase:
        """Phase without regard to whether the deployment works."""
        if self.deleted_at is not None:
            return Phase.DELETED
        live = self.build is not None and self.build.is_live
        if self.deployment is not None:
            return Phase.UPDATING if live else Phase.READY
        if self.build is None:
            return Phase.ABSENT
        return Phase.BUILDING if live else Phase.FAILED

    @property
    def is_gone(self) -> bool:
        """Whether the function does not exist or is deleted."""
        return self.phase in (Phase.ABSENT, Phase.DELETED)

    @property
    def ended_secrets(self) -> tuple[str, ...]:
        """The versions of secrets that no new revision may use. See `secret_values.list_versions`."""
        return (*self.predecessor_secrets, *(self.deleted_secrets if self.deleted_at else ()))

    @property
    def visible_phase(self) -> Phase:
        """The phase that users see, which also reflects the newest deployment's health."""
        if self.phase is not Phase.READY or self.rollout is None:
            return self.phase
        if self.rollout.has_failed:
            return Phase.FAILED
        return Phase.UPDATING if self.rollout.is_starting else Phase.READY

    @property
    def has_job(self) -> bool:
        """Whether the latest build's Job belongs in the stack."""
        return self.build is not None and self.build.has_job and not (self.reuse and self.reuse.by_service)

    @property
    def build_needs_replay_test(self) -> bool:
        """Whether the sender of the latest build requested a replay test."""
        return self.build is not None and self.build.job_name == self.tested_build

    @property
    def upgrade(self) -> Upgrade | None:
        """The upgrade that the latest build belongs to, unless that has led to a revision."""
        build_id = self.build.build_id if self.build else None
        authors = (author for author in self.authors if author.build_id == build_id and not author.revision)
        return next((author.upgrade for author in authors), None)

    @property
    def serving(self) -> Deployment | None:
        """The deployment that has the traffic, or most of it while a newer one is rolled out."""
        rollout = self.rollout
        if rollout is None or rollout.has_arrived or not rollout.stable:
            return self.deployment
        return self.find_deployment(rollout.stable) or self.deployment

    @property
    def has_canary(self) -> bool:
        """Whether the newest deployment has, or is about to get, only a part of the traffic."""
        return self.rollout is not None and bool(self.rollout.canary_steps)

    @property
    def applied(self) -> Deployment | None:
        """The deployment applied to the Knative Service.

        This is the newest one, unless an earlier one must start first.
        """
        awaits_stable = self.rollout and self.rollout.awaits_stable
        return self.recreated or (self.serving if awaits_stable else self.deployment)

    @property
    def recreated(self) -> Deployment | None:
        """The earlier deployment whose Knative revision is being created again for its durable runs."""
        pending = self.shutdown.pending if self.shutdown else ()
        return next(filter(None, map(self.find_deployment, pending)), None)

    @property
    def is_stopped(self) -> bool:
        """Whether the function has no Knative Service, because its tenant is suspended."""
        return self.shutdown is not None and not self.shutdown.is_resuming

    @property
    def is_durable(self) -> bool:
        """Whether invocations start durable runs."""
        return self.serving is not None and self.serving.configuration.durable is not None

    @property
    def deployments(self) -> tuple[Deployment, ...]:
        """All known deployments, oldest first."""
        return (*self.previous, self.deployment) if self.deployment else self.previous

    @property
    def names_revisions(self) -> bool:
        """Whether the state refers to Knative revisions of the function's Service."""
        names = [deployment.revision for deployment in self.deployments]
        return self.deployment is not None and any([*names, self.rollout and self.rollout.stable_revision])

    @property
    def may_have_runs(self) -> bool:
        """Whether durable runs may be open, because one of the revisions is durable."""
        return any(deployment.configuration.durable for deployment in self.deployments)

    @property
    def running_image(self) -> str:
        """Image of the deployment that serves traffic. Empty if no deployment was ever ready."""
        rollout = self.rollout
        is_pending = rollout is not None and not rollout.has_arrived and not rollout.stable_revision
        return self.serving.image if self.serving and not is_pending else ""

    @property
    def current_exposure(self) -> Exposure | None:
        """The scan findings of the running image."""
        return self.exposure if self.exposure and self.exposure.image == self.running_image else None

    def find_deployment(self, number: int) -> Deployment | None:
        """Return a deployment by its number, or None if it is no longer retained."""
        return next((deployment for deployment in self.deployments if deployment.number == number), None)

    def author_of(self, number: int) -> Author:
        """Return the author of a deployment. Its fields are empty if it is unknown."""
        return next((author for author in self.authors if author.revision == number), Author())

    @property
    def content_hashes(self) -> frozenset[str]:
        """Hashes of the code of all revisions that can run again."""
        return frozenset(
            deployment.content_hash for deployment in self.deployments if deployment.content_hash
        )

    @property
    def aborted_deployment(self) -> Deployment | None:
        """The deployment that failed and was rolled back, or None if another one has followed."""
        last = self.previous[-1] if self.previous else None
        return last if last and last.failure and self.deployment and self.deployment.restored else None

    def original_number(self, deployment: Deployment) -> int:
        """Return the number that a deployment had before any rollback to it, and before any restart."""
        copies = {earlier.number: earlier.restored or earlier.restarts for earlier in self.previous}
        number = deployment.restored or deployment.restarts or deployment.number
        while copies.get(number):  # Older versions recorded the copy, not the original.
            number = copies[number]
        return number

    def is_newest(self, deployment: Deployment | None) -> bool:
        """Return whether a deployment is the newest one, possibly before a restart or a rollback to it."""
        if deployment is None or self.deployment is None:
            return False
        return self.original_number(deployment) == self.original_number(self.deployment)

    def has_run(self, deployment: Deployment | None) -> bool:
        """Return whether a deployment's code and settings were ever ready, under any number."""
        original = deployment and self.original_number(deployment)
        return any(each.ready_at and self.original_number(each) == original for each in self.deployments)

    def find_handled(self, meta: EventMeta) -> HandledEvent | None:
        """Return the record of this event if it was handled and its reply is still stored."""
        return next(
            (handled for handled in self.handled if (handled.source, handled.id) == (meta.source, meta.id)),
            None,
        )

    def has_handled(self, meta: EventMeta) -> bool:
        """Return whether this event was handled, even if its reply is no longer stored."""
        if self.find_handled(meta):
            return True
        digest = EventDigests.digest(meta.source, meta.id) if self.known else ""
        return any(digest in hour.digests for hour in self.known)
