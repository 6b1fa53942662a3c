"""Interfaces to external systems. Adapters are in `automation.adapters`.

All methods are synchronous and are called concurrently from several threads. A failure is raised as a
PlatformError that identifies the party at fault. Any other exception is a bug.
"""

import contextlib
import datetime
from collections.abc import Callable, Iterator, Mapping, Sequence, Set
from contextlib import AbstractContextManager
from dataclasses import dataclass, field
from typing import IO, Any, Final, NamedTuple, Protocol

from automation.errors import DependencyUnavailable, StackBusy
from automation.events.model import EventMeta
from automation.functions import serialization
from automation.functions.plan_model import Step
from automation.functions.state import FunctionState
from automation.source.code import Code
from automation.source.image_layers import ImageConfig, NotReplaceable, PushedImage
from components import naming
from components.resources.declarations import Program
from monitor.events import Message
from monitor.pod_status import Pod


class StackMoved(StackBusy):
    """The stack has changed since the caller read it. The caller must reread it and retry."""


class ResourceGone(StackMoved):
    """A resource that the program requires is missing. The caller must record that and retry."""


@dataclass(frozen=True, kw_only=True)
class Snapshot:
    """A stack's outputs and the version token of its checkpoint. A missing stack has neither."""

    outputs: Mapping[str, Any] = field(default_factory=dict)
    version: str = ""
    is_unfinished: bool = field(default=False, compare=False)
    """Whether an update is in progress, or has left work for the next `up`."""
    is_ahead: bool = field(default=False, compare=False)
    """Whether such an update may have created or changed resources that the outputs do not describe."""
    resources: Mapping[str, str] = field(default_factory=dict, compare=False)
    """Type of each resource that the stack has or may have created, by name. Only `outputs` sets it."""
    services: Sequence[Mapping[str, Any]] = field(default=(), compare=False)
    """The Knative Service as it was last applied, and as a pending request may have changed it."""
    objects: Sequence[dict[str, Any]] = field(default=(), compare=False, repr=False)
    """The engine's record of each object. Only `outputs` sets it."""

    def state(self) -> FunctionState | None:
        """Return the function's recorded state, or None if there is none. Raises UnreadableRecord."""
        return (
            serialization.loads(self.outputs[serialization.RECORD])
            if serialization.RECORD in self.outputs
            else None
        )


class StackEntry(NamedTuple):
    """A stack in a listing."""

    name: str
    mark: str
    """Changes whenever the stack's contents change. Empty if unknown."""


class DeploymentEngine(Protocol):
    """Updates the stacks in the functions' project.

    Operations on one stack are mutually exclusive across processes. Operations on different stacks run in
    parallel.
    """

    def outputs(self, stack: str) -> Snapshot:
        """Return the outputs of the last operation, without locking. Raises DependencyUnavailable."""

    def up(
        self, stack: str, program: Program, *, expect: str, message: str, restore: bool = False
    ) -> Snapshot:
        """Update the stack to the resources that the program declares, creating the stack if needed.

        Applying the same program again changes nothing. `expect` is the version that the decision was based
        on. A failed update keeps its finished steps in the state, and the next update resumes from there.
        `restore` reverts external changes to all resources except build Jobs.

        Raises StackMoved (nothing was changed), StackBusy (another process holds the lock), ResourceGone,
        DeployFailed and DependencyUnavailable.
        """

    def record(self, stack: str, outputs: Mapping[str, str], *, expect: str, message: str) -> Snapshot:
        """Replace the stack's outputs without changing its resources. Raises the errors of `up`.

        `program.APPLIED_OUTPUTS` keep their values, because they describe the resources.
        """

    def withdraw(
        self, stack: str, resource_type: str, outputs: Mapping[str, str], *, expect: str, message: str
    ) -> Snapshot:
        """Delete the resources of one type, and replace the outputs like `record`. Raises the same errors.

        `up` deletes resources last. Use this for those that must be gone before anything else changes.
        """

    def preview(self, stack: str, program: Program) -> tuple[Step, ...]:
        """Return the changes that `up` would make, without making them. Raises the errors of `up`."""

    def drift(self, stack: str, snapshot: Snapshot | None = None) -> tuple[Step, ...]:
        """Return the resources that differ from their records. Changes nothing and takes no lock.

        Build Jobs are not checked, because they expire automatically. In a difference, `before` is the
        recorded value and `after` is the live value. A `snapshot` from `outputs` saves reading the stack.
        Raises the errors of `up`.
        """

    def remove(self, stack: str, *, expect: str) -> None:
        """Delete the stack and its resources, if it exists. Raises the errors of `up`."""

    def list_stacks(self, prefix: str = "", after: str = "", *, eager: bool = False) -> Iterator[StackEntry]:
        """Yield the stacks whose names begin with `prefix` and come after `after`, sorted.

        They are read lazily, unless `eager`, which needs fewer requests for all. Raises
        DependencyUnavailable.
        """

    def check(self) -> None:
        """Check that the state backend is reachable. Raises DependencyUnavailable."""

    def remove_abandoned_locks(self) -> None:
        """Remove the locks of holders that no longer run. Raises DependencyUnavailable."""

    def remove_leftovers(self, should_stop: Callable[[], bool]) -> None:
        """Delete the backups that earlier releases and interrupted removals left of deleted functions."""

    def close(self, grace_seconds: float) -> None:
        """Stop running operations within the grace period. The engine cannot be used afterwards."""


