"""Typed events, from which the decision core derives its decisions.

`automation.events.parser.parse` turns a CloudEvent's attributes and data into one of the classes below, or
raises InvalidEvent with every problem. It accepts Notifi and newer type names, and fields in snake_case or
camelCase.
"""

import datetime
import enum
import functools
import hashlib
from collections.abc import Mapping, Sequence
from dataclasses import dataclass, field, replace
from typing import Any, Final, Self

from automation.api_types.functions import FunctionIdJson
from automation.events.configuration import ALL_FIELDS, EMPTY_CONFIGURATION, Configuration, Layers
from automation.events.event_content import Content
from automation.events.job_limits import JobChanges, JobLimits
from automation.events.json_text import JsonText
from automation.events.scan_policy import Scan
from components import naming
from components.manifests.metadata import TENANT_LABEL
from components.naming import stages

_ID_LABELS: Final = (TENANT_LABEL, "build.notifi.network/parser-id")
HAS_FUNCTION_LABELS: Final = ",".join(_ID_LABELS)
"""Selects the Kubernetes objects that have both function ID labels.

Unrelated objects may have a function's other labels.
"""


class Priority(enum.StrEnum):
    """The priority of a build, which its sender sets."""

    LOW = "low"
    NORMAL = "normal"
    HIGH = "high"
    URGENT = "urgent"


@functools.total_ordering
@dataclass(frozen=True, eq=False)
class FunctionId:
    """Identifies a function by its tenant (`third_party_id`) and its name (`parser_id`).

    Both IDs are valid Kubernetes label values: 1 to 63 letters, digits, `.`, `-` and `_`, with a letter or
    digit at both ends. They may not contain `..`, except that it separates a tenant from its stage. See
    `components.naming.stages`.

    The IDs alone do not tell whether a function has its default name or its fallback name. Take `name` and
    `stack` from an ID that comes from a record, from an object, or from `FunctionNames.resolve`. It is equal
    to any other with the same IDs.
    """

    third_party_id: str
    parser_id: str

    def __eq__(self, other: object) -> bool:
        return isinstance(other, FunctionId) and vars(self) == vars(other)

    def __lt__(self, other: "FunctionId") -> bool:
        return (self.third_party_id, self.parser_id) < (other.third_party_id, other.parser_id)

    def __hash__(self) -> int:
        return hash((self.third_party_id, self.parser_id))

    def __str__(self) -> str:
        return f"{self.third_party_id}/{self.parser_id}"

    @property
    def label(self) -> str:
        """The name for messages, such as `acme/api (stage pr-7)`."""
        return stages.format_name(str(self))

    @staticmethod
    def from_labels(manifest: Mapping[str, Any]) -> "FunctionId":
        """Return the function of a Kubernetes object. A Knative Service and its pods also tell its name."""
        labels = manifest["metadata"]["labels"]
        name = labels.get("serving.knative.dev/service") or manifest["metadata"].get("name", "")
        return FunctionId(*(labels[label] for label in _ID_LABELS)).with_name(name)

    @staticmethod
    def from_json(entry: FunctionIdJson) -> "FunctionId":
        """Return the function of a description or of a list entry."""
        return FunctionId(entry["third_party_id"], entry["parser_id"]).with_name(entry.get("renamed_to", ""))

    def as_json(self) -> FunctionIdJson:
        """Return the fields that `from_json` reads."""
        document: FunctionIdJson = {"third_party_id": self.third_party_id, "parser_id": self.parser_id}
        if self.is_renamed:
            document["renamed_to"] = self.name
        return document

    def with_name(self, name: str) -> "FunctionId":
        """Return the ID with the fallback name if `name` is that, and otherwise this ID."""
        return renamed if naming.is_fallback_name(name) and (renamed := self.renamed()).name == name else self

    def renamed(self) -> "FunctionId":
        """Return the ID with the fallback name."""
        return _RenamedFunctionId(self.third_party_id, self.parser_id)

    @property
    def is_renamed(self) -> bool:
        """Whether the function is known to have its fallback name."""
        return isinstance(self, _RenamedFunctionId)

    @property
    def may_be_renamed(self) -> bool:
        """Whether only a lookup tells the function's name."""
        name = self.name
        return naming.has_short_hash(name) or bool(naming.reserved_for(name))

    @property
    def possible_names(self) -> tuple[str, ...]:
        """The names of which the function has one. The first may be another function's."""
        return (self.name, self.renamed().name) if self.may_be_renamed else (self.name,)

    @property
    def owner(self) -> str:
        """The tenant without its stage. Limits and fair shares are counted by it."""
        return stages.owner_of(self.third_party_id)

    @property
    def stage(self) -> str:
        """The stage, or an empty string for production."""
        return stages.stage_of(self.third_party_id)

    def in_stage(self, stage: str) -> "FunctionId":
        """Return the ID of the same function in another stage of its tenant."""
        return FunctionId(stages.join_tenant(self.owner, stage), self.parser_id)

    def matches(self, scope: str, parser_id: str = "") -> bool:
        """Return whether a list with these filters includes it. Both together name exactly one function."""
        if scope and parser_id and not scope.endswith(stages.WILDCARD):
            return self == FunctionId(scope, parser_id)
        return stages.includes(scope, self.third_party_id) and parser_id in ("", self.parser_id)

    @property
    def name(self) -> str:
        """Name of the function's Kubernetes objects."""
        derive = naming.fallback_name if self.is_renamed else naming.function_name
        return derive(self.third_party_id, self.parser_id)

    @property
    def stack(self) -> str:
        """Name of the function's stack."""
        return naming.stack_of(self.name)

    @property
    def selector(self) -> str:
        """The label selector for the function's Kubernetes objects."""
        return ",".join(map("{}={}".format, _ID_LABELS, (self.third_party_id, self.parser_id)))


