"""The archive entry of a build, its status, and its keys in the bucket.

  builds/entries/{build ID}/{job}.json                               the entry
  builds/index/{time}/{tenant}/{function}/{build ID}/{job}/{status}  empty; lists builds, newest first
  builds/tenants/{tenant without stage}/{time}/…                     empty; the same for one tenant
  builds/correlated/{correlation ID hash}/{build ID}/{job}           empty; lookup by correlation ID
  builds/logs/{build ID}/{job}.log                                   the log

Build IDs may repeat, but Job names are unique. The time counts down, because buckets list keys in ascending
order. The index gets a key with the status `started` when the build is recorded, and a second key when it
finishes.
"""

import datetime
import json
from collections.abc import Iterable, Iterator
from dataclasses import dataclass, fields, replace
from itertools import groupby
from typing import Any, Final, NamedTuple

from automation.api_types.builds import BuildJson, BuildSummaryJson, ScanJson
from automation.concurrency.listings import ReadableBucket, TimeIndex
from automation.events import model
from automation.events.model import FunctionId
from automation.functions.state import Build, BuildStatus, FunctionState
from components import naming
from components.naming import stages

PENDING: Final = "pending"
RUNNING: Final = "running"
SUCCEEDED: Final = "succeeded"
FAILED: Final = "failed"
STATUSES: Final = (PENDING, RUNNING, SUCCEEDED, FAILED)
"""The public build statuses. A cancelled or superseded build is `failed`, with that as its reason."""

ENDED: Final = frozenset({SUCCEEDED, FAILED})

ABORT_MESSAGES: Final = {
    BuildStatus.SUPERSEDED: "superseded by a newer deployment",
    BuildStatus.CANCELLED: "cancelled on request",
}


def status_of(status: BuildStatus) -> str:
    """Return a build's public status. A queued build is PENDING."""
    if status in ABORT_MESSAGES:
        return FAILED
    return status.value if status.value in STATUSES else PENDING


_BUILDS: Final = naming.BUILDS
_ENTRIES: Final = f"{_BUILDS}entries/"
INDEX: Final = TimeIndex(f"{_BUILDS}index/", f"{_BUILDS}tenants/", limit=20_000)
"""A list reads up to `limit` keys, which cover ten thousand builds."""
TENANT_KEYS: Final = INDEX.tenant_keys
_STARTED: Final = "started"
_MAX_TIMESTAMP_MS: Final = 10**13
"""Time from which the keys count down, in milliseconds since 1970: the year 2286."""


@dataclass(frozen=True, kw_only=True)
class Entry:
    """Archive entry of one build. Times are RFC 3339 in UTC. None means unknown or not yet set."""

    build_id: str
    job_name: str
    third_party_id: str
    parser_id: str
    status: str
    """One of `STATUSES`."""
    image_uri: str
    """Image name and tag, plus the digest once it is known."""
    content_hash: str
    correlation_id: str
    requested_at: str
    ended_at: str | None = None
    duration: float | None = None
    """Duration in seconds as measured by the monitor, or else from Job start to the recorded end."""
    cache_hits: int | None = None
    """Number of cached Dockerfile commands, or None if it was not reported."""
    reason: str | None = None
    """Failure category such as `oom`, or `cancelled`, `superseded` or `deleted`."""
    message: str | None = None
    exit_code: int | None = None
    logs_preview: str | None = None
    """Last lines of the log."""
    pod_events: list[str] | None = None
    """Kubernetes events of a failed build's pod, oldest first, or None if they were not reported."""
    image_bytes: int | None = None
    """Compressed size of the image in the registry in bytes, or None if it is unknown."""
    scan: ScanJson | None = None
    """The image scan result."""
    reused_image: str | None = None
    """The earlier image whose code layer was replaced instead of building. None after a full build."""

    @property
    def function(self) -> FunctionId:
        """Function that the build belongs to."""
        return FunctionId(self.third_party_id, self.parser_id)

    @property
    def ended(self) -> bool:
        """Whether the build has finished, which makes its entry final."""
        return self.status in ENDED

    @property
    def key(self) -> str:
        """Key of the entry."""
        return entry_key(self.build_id, self.job_name)

    @property
    def log_key(self) -> str:
        """Key of the log."""
        return f"builds/logs/{self.build_id}/{self.job_name}.log"

    @property
    def correlated_key(self) -> str:
        """Key for lookups by the correlation ID of the event that requested the build."""
        return f"{builds_of_correlation(self.correlation_id)}{self.build_id}/{self.job_name}"

    @property
    def index_keys(self) -> tuple[str, ...]:
        """Keys in the index."""
        requested_at = datetime.datetime.fromisoformat(self.requested_at)
        countdown = max(0, _MAX_TIMESTAMP_MS - int(requested_at.timestamp() * 1000))
        names = (self.third_party_id, self.parser_id, self.build_id, self.job_name)
        return INDEX.keys_for(f"{countdown:014d}/{'/'.join(names)}/{self.status if self.ended else _STARTED}")

    def as_summary_json(self) -> BuildSummaryJson:
        """Return the build without its large fields, for lists."""
        return {
            "build_id": self.build_id,
            "job_name": self.job_name,
            "third_party_id": self.third_party_id,
            "parser_id": self.parser_id,
            "status": self.status,
            "image_uri": self.image_uri,
            "content_hash": self.content_hash,
            "correlation_id": self.correlation_id,
            "requested_at": self.requested_at,
            "ended_at": self.ended_at,
            "duration": self.duration,
            "cache_hits": self.cache_hits,
            "reason": self.reason,
            "message": self.message,
            "exit_code": self.exit_code,
            "image_bytes": self.image_bytes,
            "reused_image": self.reused_image,
        }

    def as_json(self) -> BuildJson:
        """Return the build as JSON for the REST API."""
        return {
            **self.as_summary_json(),
            "logs_preview": self.logs_preview,
            "pod_events": self.pod_events,
            "scan": self.scan,
        }


