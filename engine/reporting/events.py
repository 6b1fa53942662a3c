"""Progress of an operation as Pulumi's engine events: plain dicts, in Pulumi's order and shape.

Without a sink no events are built. Secrets are masked, and contents of assets are left out.
"""

import dataclasses
import enum
import math
import threading
import time
from collections import Counter
from collections.abc import Callable, Collection, Mapping
from dataclasses import dataclass
from typing import Any

from engine.provider import PropertyDiff
from engine.reporting import masking
from engine.state.snapshot import ResourceState
from engine.state.urns import is_default_provider
from engine.values import signatures as specials
from engine.values.model import Asset, Secret
from engine.values.signatures import SECRET, SIGNATURE

EventSink = Callable[[dict[str, Any]], None]


class Op(enum.StrEnum):
    """Kind of a step, with Pulumi's names."""

    SAME = "same"
    CREATE = "create"
    UPDATE = "update"
    DELETE = "delete"
    REPLACE = "replace"
    CREATE_REPLACEMENT = "create-replacement"
    DELETE_REPLACED = "delete-replaced"
    READ = "read"
    READ_REPLACEMENT = "read-replacement"
    REFRESH = "refresh"
    IMPORT = "import"
    IMPORT_REPLACEMENT = "import-replacement"
    DISCARD = "discard"
    DISCARD_REPLACED = "discard-replaced"
    REMOVE_PENDING_REPLACE = "remove-pending-replace"


_UNCOUNTED = frozenset(
    {
        Op.CREATE_REPLACEMENT,
        Op.DELETE_REPLACED,
        Op.READ_REPLACEMENT,
        Op.IMPORT_REPLACEMENT,
        Op.DISCARD_REPLACED,
        Op.REMOVE_PENDING_REPLACE,
        Op.REFRESH,
    }
)


@dataclass(frozen=True, kw_only=True)
class Step:
    """One step on a resource. `old` is None for a new resource, `new` for a deleted one."""

    op: Op
    old: ResourceState | None = None
    new: ResourceState | None = None
    keys: tuple[str, ...] = ()
    """Properties that force the replacement."""
    diffs: tuple[str, ...] = ()
    """Properties that differ."""
    detailed: Mapping[str, PropertyDiff] | None = None
    logical: bool = True

    @property
    def state(self) -> ResourceState:
        """The new state, or the old state if there is no new one."""
        state = self.new or self.old
        assert state is not None
        return state

    @property
    def urn(self) -> str:
        """The resource's URN."""
        return self.state.urn