class _RenamedFunctionId(FunctionId):
    """A class instead of a field, because `vars` of an ID is used in responses and queries."""


class Batch:
    """Events that were sent in one request.

    If an event of a function must be resent, so must its later events. This preserves their order.
    """

    def __init__(self) -> None:
        self._blocked_from: dict[FunctionId, int] = {}

    def block(self, function: FunctionId, position: int = 0) -> None:
        """Reject the function's events from this position on, unless they have started."""
        self._blocked_from[function] = min(position, self._blocked_from.get(function, position))

    def is_blocked(self, function: FunctionId, position: int = 0) -> bool:
        """Return whether the function's event at this position must be sent again."""
        return function in self._blocked_from and position >= self._blocked_from[function]


@dataclass(frozen=True, kw_only=True)
class Sender:
    """Access token that an event was sent with."""

    name: str = ""
    """Name of the token. Empty if there is none."""
    also: tuple[str, ...] = ()
    """Other names of the same user, such as an email address from the identity provider."""
    deploys: bool = True
    """Whether the token may change functions. For an event's sender, whether it may send the event."""
    operates: bool = True
    """Whether the token may retry and cancel what others have requested."""
    approves: bool = False
    """Whether the token may approve plans that wait for approval."""
    temporary_only: bool = False
    """Whether the token may change only temporary stages."""


@dataclass(frozen=True, kw_only=True)
class Commit:
    """The Git commit of a function's code, as reported by the sender."""

    id: str
    author: str = ""
    subject: str = ""
    """First line of the message."""
    files: int = 0
    """Number of the function's files that the commit changed, or 0 if not provided."""
    edited: bool = False
    """Whether the code has changes that were not committed."""


@dataclass(frozen=True, kw_only=True)
class Release:
    """The deployments of several functions that one command has requested. The sender chooses the ID."""

    id: str
    commit: Commit | None = None
    """The last commit that changed any of the functions."""


@dataclass(frozen=True, kw_only=True)
class Application:
    """The group of functions that a deployment's function belongs to. The sender chooses the ID."""

    id: str
    replaces: str = ""
    """The application that the sender knowingly takes the function from."""


