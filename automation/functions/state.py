"""The stored state of a function. Pure.

The function's stack stores the state. It holds no secrets, only the data that decisions need: deployments,
the latest build, the time of the last event that changed the function, and recently handled events. Field
names are part of the stored format.
"""

import base64
import datetime
import enum
import hashlib
import json
from collections.abc import Mapping
from dataclasses import dataclass, field, replace
from typing import Final

from automation.events.configuration import (
    EMPTY_CONFIGURATION,
    Configuration,
    RolloutPolicy,
)
from automation.events.job_limits import JobLimits
from automation.events.model import (
    Commit,
    EventMeta,
    FunctionId,
    OutboxEvent,
    Priority,
)
from automation.events.scan_policy import Exposure, Scan
from automation.functions.drift import Drift
from automation.functions.plan_model import PendingApproval
from automation.functions.replay_verdicts import Verdict


class BuildStatus(enum.StrEnum):
    """Status of a build."""

    QUEUED = "queued"
    """Waits in the build queue; its Job exists and is suspended."""
    RUNNING = "running"
    SUCCEEDED = "succeeded"
    FAILED = "failed"
    SUPERSEDED = "superseded"
    """Replaced by a build of other content; its Job is deleted."""
    CANCELLED = "cancelled"
    """Cancelled by an event; its Job is deleted."""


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
    correlation_id: str
    traceparent: str = ""
    tracestate: str = ""
    context_id: str = ""
    """Scheduler context to notify when the build ends; empty: none."""
    joined: tuple[str, ...] = ()
    """Further scheduler contexts to notify when the build ends."""
    failing_since: datetime.datetime | None = None
    """Time of the first failure since the last successful build; None: no failure."""
    requested_at: datetime.datetime
    queued_at: datetime.datetime | None = None
    """Time when the build entered the queue; None: it was never queued."""
    started_at: datetime.datetime | None = None
    """Time when the Job could start; None: queued, or recorded by an older version."""
    completed_at: datetime.datetime | None = None
    """Time when the end or cancellation was recorded; None: the build has not ended."""
    lost_at: datetime.datetime | None = None
    """Time from which a running build without a result counts as lost; None: the build is queued."""
    status: BuildStatus = BuildStatus.RUNNING
    priority: str = Priority.NORMAL
    """One of Priority."""
    architecture: str = ""
    """CPU architecture of the Job's nodes and of the image, `amd64` or `arm64`; empty: any."""
    source_bucket: str = ""
    """Bucket of the code as the event named it, for a retry; empty here and below: not given."""
    source_prefix: str = ""
    language: str = ""
    runtime: str = ""
    cause: str = ""
    """Id of the event that requested the build; empty here and below: recorded by an older version."""
    cause_source: str = ""
    location: str = ""
    """Location of the code, `s3://bucket/key`."""
    digest: str = ""
    """Digest of the image, `sha256:` and 64 hex digits; empty: not known yet."""
    scan: Scan | None = None
    """Scan of the image; None: not scanned, or no result yet."""
    reason: str = ""
    """Class of the failure, such as `oom`."""
    message: str = ""
    """Message of the failure, or the reason given for a cancellation."""
    exit_code: int | None = None
    log_tail: str = ""
    """Last lines of a failed build's log."""
    pod_events: tuple[str, ...] = ()
    """Kubernetes events of a failed build's pod, latest last."""
    image_bytes: int | None = None
    """Compressed size of the image in the registry, in bytes; None: not known."""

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

    def is_lost(self, now: datetime.datetime) -> bool:
        """Whether the build is recorded as running and its result is overdue."""
        return self.is_running and self.lost_at is not None and now >= self.lost_at

    @property
    def has_job(self) -> bool:
        """Whether the Job belongs in the stack; after a success it stays until Kubernetes expires it."""
        return self.is_live or self.status is BuildStatus.SUCCEEDED


@dataclass(frozen=True, kw_only=True)
class BuiltImage:
    """The image of the last full build, which later builds can reuse with new code."""

    below_code: str
    """Hash of everything in it except the last layer, which is the code."""
    began_at: datetime.datetime
    """When its build started and pulled the newest base image."""
    image: str = ""
    """Its name by digest; empty: its build has not succeeded."""
    unfit: bool = False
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
    """Origin of a deployment's image; empty: not known."""

    event_id: str
    """Id of the event that requested the build, or named an image that was built elsewhere."""
    event_source: str
    job_name: str = ""
    """Name of the Job that built the image. Empty if the control plane or an external system did."""
    location: str = ""
    """Location of the image's code, `s3://bucket/key`; empty: in the event."""