@dataclass(frozen=True, kw_only=True)
class ObjectLocation:
    """A location in a bucket.

    It is a folder if the key ends in `/` or has several objects under it. Otherwise it is a single object.
    """

    bucket: str
    key: str


class SourceStore(Protocol):
    """Reads function code and stores build contexts.

    A call takes a few seconds at most, including retries, plus the time to transfer the data.
    """

    def read(self, source: ObjectLocation) -> Code:
        """Return the files in a folder by path. A single object is one file, named after its key.

        Ignored files (see `ignored_files`) are omitted. Files are listed but not read yet. Reading a file
        that has since changed raises DependencyUnavailable.

        Raises SourceNotFound if nothing is there, SourceDenied if the platform may not read the sender's own
        bucket, InvalidEvent if the files exceed the count or size limits, and DependencyUnavailable. Reading
        a file raises the same errors.
        """

    def copy(self, source: ObjectLocation, target: ObjectLocation) -> bool:
        """Copy an object. Return False if it does not exist. Raises DependencyUnavailable."""

    def keys(self, folder: ObjectLocation) -> list[str]:
        """Return the keys in a folder, whose key ends in `/`. Raises DependencyUnavailable."""

    def sizes(self, prefix: ObjectLocation) -> dict[str, int]:
        """Return the size in bytes of each object with a prefix, by key. Raises DependencyUnavailable."""

    def context_sizes(self, tenant: str) -> dict[str, int]:
        """Like `sizes`, for what `put_context` has stored for a tenant and its stages, or for all tenants."""

    def remove(self, place: ObjectLocation) -> None:
        """Remove an object. A missing object is not an error. Raises DependencyUnavailable."""

    def put_context(self, key: str, archive: IO[bytes]) -> None:
        """Store a build context atomically. The archive is read from its start.

        Storing the same archive again changes nothing. Raises DependencyUnavailable.
        """

    def remove_context(self, key: str) -> None:
        """Remove one context. A missing context is not an error. Raises DependencyUnavailable."""

    def check(self) -> None:
        """Check whether the store responds. Raises DependencyUnavailable."""

    def close(self) -> None:
        """Release connections. The store cannot be used afterwards."""


Json = Mapping[str, Any]


class ByteStream(Protocol):
    """A stream of bytes."""

    def read(self) -> bytes:
        """Wait for the next chunk and return it, or b"" at the end. Raises DependencyUnavailable."""

    def close(self) -> None:
        """Close the stream, from any thread. A blocked `read` then returns or raises."""


class ObjectStore(Protocol):
    """Client of one bucket. Every method except `close` raises DependencyUnavailable."""

    def create(self, key: str, body: bytes) -> bool:
        """Store a new object. Return False if an object with this key already exists."""

    def delete(self, key: str) -> None:
        """Delete an object. A missing object is not an error."""

    def put(self, key: str, body: bytes, content_type: str) -> None:
        """Store an object, replacing any existing one."""

    def update(self, key: str, change: Callable[[bytes | None], bytes | None]) -> bool:
        """Replace an object with the result of `change`, unless that is None. Return whether it was replaced.

        `change` gets the current content, or None. It is called again if another writer was faster.
        """

    def get(self, key: str) -> bytes | None:
        """Return an object, or None if it does not exist."""

    def stream(self, key: str) -> ByteStream | None:
        """Return an object as a stream, or None if it does not exist."""

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        """Yield the keys with a prefix that come after the key `after`, in ascending order.

        Keys are requested in pages, as the caller needs them.
        """

    def close(self) -> None:
        """Release connections."""