@dataclass(frozen=True, kw_only=True)
class StageRevision:
    """A revision of the same function in another stage of its tenant."""

    stage: str
    """The name of the stage, also for production."""
    revision: int
    """In an event, 0 selects the newest revision that has worked."""

    def __str__(self) -> str:
        return f"revision {self.revision} of stage {self.stage}" if self.revision else f"stage {self.stage}"


@dataclass(frozen=True, kw_only=True)
class Upgrade:
    """A build of a revision's stored code, with that revision's settings."""

    revision: int
    runtime: str = ""
    """The runtime to move to. Empty if the function keeps its own, and gets only a new base image."""


@dataclass(frozen=True, kw_only=True)
class EventMeta:
    """Attributes that every event has, whatever its type."""

    id: str
    source: str
    type: str
    """The type as the sender wrote it."""
    subject: str | None = None
    time: datetime.datetime | None = None
    """Timezone-aware time of the event by the sender's clock, or None if not provided."""
    correlation_id: str
    traceparent: str | None = None
    tracestate: str = ""
    """W3C `tracestate`, passed on unchanged."""
    dry_run: bool = False
    """Return the plan of the changes without making them."""
    plan_id: str | None = None
    """Process the event only if its changes match this plan. None means always."""
    batch: Batch | None = field(default=None, compare=False, repr=False)
    """The batch that the event was sent in, or None if it was sent alone."""
    position: int = field(default=0, compare=False, repr=False)
    """Index of the event in its batch."""
    is_nested: bool = field(default=False, compare=False, repr=False)
    """Whether a function sent it to invoke another function."""
    is_from_broker: bool = field(default=False, compare=False, repr=False)
    """Whether the Broker delivered it. Its sender has then been told that it was accepted."""
    callback_receiver: str = field(default="", compare=False, repr=False)
    """The only receiver that has not accepted this outcome yet. Empty means all."""
    is_verified_result: bool = field(default=False, compare=False, repr=False)
    """Whether it is a build result with its build's credential, or one that the control plane vouches for."""
    sender: Sender | None = None
    """The event's token.

    None if the event came through the Broker, was signed, or needed no authentication.
    """
    message_id: str = ""
    """`webhook-id` of the signed message that carried the event. Empty if it was not signed."""

    @property
    def user(self) -> str:
        """The name of the sender's token, or else the event's source marked as unverified.

        Token names contain no space or colon, so the two cannot collide.
        """
        return (self.sender and self.sender.name) or f"unverified source: {self.source}"


@dataclass(frozen=True, kw_only=True)
class BuildStart:
    """Build the code of a function and roll it out."""

    meta: EventMeta
    function: FunctionId
    source_bucket: str | None = None
    source_prefix: str | None = None
    """Key prefix of a folder, or the key of one object. None means the function's default location."""
    language: str | None = None
    runtime: str | None = None
    build_id: str | None = None
    context_id: str | None = None
    other_contexts: tuple[str, ...] = ()
    """Scheduler contexts of older requests that this one supersedes."""
    sequence: int | None = None
    force: bool = False
    """Build even if an image of equal content exists."""
    priority: str = Priority.NORMAL
    """One of Priority. It determines the position in the build queue."""
    retry: bool = False
    """Repeat the last build, with its code location, language and runtime."""
    serving: bool = False
    """Make that retry build the code that serves instead, if any has ever served."""
    revision: int = 0
    """The revision to rebuild because its image is missing, or 0. Senders cannot set it."""
    reason: str = ""
    may_read_shared: bool = field(default=False, compare=False)
    """Whether an operator sent it, so that an isolated tenant may get shared code. Senders cannot set it."""

    @classmethod
    def rebuild(cls, meta: EventMeta, function: FunctionId, revision: int, reason: str) -> Self:
        """Return the event that rebuilds a revision. Revision 0 means the latest build."""
        return cls(meta=meta, function=function, retry=True, force=True, revision=revision, reason=reason)

    @property
    def contexts(self) -> tuple[str, ...]:
        """All scheduler contexts to notify when the build ends."""
        return (*filter(None, [self.context_id]), *self.other_contexts)


