"""Builds and image scans."""

from typing import Annotated, NotRequired, TypedDict

from automation.api_types.annotations import Count, Schema, Time, closed
from automation.api_types.common import OwnedJson


@closed
class FindingJson(TypedDict):
    """One vulnerability of one package."""

    id: str
    package: str
    severity: str
    installed: str
    fixed: str


@closed
class ScanJson(TypedDict):
    """The scan of an image."""

    status: str
    """Either `complete` or `failed`."""
    scanner: str
    message: str
    """The reason why the scan failed."""
    counts: dict[str, Count]
    """Number of findings by severity."""
    fixable: dict[str, Count]
    """Number of findings that have a fix, by severity."""
    findings: list[FindingJson]
    """The ten most severe findings; `fixed` is empty if there is no fix."""


class BuildOutcomeJson(TypedDict):
    """How a build ended: the last event of its log stream."""

    build_id: str
    status: Annotated[str, Schema(enum=["pending", "running", "succeeded", "failed"])]
    """A cancelled build has the status `failed`; see `reason`."""
    reason: str | None
    """The failure class, such as `oom` or `dockerfile`, or one of `cancelled`, `superseded`, `deleted` and
    `lost`.
    """
    message: str | None
    exit_code: int | None
    image_uri: str
    """Includes the digest once the build has succeeded and the digest is known."""
    duration: float | None
    """Duration of the build, in seconds."""


@closed
class BuildSummaryJson(OwnedJson, BuildOutcomeJson):
    """A build, as lists show it."""

    job_name: str
    """Name of the Kubernetes Job. Unlike a build ID, it is unique."""
    content_hash: str
    correlation_id: str
    requested_at: Time
    ended_at: Time | None
    cache_hits: Count | None
    """Number of Dockerfile commands whose layer came from the cache."""
    image_bytes: Count | None
    """Compressed size in the registry."""
    reused_image: str | None
    """The earlier image that was reused with a new code layer instead of a full build."""


@closed
class BuildJson(BuildSummaryJson):
    """A build, with the end of its log and the scan of its image."""

    logs_preview: str | None
    """The last lines of the log."""
    pod_events: list[str] | None
    """Kubernetes events of a failed build's pod, oldest first; null if unknown."""
    scan: ScanJson | None
    """Findings of the image scan; null if unknown."""


@closed
class BuildListJson(TypedDict):
    """The response of `GET /builds`."""

    success: bool
    builds: list[BuildSummaryJson]
    count: Count
    complete: bool
    """False if the search stopped after about 10,000 builds, and older builds may match."""
    limit: Annotated[int, Schema(minimum=1, maximum=100, default=30)]
    timestamp: Time
    duration: float
    """Duration of the query in seconds."""


class QueuePositionJson(TypedDict):
    """The position of a queued build, counted from 1, and the size of the queue."""

    position: int
    waiting: int
    running: int
    limit: int


class UpgradeJson(TypedDict):
    """The revision whose code an upgrade builds, and its runtime."""

    revision: int
    """The number under which that revision was first deployed."""
    runtime: str | None
    """The runtime that it moves to. Null if it keeps the runtime."""


class LatestBuildJson(TypedDict):
    """The latest build of a function."""

    build_id: str
    by: str | None
    status: str
    job_name: str
    image_uri: str
    content_hash: str
    priority: str
    requested_at: Time
    queued_at: Time | None
    started_at: Time | None
    completed_at: Time | None
    correlation_id: str
    reason: str | None
    message: str | None
    exit_code: int | None
    logs_preview: str | None
    pod_events: list[str] | None
    image_bytes: int | None
    scan: ScanJson | None
    queue: NotRequired[QueuePositionJson | None]
    """The position of a queued build, counted from 1."""
    waits: NotRequired[str]
    """What the pod of a slow build is waiting for."""
    upgrade: NotRequired[UpgradeJson]
    """Present if the build is an upgrade, which builds the stored code of a revision."""