@dataclass(frozen=True)
class LiveLog:
    """Log of a build's container."""

    stream: ByteStream
    ended: bool
    """Whether the container had exited before the log was opened, so that the log is complete."""


class LiveLogs(Protocol):
    """Logs of builds whose pods exist. Every method except `close` raises DependencyUnavailable."""

    def open(self, job_name: str, *, follow: bool) -> LiveLog | None:
        """Return a build Job's log from the start, or None if no container has started.

        With `follow`, the stream ends when the container exits. Otherwise it ends at the current end of the
        log.
        """

    def pending_reason(self, job_name: str) -> str:
        """Return why a Job's pod is not scheduled. Empty if it is, or is about to be."""

    def open_scanner_log(self, job_name: str) -> ByteStream | None:
        """Return the log of a Job's scanner from the start, or None if no scanner has run."""

    def close(self) -> None:
        """Release connections."""


@dataclass(frozen=True)
class Reservation:
    """Capacity for a build whose Job is being created."""

    job_name: str
    third_party_id: str
    at: datetime.datetime


@dataclass(frozen=True)
class Admissions:
    """Admitted builds whose Jobs may not be running yet, and the version of their record."""

    jobs: frozenset[str] = frozenset()
    """Names of the most recently admitted queued Jobs."""
    version: str = ""
    reserved: tuple[Reservation, ...] = ()


@dataclass(frozen=True)
class BuildObjects:
    """Manifest of a build's Job, and the Job's pods."""

    job: Json
    pods: tuple[Pod, ...]


class BuildObserver(Protocol):
    """Reads the Jobs and pods of builds, and reports results that a monitor did not send.

    A call takes a few seconds at most. Every method except `close` raises DependencyUnavailable.
    """

    def builds(self) -> Sequence[BuildObjects]:
        """Return the Jobs of all builds with their pods."""

    def find_pod(self, name: str) -> Mapping[str, Any] | None:
        """Return a build's pod, or None if no build has a pod of this name."""

    def log(self, pod: str) -> str:
        """Return the last lines of the executor's log in a pod."""

    def pod_events(self, pod: str) -> tuple[str, ...]:
        """Return a pod's Kubernetes events, oldest first, even if the pod was deleted.

        See `pod_events.event_lines`.
        """

    def report(self, event: Message) -> None:
        """Send the Broker the event that the monitor should have sent."""

    def jobs(self) -> Sequence[Mapping[str, Any]]:
        """Return the Jobs of builds that have not succeeded, without their pods."""

    def job_names(self) -> frozenset[str]:
        """Return the names of all build Jobs."""

    def has_unschedulable_build(self) -> bool:
        """Return whether a started build does not fit on any node."""

    def admissions(self) -> Admissions:
        """Return the builds that were most recently admitted by any replica."""

    def record_admissions(self, turns: Admissions) -> str:
        """Record admissions, and return their new version.

        If another replica has changed them, write nothing and return an empty string.
        """

    def close(self) -> None:
        """Release connections. The observer cannot be used afterwards."""


class Topology(Protocol):
    """RabbitMQ's exchanges, queues, bindings, policies, users and permissions, as objects of the cluster.

    Methods take seconds at most, and raise DependencyUnavailable.
    """

    def undeclared(self, *, ours: bool) -> Sequence[str]:
        """Return the objects that are missing in RabbitMQ, optionally without those of Triggers."""

    def list_trigger_queues(self, trigger: str) -> Sequence[str]:
        """Return the names of a Trigger's queues in RabbitMQ."""

    def retry_declaration(self, undeclared: str) -> None:
        """Make the operator retry an object now."""

    def close(self) -> None:
        """Close all connections."""


class TaggedImage(NamedTuple):
    """The image that a tag names."""

    digest: str
    children: tuple[str, ...] = ()
    """Digests of the images in an index."""