@dataclass(frozen=True, kw_only=True)
class BuildComplete:
    """A build succeeded. The optional fields come from the platform's build monitor."""

    meta: EventMeta
    function: FunctionId
    image_uri: str
    image_digest: str | None = None
    content_hash: str | None = None
    job_name: str | None = None
    build_id: str | None = None
    duration_seconds: float | None = None
    """Duration of the build by the sender's clock, or None if not provided."""
    cache_hits: int | None = None
    """Number of cached Dockerfile commands, or None if not provided."""
    image_bytes: int | None = None
    """Compressed size of the image in the registry in bytes, or None if unknown."""
    scan: Scan | None = None
    """The image scan result, or None if not provided."""
    image_command: tuple[str, ...] = ()
    """The image's ENTRYPOINT and CMD, if a proxy must start them. Senders cannot set it."""


MAX_POD_EVENTS: Final = 10

POD_EVENT_CHARACTERS: Final = 500
"""Maximum length of a pod event line. The lines are stored in the function's stack."""


@dataclass(frozen=True, kw_only=True)
class BuildFailed:
    """A build failed. `reason` is a category such as `oom`, and `message` is for users."""

    meta: EventMeta
    function: FunctionId
    reason: str = "error"
    message: str = ""
    exit_code: int | None = None
    log_tail: str = ""
    content_hash: str | None = None
    job_name: str | None = None
    build_id: str | None = None
    duration_seconds: float | None = None
    """Duration of the build by the sender's clock, or None if not provided."""
    pod_name: str | None = None
    """Name of the build's pod, or None if not provided."""
    pod_events: tuple[str, ...] = ()
    """Kubernetes events of the pod, oldest first."""


@dataclass(frozen=True, kw_only=True)
class ServiceDelete:
    """Delete a function."""

    meta: EventMeta
    function: FunctionId
    reason: str = ""
    skips_gates: bool = False
    """Whether it needs no approval, because it ends a temporary stage. Senders cannot set it."""


@dataclass(frozen=True, kw_only=True)
class BuildCancel:
    """Cancel a function's build."""

    meta: EventMeta
    function: FunctionId
    build_id: str | None = None
    """ID of the build to cancel. None means the current build."""
    reason: str = ""


@dataclass(frozen=True, kw_only=True)
class FunctionRollback:
    """Run an earlier deployment of a function again."""

    meta: EventMeta
    function: FunctionId
    revision: str | None = None
    """A revision number, image digest, build ID, content hash or event ID.

    None means the most recent earlier revision that worked.
    """
    release: str = ""
    """ID of the release to undo, or empty. The event is rejected if the function has changed since."""
    reason: str = ""


