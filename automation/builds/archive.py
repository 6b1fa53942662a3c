"""The archive of builds: entries, logs, and the images that builds have pushed or may reuse."""

import datetime
import json
import logging
import re
from collections.abc import Iterable, Iterator, Set
from dataclasses import dataclass, fields, replace
from itertools import groupby, islice
from typing import Any, Final, NamedTuple

from automation.errors import PlatformError
from automation.events import model
from automation.events.model import Event, FunctionId
from automation.functions.state import Build, BuildStatus, BuiltImage, FunctionState
from automation.listings import Scan, TimeIndex
from automation.ports import ByteStream, ObjectStore
from automation.settings import AutomationSettings
from automation.source.image_layers import MAX_REUSE_AGE
from components import naming
from kn_common.state_storage.system import REAL, System

# Build statuses in lists and in the REST API.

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


# The archive entry of a build, and its keys in the bucket.
#
#   builds/entries/{build ID}/{job}.json                               the entry
#   builds/index/{time}/{tenant}/{function}/{build ID}/{job}/{status}  empty; lists builds, newest first
#   builds/tenants/{tenant without stage}/{time}/…                     empty; the same for one tenant
#   builds/correlated/{correlation ID hash}/{build ID}/{job}           empty; lookup by correlation ID
#   builds/logs/{build ID}/{job}.log                                   the log
#
# Build IDs may repeat, but Job names are unique. The time counts down, because buckets list keys in ascending
# order. The index gets a key with the status `started` when the build is recorded, and a second key when it
# finishes.

_BUILDS: Final = "builds/"
INDEX: Final = TimeIndex(f"{_BUILDS}index/", f"{_BUILDS}tenants/", limit=20_000)
"""A list reads up to `limit` keys, which cover ten thousand builds."""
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
    scan: dict[str, Any] | None = None
    """The image scan result. See `scans.Scan.as_json`."""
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
    return f"builds/entries/{build_id}/"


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


# Stores build entries and logs in a bucket. The bucket's lifecycle policy deletes them.

_MAX_ENTRIES_PER_ID: Final = 20
"""Number of a tenant's entries after which the search for a build ID stops."""
_THREADS: Final = 8


class Archive:
    """Archive of builds. Every method except `close` raises DependencyUnavailable."""

    def __init__(self, objects: ObjectStore, system: System = REAL) -> None:
        self.objects = objects
        self._threads = system.executor(_THREADS, "entries")

    def put(self, *entries: Entry) -> None:
        """Store entries and their index keys."""
        keys = (key for entry in entries for key in (*entry.index_keys, entry.correlated_key))
        objects = [(key, b"", "application/octet-stream") for key in keys]
        self.put_objects(*objects, *((entry.key, dump_entry(entry), "application/json") for entry in entries))

    def put_objects(self, *objects: tuple[str, bytes, str]) -> None:
        """Store (key, body, content type) objects in parallel, because an event is waiting."""
        for _ in self._threads.map(lambda item: self.objects.put(*item), objects):
            pass  # raises the first error, after all writes were submitted

    def find(self, build_id: str, tenant: str = "") -> Entry | None:
        """Return the latest build with this ID, or None. Senders choose IDs, so tenants may share one."""
        keys, entries = self.objects.keys(entries_folder(build_id)), list[Entry]()
        while len(entries) < _MAX_ENTRIES_PER_ID and (batch := list(islice(keys, _MAX_ENTRIES_PER_ID))):
            entries += (entry for entry in self._load(batch) if entry.function.matches(tenant))
        return max(entries, key=lambda entry: entry.requested_at, default=None)

    def correlated(self, correlation_id: str) -> list[Entry]:
        """Return the builds with a correlation id, newest first."""
        folder = builds_of_correlation(correlation_id)
        names = (key.split("/")[-2:] for key in islice(self.objects.keys(folder), INDEX.limit))
        entries = self._load(entry_key(*name) for name in names)
        return sorted(entries, key=lambda entry: entry.requested_at, reverse=True)

    def reload(self, entry: Entry) -> Entry | None:
        """Return the current entry of a build, or None if it does not exist."""
        return next(iter(self._load([entry.key])), None)

    def load(self, builds: Iterable[IndexedBuild]) -> list[Entry]:
        """Return the entries of indexed builds, skipping deleted entries."""
        return self._load(entry_key(build.build_id, build.job_name) for build in builds)

    def scan(self, scope: str = "") -> Scan:
        """Return the newest names in the index of all tenants, or of a scope's tenant. See `parse_index`."""
        return Scan(INDEX.read(self.objects, scope), INDEX.limit)

    def put_log(self, entry: Entry, body: bytes) -> None:
        """Store a build's log, replacing any earlier log."""
        self.objects.put(entry.log_key, body, "text/plain; charset=utf-8")

    def open_log(self, entry: Entry) -> ByteStream | None:
        """Return a build's stored log, or None if there is none."""
        return self.objects.stream(entry.log_key)

    def close(self) -> None:
        """Release threads and connections."""
        self._threads.shutdown(wait=False, cancel_futures=True)
        self.objects.close()

    def _load(self, keys: Iterable[str]) -> list[Entry]:
        """Return the entries with these keys, skipping deleted entries."""
        return [load_entry(body) for body in self._threads.map(self.objects.get, keys) if body]