@dataclass(frozen=True, kw_only=True)
class Author:
    """The sender of a deployment's event; an empty name is not known."""

    revision: int = 0
    """Number of the deployment; 0: its image is still being built."""
    build_id: str = ""
    """Build of its image; empty: none was needed."""
    name: str = ""
    approver: str = ""
    """Name of the sender that approved the event; empty: none."""
    commit: Commit | None = None


TOO_MANY_FAILED_CALLS: Final = "calls failed, more than"
"""Part of the `failure` of a deployment that was abandoned although its instances run."""


@dataclass(frozen=True, kw_only=True)
class Deployment:
    """One deployment of a function."""

    image: str
    """Name of the image, with its digest if that is known."""
    content_hash: str = ""
    """SHA-256 of the build context; empty: the image was built elsewhere."""
    build_id: str = ""
    handler: str
    deployed_at: datetime.datetime
    number: int = 0
    """Number of the deployment, from 1; 0: recorded by an older version."""
    cause: str = ""
    """Id of the event that caused the deployment."""
    restored: int = 0
    """Number of the deployment that a rollback restored; 0: not a rollback."""
    reason: str = ""
    """Reason that the sender gave; empty: none."""
    configuration: Configuration = EMPTY_CONFIGURATION
    revision: str = ""
    """Name of the Knative revision; empty: not ready yet, or Knative reports it as failed."""
    ready_at: datetime.datetime | None = None
    """Time when the revision was first observed ready."""
    failure: str = ""
    """Reason why the deployment was abandoned; empty: it was not."""
    origin: Origin | None = None
    """Origin of the image; None: recorded by an older version."""
    architecture: str = ""
    """CPU architecture of the function's nodes; empty: any."""

    @property
    def is_tagged(self) -> bool:
        """Whether the Route names its revision, so that durable runs can finish on it.

        A revision whose instances do not start is left out, because it would block all updates of the Route.
        """
        is_running = not self.failure or TOO_MANY_FAILED_CALLS in self.failure
        return bool(self.configuration.durable and self.revision and is_running)

    def runs_as(self, other: "Deployment") -> bool:
        """Whether both have the same image, handler and configuration.

        Schedules, subscriptions and rollout options are ignored, because they apply without a new revision.
        """
        names = ("rollout", "failures", "schedules", "on", "answers")
        ignored = {name: getattr(other.configuration, name) for name in names}
        is_same_configuration = replace(self.configuration, **ignored) == other.configuration
        return is_same_configuration and (self.image, self.handler) == (other.image, other.handler)


@dataclass(frozen=True, kw_only=True)
class Rollout:
    """Progress of a deployment until it is ready, has all of the traffic and is no longer watched."""

    policy: RolloutPolicy
    percent: int = 100
    """Share of the traffic once the deployment is ready; the stable revision gets the rest."""
    steps: tuple[int, ...] = ()
    """Next shares of the traffic, in percent; 100 follows the last."""
    stable: int = 0
    """Number of the deployment to roll back to; 0: none."""
    stable_revision: str = ""
    """Name of the Knative revision that has the rest of the traffic; empty: not known, or none."""
    began_at: datetime.datetime
    step_at: datetime.datetime | None = None
    """Time from which the deployment has been ready with this share; None: not ready yet."""
    failure: str = ""
    """Reason why the deployment does not become ready, if there is none to roll back to."""

    @property
    def awaits_stable(self) -> bool:
        """Whether the revision that is to have the rest of the traffic has to start first."""
        return self.percent < 100 and not self.stable_revision

    @property
    def has_arrived(self) -> bool:
        """Whether the deployment is ready and has all traffic. Its failure rate may still be watched."""
        return self.percent == 100 and self.step_at is not None

    @property
    def is_starting(self) -> bool:
        """Whether the deployment is not ready yet, and may become so."""
        return self.step_at is None and not self.failure

    @property
    def has_failed(self) -> bool:
        """Whether the deployment does not work and no other revision has traffic."""
        return bool(self.failure) and not self.stable_revision