@dataclass(frozen=True, kw_only=True)
class FunctionDeploy:
    """Apply a function's specification: its code or image, and its configuration."""

    meta: EventMeta
    function: FunctionId
    image: str = ""
    """A prebuilt image to deploy unchanged. Empty if there is none."""
    code: Mapping[str, bytes] | None = None
    """Inline source files by path, or None if there are none."""
    source_bucket: str | None = None
    source_prefix: str | None = None
    """As in BuildStart."""
    source_endpoint: str = ""
    """S3 endpoint of the bucket as provided by the sender. Empty if not provided."""
    promoted_from: StageRevision | None = None
    """The revision whose image is deployed instead of a build. Any code must be that revision's."""
    upgrade: Upgrade | None = None
    """Set if the source is the function's own running revision."""
    has_source: bool = True
    """Whether the event specifies code or an image. If not, it changes only the configuration."""
    keeps_code: bool = False
    """Whether its source is only a copy of the deployed code, which its sender has not chosen."""
    language: str | None = None
    runtime: str | None = None
    handler: str | None = None
    """The handler that the wrapper calls. Empty means auto-detect, and None means unchanged."""
    configuration: Configuration = EMPTY_CONFIGURATION
    specified_fields: frozenset[str] = ALL_FIELDS
    """Names of the configuration fields that the event sets. Other fields are left unchanged."""
    layers: Layers | None = None
    """Where the settings come from, which determines what is retained. None if not given."""
    canary: tuple[int, ...] = ()
    """Canary traffic percentages for this revision only. If empty, the configured steps apply."""
    tries: bool = False
    """Whether this change needs a replay test, whatever the function's settings say."""
    jobs: JobLimits | None = None
    """Limits of Job runs, or None if Jobs are disabled."""
    keeps_jobs: bool = False
    """Whether the existing Job limits are left unchanged."""
    build_id: str | None = None
    no_cache: bool = False
    """Whether the build ignores cached layers. It implies `force`."""
    force: bool = False
    priority: str = Priority.NORMAL
    reason: str = ""
    commit: Commit | None = None
    """Git commit of the code, or None if not provided."""
    release: Release | None = None
    application: Application | None = None
    managed_by: str = ""
    """The tool that declares the function, such as `pulumi`. Empty if there is none."""
    ttl_seconds: int | None = None
    """Time after which the function's stage is deleted. None leaves the stage as it is."""
    is_preview: bool | None = None
    """The value for `Spec.is_preview`. Senders cannot set it."""
    manifest_overrides: Mapping[str, Any] | None = None
    """The event's data, if it asks for the function.yaml in its code. Its `spec` overrides that file."""
    manifest_sections: tuple[str, ...] | None = None
    """The documented names of the sections that this file may have. None allows all."""
    manifest_settings: frozenset[str] | None = None
    """Names of the settings that have come from that file. None until the code is read."""

    @property
    def promotes_stored_code(self) -> bool:
        """Whether it is a promotion that has no code of its own to compare."""
        return bool(self.promoted_from) and self.code is None and not self.source_prefix


@dataclass(frozen=True, kw_only=True)
class FunctionRestart:
    """Replace a function's instances, so that they read their Secrets again. Nothing is built."""

    meta: EventMeta
    function: FunctionId
    reason: str = ""
    skips_gates: bool = False
    """Whether it belongs to a change of secrets that has passed the gates. Senders cannot set it."""
    secret_sources: tuple[tuple[str, str], ...] = ()
    """The Secret that each of these variables reads from now on. Senders cannot set it."""


@dataclass(frozen=True, kw_only=True)
class FunctionPromote:
    """Give the newest revision a larger share of the traffic, or all of it."""

    meta: EventMeta
    function: FunctionId
    percent: int = 100
    revision: int | None = None
    """The revision that the sender means. The event is rejected if another deployment has followed it."""
    replay_test: str = ""
    """ID of a replay test whose deployment is promoted regardless of its result, or empty."""
    reason: str = ""


@dataclass(frozen=True, kw_only=True)
class Outcome:
    """How an asynchronous invocation has ended, as its response event says."""

    succeeded: bool
    tenant: str
    event_id: str
    """ID of the event that invoked the function."""
    result: JsonText
    code: str
    error: str
    will_replay: bool
    is_event_discarded: bool = False
    """Whether the failed event has no dead letter, because its tenant is above its share."""
    event_source: str = ""
    event_type: str = ""
    """The other attributes of the invoking event. Images built by 0.7.0 or earlier do not name them."""
    knative_revision: str = ""
    """Name of the Knative revision that ran, or empty if it is unknown."""
    revision: int | None = None
    """Number of the function's revision that ran. A wrapper knows only `knative_revision`."""
    context_id: str
    """Scheduler context of the run. Empty if the scheduler does not wait for it."""
    entries: JsonText
    """The part of the result that the scheduler gets."""
    decoded_entries: JsonText | None = None
    """The entries of a body that is JSON in a string, or is itself an HTTP response."""
    decoding_error: str = ""
    """The limit that such a body exceeds, so that its entries are unknown."""
    status_code: int | None = None
    """The status of the result, or None if the handler has not returned one."""
    is_binary: bool = False
    """Whether the result is the base64 of bytes."""
    gateway_status: int | None = None
    """The status of a proxy that has responded in place of the function."""