# Records the images that a tenant has built, so that its other functions can reuse them.
#
# Two functions with the same dependencies differ only in their code. An image is reused only within the
# tenant that built it, because install scripts may have changed more than the Dockerfile shows.

_IMAGES_FOLDER: Final = "builds/images"
_LOG: Final = logging.getLogger(__name__)


class BuiltImages:
    """A thread-safe UpdateObserver. If the bucket is unavailable, no image is found."""

    def __init__(self, objects: ObjectStore) -> None:
        self._objects = objects

    def find(self, third_party_id: str, base_layers_hash: str) -> BuiltImage | None:
        """Return a tenant's latest image whose base layers have this hash."""
        try:
            body = self._objects.get(_key(third_party_id, base_layers_hash))
            return _parse_built_image(body, base_layers_hash) if body else None
        except (PlatformError, ValueError, KeyError) as error:
            _LOG.warning("failed to look up earlier images", extra={"kl_error": str(error)})
            return None

    def list_reusable(self, now: datetime.datetime) -> list[str]:
        """Return the images of all tenants that builds may still reuse. Raises DependencyUnavailable."""
        bodies = filter(None, map(self._objects.get, self._objects.keys(f"{_IMAGES_FOLDER}/")))
        images = (_parse_built_image(body, "") for body in bodies)
        return [built.image for built in images if now - built.began_at < MAX_REUSE_AGE]

    def forget(self, third_party_id: str) -> None:
        """Stop offering a tenant's images for reuse. Raises DependencyUnavailable."""
        for key in list(self._objects.keys(f"{_IMAGES_FOLDER}/{third_party_id}/")):
            self._objects.put(key, b"", "application/json")  # The role may not delete it. It expires.

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver."""
        built = new.built
        if built is None or not built.image or built == old.built or new.reuse:
            return
        body = json.dumps({"image": built.image, "began_at": built.began_at.isoformat()}).encode()
        try:
            self._objects.put(
                _key(new.function.third_party_id, built.base_layers_hash), body, "application/json"
            )
        except PlatformError as error:
            _LOG.warning("failed to record an image for reuse", extra={"kl_error": str(error)})


def _parse_built_image(body: bytes, base_layers_hash: str) -> BuiltImage:
    record = json.loads(body)
    began_at = datetime.datetime.fromisoformat(record["began_at"])
    return BuiltImage(base_layers_hash=base_layers_hash, began_at=began_at, image=record["image"])


def _key(third_party_id: str, base_layers_hash: str) -> str:
    return f"{_IMAGES_FOLDER}/{third_party_id}/{base_layers_hash}.json"


_OWN_FOLDER: Final = "builds/own-images/"
"""Has an empty object for each tag and digest that a build has pushed."""
TAG_OR_DIGEST: Final = re.compile(r"sha256:[0-9a-f]{64}|[\w.-]+")
"""Matches every word that could be a digest or a tag."""


class OwnImages:
    """Records the tags and digests of the platform's builds. A thread-safe UpdateObserver."""

    def __init__(self, objects: ObjectStore, settings: AutomationSettings) -> None:
        self._objects = objects
        self._settings = settings

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """See UpdateObserver."""

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """See UpdateObserver. The next pass of the cleanup adds what this fails to record."""
        if not self._settings.registry_options.unused_image_minutes:
            return
        try:
            self.add(self.find_in(new) - self.find_in(old))
        except PlatformError as error:
            _LOG.warning("failed to record an image for cleanup", extra={"kl_error": error.message})

    def find_in(self, state: FunctionState) -> set[str]:
        """Return the tags and digests of the images that the platform has built for a function."""
        settings, build, function = self._settings, state.build, state.function
        images = [build.image, f"{settings.image_repository}@{build.digest}"] if build else []
        for deployment in state.deployments:
            if deployment.content_hash:  # a deployment has only the digest
                parts = function.third_party_id, function.name, deployment.content_hash
                tagged = naming.image_uri(
                    settings.registry, settings.repository, *parts, isolated=settings.tenants.isolation
                )
                images += [deployment.image, tagged]
        own = re.compile(rf"{re.escape(settings.image_repository)}[:@]({TAG_OR_DIGEST.pattern})")
        return {match[1] for image in images if (match := own.fullmatch(image))}

    def list_all(self) -> set[str]:
        """Return the recorded tags and digests. Raises DependencyUnavailable."""
        return {key.removeprefix(_OWN_FOLDER) for key in self._objects.keys(_OWN_FOLDER)}

    def add(self, references: Set[str]) -> None:
        """Record tags and digests. Raises DependencyUnavailable."""
        for reference in sorted(references):
            self._objects.put(_OWN_FOLDER + reference, b"", "text/plain")

    def forget(self, reference: str) -> None:
        """Remove the record of a tag or a digest. Raises DependencyUnavailable."""
        self._objects.delete(_OWN_FOLDER + reference)
