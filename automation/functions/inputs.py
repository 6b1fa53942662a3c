"""The inputs of the state machine: events with their server-side data, and observations. Pure."""

import datetime
from dataclasses import dataclass, field

from automation.events.configuration import (
    AT_ONCE,
    RolloutPolicy,
)
from automation.events.model import (
    BuildRequest,
    EventMeta,
    FunctionEvent,
)
from automation.events.scan_policy import ALLOW_ALL, Finding
from automation.functions.build_queue import BuildQueue
from automation.functions.drift import DriftedResource
from automation.functions.replay_verdicts import Verdict
from automation.functions.state import (
    Build,
    BuiltImage,
)
from components.settings.scan import ScanSettings


@dataclass(frozen=True, kw_only=True)
class CodeRequest:
    """Code to read and make into a build context before the decision on an event."""

    event: BuildRequest
    """The event; a retry has the source of the build that it repeats."""
    handler: str | None = ""
    """Name of the handler in the code, as in FunctionState."""
    running: str = ""
    """Handler of the running deployment, used if none is recorded; empty: none."""
    last: Build | None = None
    """Last build of the function; None: there was none."""
    repeated: Build | None = None
    """Build whose context holds the code; None: the event contains or locates it."""


@dataclass(frozen=True, kw_only=True)
class PreparedBuild:
    """A build whose context is made from an event's code and not stored yet."""

    event: BuildRequest
    """The event, with the source and runtime of the context."""
    content_hash: str
    context_key: str
    """Key of the context in the bucket."""
    image: str
    """Name of the image, with its tag."""
    handler: str
    named: str = ""
    """Handler as this event or an earlier one named it; empty: detected in the code."""
    deadline_seconds: int
    """Longest run of the build's Job."""
    location: str = ""
    """Location of the code, `s3://bucket/key`; empty: in the event."""
    below_code: str = ""
    """As in BuiltImage; empty: the image can only be built in full."""
    alike: BuiltImage | None = None
    """Image of another function that differs in its code only, if one is known and needed."""
    in_full: bool = False
    """Whether it has to be built, as no earlier image could be reused."""
    unfit: bool = False
    """As in BuiltImage."""
    notes: tuple[str, ...] = ()
    """Notes on the code, for the reply."""
    reads_envelope: bool = False
    """Whether the handler reads the event's attributes from its first argument."""


@dataclass(frozen=True, kw_only=True)
class EventInput:
    """An event to decide on; `superseded` are the queued build.starts that it replaces."""

    event: FunctionEvent
    build: PreparedBuild | None = None
    """Build of the event's code, if the event needs a CodeRequest."""
    superseded: tuple[EventMeta, ...] = ()
    build_queue: BuildQueue | None = None
    """All builds of the environment, for a build request; None: running builds have no limit."""
    waits: bool = False
    """Whether a new build has to wait in the queue."""
    policy: RolloutPolicy = AT_ONCE
    """Rollout policy of the environment, for functions without their own."""
    scan_policy: ScanSettings = ALLOW_ALL
    """Policy that decides which images the environment rolls out."""
    architecture: str = ""
    """CPU architecture of the environment's nodes for functions; empty: any."""
    parked_by: str = ""
    """The original sender, if this event approves a pending plan. Otherwise empty."""
    awaited: frozenset[int] = frozenset()
    """Numbers of the revisions on which durable runs have not ended."""
    not_durable: str = ""
    """Why the event cannot make a function durable, or empty."""
    differing_calls: int | None = None
    """As in Trial."""
    passes_trial: bool = False
    """Whether to decide as if the replay test had passed, as plans do."""


@dataclass(frozen=True, kw_only=True)
class BuildAdmitted:
    """A queued build may start."""

    job_name: str
    deadline_seconds: int
    """Longest run of its Job."""


@dataclass(frozen=True)
class TombstoneExpired:
    """The record of a deleted function is no longer needed."""


@dataclass(frozen=True, kw_only=True)
class BlockedRoute:
    """A Route that Knative does not update, because it names an older revision that has failed."""

    failed_revision: str
    ready_revision: str
    """Name of the newest revision, which is ready."""
    percent: int
    """Share of the traffic that the newest revision has."""


@dataclass(frozen=True, kw_only=True)
class RolloutObserved:
    """Observed status of a function's Knative Service, once Knative has processed the deployment."""

    number: int
    """Number of the deployment."""
    ready: bool
    """Whether the revision is ready and the traffic is split as wanted."""
    revision: str = ""
    """Name of the Knative revision that has the traffic: the deployment's own if ready; empty: none."""
    failed_since: datetime.datetime | None = None
    """Time from which Knative has reported the revision as failed; None: it does not."""
    final: bool = False
    """Whether it has failed in a way that a restart cannot fix."""
    cut_off: bool = False
    """Whether it is not ready only because it is unreachable, which another revision would not fix."""
    blocked: BlockedRoute | None = None
    unprotected: bool = False
    """Whether it has failed the probe of its public address."""
    message: str = ""
    """Message from Knative about a revision that is not ready."""
    at: datetime.datetime | None = None
    """Time of the observation, which a busy replica may process minutes later; None: now."""
    spec_version: str = field(default="", compare=False)
    """The Service's uid and generation; empty: not known."""
    calls: int = 0
    """Counted invocations of the revision."""
    failed_calls: int = 0
    """Failed invocations among them."""


@dataclass(frozen=True, kw_only=True)
class ServiceLost:
    """An update has found that the function's Knative Service is gone."""


@dataclass(frozen=True, kw_only=True)
class Reconcile:
    """The function's objects may differ from its record, or from what the environment's settings require."""


@dataclass(frozen=True, kw_only=True)
class DriftObserved:
    """Result of a drift check of the function's objects."""

    resources: tuple[DriftedResource, ...]
    """Objects that differ from their applied state; empty: none."""


@dataclass(frozen=True, kw_only=True)
class DriftHeal:
    """Restore the objects that have drifted."""

    resources: tuple[DriftedResource, ...] = ()
    """Objects that are gone, where their drift was not recorded before; empty: the recorded ones."""
    renew: bool = False
    """Whether to apply the environment's current settings even if nothing has drifted."""


@dataclass(frozen=True, kw_only=True)
class ImageScanned:
    """The result of rescanning a deployed image."""

    image: str
    findings: tuple[Finding, ...]
    """Findings for which it would not be rolled out today, worst first."""


@dataclass(frozen=True, kw_only=True)
class TrialEnded:
    """The verdict of a replay test."""

    id: str
    verdict: Verdict
    policy: RolloutPolicy = AT_ONCE
    """As in EventInput."""


Observation = (
    TrialEnded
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