@dataclass(frozen=True, kw_only=True)
class Notice:
    """The start or end of a Job or function run. It is only counted and acknowledged."""

    meta: EventMeta
    kind: str
    """`job.start`, `parser.start`, `parser.complete` or `parser.failed`."""
    function: FunctionId | None = None
    outcome: Outcome | None = None
    """What a response event reports. None for other types."""


@dataclass(frozen=True, kw_only=True)
class Invocation:
    """Run a function once."""

    meta: EventMeta
    function: FunctionId
    waits: bool
    """Whether the sender waits for the response. If not, the invocation is queued."""
    payload: JsonText | None
    """Input of the handler."""
    is_bytes: bool = False
    """Whether the payload is a base64 string of bytes, which the handler receives decoded."""
    invocation_id: str
    """ID of the invocation, included in the response."""
    correlation_id: str
    """Correlation ID from the data, or else from the envelope."""
    metadata: Mapping[str, Any] = field(default_factory=dict)
    """Metadata for the handler: `deadlineAt`, `retryCount` and the sender's own fields."""
    deadline: datetime.datetime | None = None
    """The `deadlineAt` time, after which the response is no longer needed. None if not provided."""
    chain: Mapping[str, str] = field(default_factory=dict)
    """The event's chain, which a durable run passes on. See `automation.invocations.chains`."""


@dataclass(frozen=True, kw_only=True)
class JobStart:
    """Run a function once as a Job, if its specification allows that."""

    meta: EventMeta
    function: FunctionId
    payload: JsonText
    """Input of the handler."""
    changes: JobChanges


@dataclass(frozen=True, kw_only=True)
class CustomEvent:
    """An event of a type that the platform does not define. It is published for its subscribers."""

    meta: EventMeta
    attributes: Mapping[str, Any]
    """All attributes of the event, including those in `meta`."""
    content: Content
    """The event data, as it was sent."""
    function: None = None


BuildRequest = BuildStart | FunctionDeploy
"""Events that request a build."""

FunctionEvent = (
    BuildStart
    | BuildComplete
    | BuildFailed
    | BuildCancel
    | FunctionDeploy
    | FunctionPromote
    | FunctionRestart
    | FunctionRollback
    | ServiceDelete
)
"""Events that may change a function."""

Event = FunctionEvent | Invocation | JobStart | Notice | CustomEvent


@dataclass(frozen=True, kw_only=True)
class ResponseEvent:
    """A function's response as a binary-mode event. It is forwarded unchanged."""

    status: int
    """HTTP status: 5xx if a retry may succeed, 4xx if not."""
    headers: Mapping[str, str]
    """Content type and `ce-` attributes, with names in lower case."""
    body: bytes


@dataclass(frozen=True, kw_only=True)
class Reply:
    """The reply to one event: a `status`, a message, and further JSON fields of the body."""

    status: str
    message: str
    fields: dict[str, object] = field(default_factory=dict)
    kind: str = "reply"
    """Last part of the reply's event type."""
    decided: bool = True
    """Whether the event took effect. Duplicate and outdated events do not."""
    repeated: bool = False
    """Whether the event is a duplicate of one that was handled or is in progress."""
    answer: ResponseEvent | None = None
    """The function's response to a synchronous invocation. It replaces all other fields."""
    public: str = ""
    """The message for senders without read permission. Empty means the same as `message`."""

    def with_notes(self, notes: Sequence[str]) -> Self:
        """Return the reply with additional notes for the user."""
        existing = self.fields.get("notes", ())
        assert isinstance(existing, Sequence)
        return replace(self, fields={**self.fields, "notes": [*existing, *notes]}) if notes else self


CORRELATED: Final = "correlated/"
"""The folder that indexes builds and runs by the correlation ID of their event."""


def correlated_folder(correlation_id: str) -> str:
    """Return the folder's fixed-length key, relative to the builds or runs prefix."""
    digest = hashlib.sha256(correlation_id.encode("utf-8", "surrogatepass")).hexdigest()[:32]
    return f"{CORRELATED}{digest}/"