@dataclass(frozen=True, kw_only=True)
class Trial:
    """A replay test, which tests a deployment on recorded invocations before it gets traffic."""

    id: str
    candidate: Deployment
    beside: int
    """Number of the deployment that it is compared with."""
    began_at: datetime.datetime
    is_asked: bool = False
    """Whether the sender requested the test, as opposed to only an approval gate."""
    is_built: bool = False
    """Whether the end of a build started it."""
    differing_calls: int | None = None
    """Number of invocations that approval gates allow to differ or fail. None if no gate checks that."""
    canary: tuple[int, ...] = ()
    author: Author | None = None
    verdict: Verdict | None = None
    """None while the test is running."""
    revision: int = 0
    """Number under which it was rolled out; 0: it was not."""
    is_dropped: bool = False
    """Whether another change has superseded it."""

    @property
    def is_open(self) -> bool:
        """Whether it may still be rolled out."""
        return not (self.revision or self.is_dropped)

    @property
    def is_running(self) -> bool:
        """Whether its verdict is awaited."""
        return self.is_open and self.verdict is None

    @property
    def passes(self) -> bool:
        """Whether it is rolled out without approval. Gates let an inconclusive test pass."""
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
    """Reason that the sender gave, or the class of a failure; empty: none."""


@dataclass(frozen=True, kw_only=True)
class EventDigests:
    """Digests of one hour's handled events whose replies are no longer stored."""

    hour: datetime.datetime
    digests: str
    """`digest` of each event, separated by spaces, oldest first."""

    @staticmethod
    def digest(source: str, id: str) -> str:
        """Return a 72-bit digest of an event; a collision, about one in 10^18, would lose an event."""
        sha256 = hashlib.sha256(json.dumps([source, id]).encode()).digest()
        return base64.urlsafe_b64encode(sha256[:9]).decode()


@dataclass(frozen=True, kw_only=True)
class Cancellation:
    """A cancellation that arrived before the request for its build: that build must not start."""

    build_id: str
    at: datetime.datetime
    """Time of the cancel event; a build requested later with this id may start."""


class Phase(enum.StrEnum):
    """Phase of a function, derived from the rest of its state."""

    ABSENT = "absent"
    BUILDING = "building"
    READY = "ready"
    UPDATING = "updating"
    """A revision runs while newer content is built. For users, also: the newest one is not ready yet."""
    FAILED = "failed"
    """The only build failed or was cancelled. For users, also: the deployment does not work."""
    DELETED = "deleted"
    """Deleted; the record stays until TombstoneExpired, so that late events do not restore the function."""


@dataclass(frozen=True, kw_only=True)
class DeletedFunction:
    """A function as it was when it was deleted, from which a rollback can restore it."""

    deployment: Deployment
    """The one that had the traffic."""
    jobs: JobLimits | None = None
    from_file: tuple[str, ...] = ()
    wary: tuple[str, ...] = ()
    strict_wrappers: tuple[str, ...] = ()