class IndexedBuild(NamedTuple):
    """A build as listed in the index."""

    third_party_id: str
    parser_id: str
    build_id: str
    job_name: str
    status: str | None
    """The final status, or None if the index does not record that the build finished."""


def entry_key(build_id: str, job_name: str) -> str:
    """Return the key of a build's entry."""
    return f"{entries_folder(build_id)}{job_name}.json"


def entries_folder(build_id: str) -> str:
    """Return the folder for entries with this build id."""
    return f"{_ENTRIES}{build_id}/"


def builds_of_correlation(correlation_id: str) -> str:
    """Return the folder for builds with this correlation id."""
    return _BUILDS + model.correlated_folder(correlation_id)


def parse_index(scan: Iterable[str]) -> Iterator[IndexedBuild]:
    """Yield the builds of the names in the index, newest first."""
    for names, group in groupby(scan, lambda key: key.rpartition("/")[0]):
        segments = names.split("/")
        if len(segments) == 5:
            final_statuses = [status for key in group if (status := key.rpartition("/")[2]) in ENDED]
            _, tenant, function_name, build, job = segments
            yield IndexedBuild(
                tenant, function_name, build, job, final_statuses[0] if final_statuses else None
            )


def entry_of(function: FunctionId, build: Build) -> Entry:
    """Return the entry of a build from its function's state."""
    abort_message = ABORT_MESSAGES.get(build.status)
    return Entry(
        build_id=build.build_id,
        job_name=build.job_name,
        third_party_id=function.third_party_id,
        parser_id=function.parser_id,
        status=status_of(build.status),
        image_uri=build.image,
        content_hash=build.content_hash,
        correlation_id=build.correlation_id,
        requested_at=_utc(build.requested_at),
        ended_at=_utc(build.completed_at) if build.completed_at else None,
        duration=_duration_seconds(build),
        reason=build.status.value if abort_message else build.reason or None,
        message=abort_message or build.message or None,
        exit_code=build.exit_code,
        logs_preview=build.log_tail or None,
        pod_events=list(build.pod_events) or None,
        image_bytes=build.image_bytes,
        scan=build.scan.as_json() if build.scan else None,
    )


def latest_entry(state: FunctionState) -> Entry | None:
    """Return the entry of a function's latest build, with its deployed image if it has one."""
    if state.build is None:
        return None
    reused = state.reuse.image if state.reuse else None
    entry, deployment = replace(entry_of(state.function, state.build), reused_image=reused), state.deployment
    is_deployed = deployment is not None and deployment.build_id == entry.build_id
    if deployment is None or not is_deployed or entry.status != SUCCEEDED:
        return entry
    return replace(entry, image_uri=deployment.image)


def _duration_seconds(build: Build) -> float | None:
    """Return the build duration, measured from the Job's start or else from the request."""
    if build.completed_at is None:
        return None
    started_at = build.started_at or build.requested_at
    return round(max(0.0, (build.completed_at - started_at).total_seconds()), 3)


def _utc(timestamp: datetime.datetime) -> str:
    return timestamp.astimezone(datetime.UTC).isoformat()


def dump_entry(entry: Entry) -> bytes:
    """Return the entry as JSON for `load_entry`."""
    return json.dumps(vars(entry), separators=(",", ":")).encode()


def load_entry(body: bytes) -> Entry:
    """Parse the JSON from `dump_entry`, ignoring unknown fields. Raises ValueError."""
    data: dict[str, Any] = json.loads(body)
    field_names = {field.name for field in fields(Entry)}
    try:
        return Entry(**{name: value for name, value in data.items() if name in field_names})
    except TypeError as error:
        raise ValueError(f"invalid build record: {error}") from error


def find_keys(objects: ReadableBucket, tenant: str) -> Iterator[list[str]]:
    """Yield the documents of a tenant's builds, and then their entries. All are named after the Job."""
    jobs = {
        key: job
        for folder in (_BUILDS, naming.RETAINED_BUILDS)
        for key in objects.keys(folder)
        if (job := key.split("/")[-1].partition(".")[0]).startswith(naming.job_prefix(tenant))
    }
    entries = [
        key
        for key in jobs
        if key.startswith((_ENTRIES, naming.retained_build_key(_ENTRIES)))
        and stages.includes(tenant, json.loads(objects.get(key) or "{}").get("third_party_id", ""))
    ]
    own_jobs = {jobs[key] for key in entries}
    yield [key for key in jobs.keys() - entries if jobs[key] in own_jobs]
    yield entries