class Events:
    """Numbers events, passes them to a sink one at a time, and counts the steps. Thread-safe."""

    def __init__(self, sink: EventSink | None, *, planning: bool, hidden: Collection[str] = ()) -> None:
        self.changes: Counter[str] = Counter()
        self.steps: list[Step] = []
        """Successful steps in order, without those on default providers."""
        self._sink = sink
        self._planning = planning
        self._hidden = hidden  # strings to mask in messages
        self._sequence = 0
        self._deferred_steps: dict[str, Step] = {}
        self._closed = False
        self._started = time.monotonic()
        self._lock = threading.Lock()

    def prelude(self, config: Mapping[str, str]) -> None:
        """Start the stream. Secrets in `config` must be masked."""
        self._emit("preludeEvent", {"config": dict(config)})

    def report_start(self, step: Step) -> None:
        """Report the start of a step."""
        if self._sink is not None:
            self._emit("resourcePreEvent", {"metadata": _metadata(step), "planning": self._planning})

    def report_end(self, step: Step, *, silent: bool = False, counted: bool = True) -> None:
        """Report a successful step. `silent` only counts it, as for components without outputs yet."""
        if not is_default_provider(step.urn):
            with self._lock:
                self.steps.append(step)
                if counted and step.op not in _UNCOUNTED:
                    self.changes[step.op.value] += 1
        if self._sink is None:
            return
        if silent or (self._planning and not step.state.custom):
            self._deferred_steps[step.urn] = step
        if not silent:
            self._emit("resOutputsEvent", {"metadata": _metadata(step), "planning": self._planning})

    def outputs(self, state: ResourceState) -> None:
        """Report a component's outputs. In previews this is the second event of its step."""
        step = self._deferred_steps.pop(state.urn, None)
        if step is not None:
            body = {"metadata": _metadata(dataclasses.replace(step, new=state)), "planning": self._planning}
            self._emit("resOutputsEvent", body)

    def report_failure(self, step: Step) -> None:
        """Report a failed step. Its diagnostic must be reported first."""
        if self._sink is not None:
            self._emit("resOpFailedEvent", {"metadata": _metadata(step), "status": 0, "steps": 0})

    def mask_secrets(self, message: str) -> str:
        """Return the message with secret configuration values masked. Programs and tools may quote them."""
        return masking.masked(message, self._hidden) if self._hidden else message

    def diagnostic(self, message: str, *, severity: str, urn: str = "", ephemeral: bool = False) -> None:
        """Report a message to the user. `severity` is debug, info, info#err, warning or error."""
        body = {"prefix": "", "message": self.mask_secrets(message), "color": "never", "severity": severity}
        urn_field = {"urn": urn} if urn else {}
        self._emit("diagnosticEvent", {**urn_field, **body, **({"ephemeral": True} if ephemeral else {})})

    def finish(self, *, result: str, unsure: bool) -> None:
        """End the stream. Later events are dropped.

        `result` is `succeeded` or `failed`. `unsure` means that the outcome of a provider call is unknown,
        and is reported as `maybeCorrupt`.
        """
        summary = {
            "maybeCorrupt": unsure,
            "durationSeconds": math.ceil(time.monotonic() - self._started),
            "resourceChanges": dict(self.changes),
            "PolicyPacks": {},
            "isPreview": self._planning,
            "result": result,
        }
        self._emit("summaryEvent", summary)
        self._emit("cancelEvent", {})
        self._closed = True

    def _emit(self, kind: str, body: dict[str, Any]) -> None:
        if self._sink is None:
            return
        with self._lock:
            if self._closed:
                return
            event = {"sequence": self._sequence, "timestamp": int(time.time()), kind: body}
            self._sequence += 1
            self._sink(event)


def _metadata(step: Step) -> dict[str, Any]:
    detailed = None
    if step.detailed:
        detailed = {
            path: {"diffKind": diff.kind.value, "inputDiff": diff.input_diff}
            for path, diff in step.detailed.items()
        }
    return {
        "op": step.op.value,
        "urn": step.urn,
        "type": step.state.type,
        "old": _state(step.old),
        "new": _state(step.new),
        "keys": list(step.keys),
        "diffs": list(step.diffs),
        "detailedDiff": detailed,
        "logical": step.logical,
        "provider": step.state.provider,
    }


def _state(state: ResourceState | None) -> dict[str, Any] | None:
    if state is None:
        return None
    members = {
        "type": state.type,
        "urn": state.urn,
        "custom": state.custom,
        "delete": state.delete,
        "id": state.id,
        "parent": state.parent,
        "protect": state.protect,
        "external": state.external,
        "retainOnDelete": state.retain_on_delete,
        "inputs": masked(state.inputs),
        "outputs": masked(state.outputs),
        "provider": state.provider,
        "initErrors": list(state.init_errors),
    }
    return {key: value for key, value in members.items() if value not in (False, "", [])}


def masked(value: Any) -> Any:
    """Return a value as events show it: JSON without secrets and contents of assets."""
    if isinstance(value, Secret):
        return {SIGNATURE: SECRET, "ciphertext": masking.MASK}
    if isinstance(value, Asset) and value.text is not None:
        value = dataclasses.replace(value, text="<contents elided>")
    if isinstance(value, dict):
        return {key: masked(item) for key, item in value.items()}
    if isinstance(value, list):
        return [masked(item) for item in value]
    if value is None or isinstance(value, str | bool | int | float):
        return value
    encoded = specials.encode(value)
    return masked(encoded) if isinstance(encoded, dict) else encoded