@dataclass(frozen=True, kw_only=True)
class FunctionState:
    """Recorded state of one function."""

    function: FunctionId
    desired_at: datetime.datetime | None = None
    """Time of the last event that changed the function; older events are outdated."""
    build: Build | None = None
    deployment: Deployment | None = None
    """Newest deployment."""
    previous: tuple[Deployment, ...] = ()
    """Last few earlier deployments, oldest first."""
    configuration: Configuration = EMPTY_CONFIGURATION
    """Configuration of the newest deployment, or of the one that is being built."""
    handler: str | None = None
    """Handler as an event named it; empty: detected in the code; None: not recorded."""
    rollout: Rollout | None = None
    """Rollout of the newest deployment; None: completed."""
    canary: tuple[int, ...] = ()
    """Shares of the traffic for the deployment of the latest build alone; empty: as configured."""
    tried_build: str = ""
    """Name of the Job of a build whose sender requested a replay test, or empty."""
    trial: Trial | None = None
    """The latest replay test, if any."""
    approved: str = ""
    """The digest of the latest build's approved outcome, or empty. See `build_outcome_digest`."""
    deleted_at: datetime.datetime | None = None
    removed: DeletedFunction | None = None
    """What a deleted function was; None: nothing of it ran, or it is not deleted."""
    handled: tuple[HandledEvent, ...] = ()
    """Last handled events, oldest first."""
    known: tuple[EventDigests, ...] = ()
    """Events handled before those, oldest first."""
    cancelled: tuple[Cancellation, ...] = ()
    """Last few early cancellations, oldest first."""
    outbox: tuple[OutboxEvent, ...] = ()
    """Events about recorded changes, in the order to send them; sent ones are removed."""
    parked: PendingApproval | None = None
    """Event whose plan waits for approval; None: none."""
    drift: Drift | None = None
    """Differences from the applied state that the last drift check found; None: none."""
    healed_at: datetime.datetime | None = None
    """Time when drift was last healed."""
    jobs: JobLimits | None = None
    """Limits of runs as Jobs; None: none are allowed."""
    from_file: tuple[str, ...] = ()
    """Names of the settings from its last function.yaml. Empty if none was deployed."""
    authors: tuple[Author, ...] = ()
    """Authors of the deployments, and of the one that is being built; those without a name are left out."""
    exposure: Exposure | None = None
    """The findings of the last scan of a deployed image, if any."""
    built: BuiltImage | None = None
    """Image that the next build may reuse; None: there is none."""
    reuse: ImageReuse | None = None
    """How the latest build reuses an image; None: it is a full build."""
    wary: tuple[str, ...] = ()
    """Content hashes of images whose wrapper authenticates the platform's invocations by their token.

    Images built before version 0.2.0 trust an invocation's data.
    """
    strict_wrappers: tuple[str, ...] = ()
    """Content hashes of images whose wrapper requires evidence that a request is internal.

    In those that version 0.2.0 built, a request header can bypass the authentication of a public function.
    """
    probed: int | None = None
    """Number of the latest deployment that has passed the probe of `automation.public_probe`."""
    withdrawn: int | None = None
    """Number of the deployment that ran when the public address was withdrawn, see `access.is_withdrawn`."""
    interrupted: int | None = None
    """Number of a public deployment after which an update was interrupted, see `access.is_verified`."""
    restarted: int | None = None
    """Number of the latest deployment that needed new instances although nothing else changed."""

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
        return self.build is not None and self.build.job_name == self.tried_build

    @property
    def serving(self) -> Deployment | None:
        """The deployment that has the traffic, or most of it while a newer one is rolled out."""
        rollout = self.rollout
        if rollout is None or rollout.has_arrived or not rollout.stable:
            return self.deployment
        return self.find_deployment(rollout.stable) or self.deployment

    @property
    def applied(self) -> Deployment | None:
        """The deployment that the Knative Service is made of: the newest one, unless another starts first."""
        return self.serving if self.rollout and self.rollout.awaits_stable else self.deployment

    @property
    def is_durable(self) -> bool:
        """Whether invocations start durable runs."""
        return self.serving is not None and self.serving.configuration.durable is not None

    @property
    def has_forgeable_history(self) -> bool:
        """Whether a direct caller of a durable function can forge a run's history."""
        return any(
            deployment.configuration.durable
            and deployment.content_hash
            and deployment.content_hash not in self.wary
            for deployment in (self.deployment, self.serving)
            if deployment
        )

    @property
    def deployments(self) -> tuple[Deployment, ...]:
        """All deployments that are known, the present one last."""
        return (*self.previous, self.deployment) if self.deployment else self.previous

    @property
    def names_revisions(self) -> bool:
        """Whether it relies on revisions that Knative has made of the function's Service."""
        names = [deployment.revision for deployment in self.deployments]
        return self.deployment is not None and any([*names, self.rollout and self.rollout.stable_revision])

    @property
    def may_have_runs(self) -> bool:
        """Whether durable runs may not have ended: one of its revisions is durable."""
        return any(deployment.configuration.durable for deployment in self.deployments)

    @property
    def running_image(self) -> str:
        """Image of the deployment that has the traffic; empty: none was ever ready."""
        rollout = self.rollout
        is_pending = rollout is not None and not rollout.has_arrived and not rollout.stable_revision
        return self.serving.image if self.serving and not is_pending else ""

    @property
    def current_exposure(self) -> Exposure | None:
        """Findings of the image that runs."""
        return self.exposure if self.exposure and self.exposure.image == self.running_image else None

    def find_deployment(self, number: int) -> Deployment | None:
        """Return a deployment by its number; None if it is not known any more."""
        return next((deployment for deployment in self.deployments if deployment.number == number), None)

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
        return last if last and last.failure else None

    def original_number(self, deployment: Deployment) -> int:
        """Return the number under which a restored deployment ran first; else its own number."""
        restored = {earlier.number: earlier.restored for earlier in self.previous}
        number = deployment.restored or deployment.number
        while restored.get(number):  # Older versions recorded the restored copy, not the original.
            number = restored[number]
        return number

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