class ImageRegistry:
    """The registry that images are pushed to. Methods take seconds and raise DependencyUnavailable.

    This base class assumes that a push creates the repository and that tags are mutable. It knows nothing
    about its images.
    """

    needs_digests = False
    """Whether Knative cannot resolve this registry's tags, so that the control plane must."""

    def is_tag_taken(self, image: str) -> bool:
        """Return whether this tag is immutable and in use. False if tags are mutable or that is unknown."""
        return False

    def check(self) -> None:
        """Raise DependencyUnavailable if the registry is known to be down."""

    def ensure_repositories(self) -> None:
        """Make sure that functions' images and cached layers can be pushed."""

    def find(self, image: str) -> PushedImage | None:
        """Resolve an image name. The digest is empty if the image is missing. None means unknown."""
        return None

    def has_image(self, image: str) -> bool | None:
        """Return whether an image can be pulled, or None if that is unknown."""
        pushed = self.find(image)
        return None if pushed is None else bool(pushed.digest)

    def read_config(self, image: str) -> ImageConfig | None:
        """Return an image's command and architecture. None means unknown, as for `find`."""
        return None

    def push_code(self, image: str, reused: str, context: IO[bytes]) -> PushedImage:
        """Push an earlier image, named by digest, with its code replaced by a build context's code.

        Raises NotReplaceable if a full build is needed.
        """
        raise NotReplaceable("no registry is configured")

    def list_tags(self) -> Mapping[str, TaggedImage]:
        """Return all tags in the repository of functions' images."""
        raise DependencyUnavailable("this registry cannot list images")

    def list_tag_names(self) -> Set[str]:
        """Return the keys of `list_tags`, which most registries list with far fewer requests."""
        return self.list_tags().keys()

    def count_images(self) -> int:
        """Return the number of functions' images that count against the registry's quota, if it has one."""
        return 0

    def delete_images(self, digests: Sequence[str]) -> Iterator[str]:
        """Delete images of functions with their tags, and yield the digests that no longer exist.

        Raises RegistryAccessDenied if the registry refuses.
        """
        raise DependencyUnavailable("this registry cannot delete images")

    def close(self) -> None:
        """Release connections. The registry cannot be used afterwards."""


NULL_REGISTRY: Final = ImageRegistry()


def free_tag(image: str, registry: ImageRegistry, meta: EventMeta) -> str:
    """Return the image's tag, or an event-specific tag if that one is taken.

    The same content can then be rebuilt, by force or after other content, although its first tag is
    immutable. A build is never skipped because its tag exists, since anyone with push access could have put
    another image there.
    """
    return f"{image}-{tag_suffix(meta)}" if registry.is_tag_taken(image) else image


def tag_suffix(meta: EventMeta) -> str:
    """Return eight hex digits that distinguish this event's image from others with equal content."""
    return naming.digest(meta.source, meta.id)


Attributes = Mapping[str, str | int]
"""Span attributes, named by OpenTelemetry's semantic conventions where possible."""


class Span:
    """A span in progress. This base class records nothing."""

    @property
    def traceparent(self) -> str | None:
        """The parent for child spans, or None if nothing is traced."""
        return None

    def set_attributes(self, attributes: Attributes) -> None:
        """Add attributes that were unknown at the start."""


NULL_SPAN: Final = contextlib.nullcontext(Span())


class Tracer:
    """Traces an event through its queue, decisions and commands. This base class records nothing.

    A W3C `traceparent` (https://www.w3.org/TR/trace-context/) in events and builds connects the spans of a
    trace. A span that starts inside another span on the same thread is its child. Subclasses must be
    thread-safe, never raise, and never wait for a collector.
    """

    def span(
        self,
        name: str,
        *,
        parent: str | None = None,
        attributes: Attributes | None = None,
        began_ns: int | None = None,
        serves: bool = False,
        minor: bool = False,
    ) -> AbstractContextManager[Span]:
        """Record a span for the duration of the context, with any error that ends it.

        `parent` is a traceparent, and defaults to the thread's current span. The start time is in nanoseconds
        since 1970, and defaults to now. Without a parent, only a server span is recorded, and it starts a new
        trace. Low-priority spans are dropped if there are too many.
        """
        return NULL_SPAN

    def record_span(
        self,
        name: str,
        *,
        parent: str | None,
        began: datetime.datetime,
        ended: datetime.datetime,
        attributes: Attributes | None = None,
        failure: str = "",
    ) -> str | None:
        """Record a finished span. Return the parent for its child spans, or None if it is not traced.

        `failure` is an error message, or empty on success.
        """
        return None

    def close(self, seconds: float) -> None:
        """Flush the recorded spans for at most this many seconds. Spans not sent by then are lost."""


NULL_TRACER: Final = Tracer()
"""The tracer that is used when no endpoint is configured."""
