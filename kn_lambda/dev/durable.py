"""Connects the control plane's orchestrator and journal to the functions of `kn-lambda dev`.

The journals are in memory. A run therefore survives restarts of its function, and ends with `dev`.

The CLI is installed without the platform's dependencies, so the modules that `dev` imports must not need
them.
"""

import contextlib
import datetime
import json
import shlex
import threading
import uuid
from collections.abc import Callable, Iterator, Mapping
from typing import Any, Final

from automation.durable import origins
from automation.durable.environment import InvocationOutcome
from automation.durable.journal import Journal
from automation.durable.operations import SUCCEEDED, RequestRejected
from automation.durable.orchestrator import DURABLE_SECONDS, Orchestrator
from automation.durable.run_state import Execution
from automation.durable.run_steps import describe_steps, progress_of
from automation.events import untrusted_json
from automation.events.event_rules import DATA_FIELDS, are_events
from automation.events.http_binding import HOLDS_EVENTS
from automation.events.model import FunctionId
from automation.functions.texts import SHORT_RUN_ID_LENGTH
from automation.runs import record, run_texts
from components.manifests.function_defaults import MAX_TIMEOUT_SECONDS
from kn_lambda.dev.client import INVOKE_PREFIX, TENANT, Reply, Target, is_refused
from kn_lambda.terminal.output import Output

REGION: Final = "us-west-2"
"""The platform's default."""
_REVISION: Final = 1


class _MemoryObjects:
    """See JournalStore."""

    def __init__(self) -> None:
        self._objects: dict[str, bytes] = {}
        self._lock = threading.Lock()

    def create(self, key: str, body: bytes) -> bool:
        with self._lock:
            is_new = key not in self._objects
            self._objects.setdefault(key, body)
            return is_new

    def put(self, key: str, body: bytes, content_type: str) -> None:
        with self._lock:
            self._objects[key] = body

    def get(self, key: str) -> bytes | None:
        return self._objects.get(key)

    def delete(self, key: str) -> None:
        with self._lock:
            self._objects.pop(key, None)

    def keys(self, prefix: str, after: str = "") -> Iterator[str]:
        with self._lock:
            return iter(sorted(key for key in self._objects if key.startswith(prefix) and key > after))

    def close(self) -> None:
        pass


class LocalRuns:
    """Starts durable runs, and implements RunEnvironment for them. Thread-safe.

    `on_result` receives a function's name and the result of each run.
    """

    def __init__(
        self, targets: Mapping[str, Target], output: Output, on_result: Callable[[str, Reply], None]
    ) -> None:
        self._targets = targets
        self._output = output
        self._on_result = on_result
        self._server_url = ""
        self._reported_waits: dict[str, set[str]] = {}
        """The IDs of the steps whose wait has been printed, for every run."""
        self.orchestrator = Orchestrator(Journal(_MemoryObjects()), self)

    @contextlib.contextmanager
    def running(self, server_url: str) -> Iterator[None]:
        """Process the runs' timers in a background thread."""
        self._server_url, is_stopping = server_url, threading.Event()

        def scan_timers() -> None:
            while not is_stopping.wait(DURABLE_SECONDS):
                self.orchestrator.run_once()

        threading.Thread(target=scan_timers, daemon=True).start()
        try:
            yield
        finally:
            is_stopping.set()
            self.orchestrator.close()

    def start(self, name: str, event: Mapping[str, Any]) -> Execution:
        """Start a function's run for a structured event, once per event. Raises RequestRejected."""
        data, metadata = event.get("data", {}), dict[str, Any]()
        is_bytes = "data_base64" in event
        if event["type"].startswith(INVOKE_PREFIX) and isinstance(data, dict) and "payload" in data:
            data, metadata, is_bytes = (
                {} if data["payload"] is None and not data.get("isNull") else data["payload"],
                data.get("metadata") or {},
                bool(data.get("isBase64Encoded")),
            )
        if is_bytes:
            raise RequestRejected(origins.BINARY_INPUT_ERROR)
        attributes = {key: value for key, value in event.items() if key not in DATA_FIELDS}
        origin = self._build_origin(name, {"correlationid": str(uuid.uuid4()), **attributes}, metadata)
        return self.orchestrator.start(origin["name"], {**origin, "input": json.dumps(data)})

    def wait(self, run: str, seconds: float) -> Reply:
        """Return a run's result, or status 202 if it does not finish in time."""
        execution = self.orchestrator.wait(run, seconds)
        if not execution.is_running:
            return _to_reply(execution)
        message = f"{execution.function} continues as run {run}"
        return Reply(202, {}, {"status": "accepted", "message": message, "run_id": run})

    def find(self, prefix: str) -> str:
        """Return the ID of the only run with an ID prefix. Raises RequestRejected."""
        matches = [run for run in tuple(self._reported_waits) if run.startswith(prefix)]
        if len(matches) != 1:
            raise RequestRejected(
                "run not found: `kn-lambda dev` has only the durable runs since its start", status=404
            )
        return matches[0]

    def describe(self, run: str) -> dict[str, Any]:
        """Return a run as the control plane's REST API does."""
        execution = self.orchestrator.find(run)
        started = record.Entry(
            kind=record.STARTED,
            function=FunctionId(*execution.origin["function"]),
            event=record.TriggeringEvent.of(execution.origin["event"]),
            at=datetime.datetime.fromtimestamp(execution.started_at, datetime.UTC),
            is_durable=True,
        )
        summary = record.fold([started])
        assert summary is not None
        return {**summary.as_details_json(), **self.orchestrator.read(run, describe_steps)}

    def invoke(self, execution: Execution, payload: str, invocation: str) -> InvocationOutcome:
        """See RunEnvironment. The invocation waits while its function is restarting or has an error."""
        target, event = self._targets[_name_of(execution)], execution.origin["event"]
        data = json.loads(payload)
        if event["type"].startswith(INVOKE_PREFIX):
            data = {"payload": data, "invocationId": invocation, "metadata": execution.origin["metadata"]}
            data |= {"isNull": True} if data["payload"] is None else {}
        target.is_ready.wait()
        try:
            reply = target.post({**event, "datacontenttype": "application/json", "data": data})
        except OSError as error:
            if is_refused(error):
                return InvocationOutcome(is_unreached=True)
            return InvocationOutcome.failure("Runtime.ExitError", "the function exited during the invocation")
        body = json.dumps(reply.body).encode()
        return InvocationOutcome.of_response(
            reply.status,
            body,
            is_event=True,
            durable=execution.is_durable,
            has_own_status=reply.has_own_status,
        )

    def invocation_timeout(self, execution: Execution) -> float:
        """See RunEnvironment. It limits only the wait for a lost invocation, and `invoke` notices those."""
        return MAX_TIMEOUT_SECONDS

    def child_run_origin(self, execution: Execution, name: str, operation: str) -> Mapping[str, Any] | None:
        """See RunEnvironment."""
        if (name := origins.strip_arn(name)) not in self._targets:
            return None
        event = {
            "specversion": "1.0",
            "id": operation,
            "source": execution.arn,
            "type": f"{INVOKE_PREFIX}async",
            "correlationid": execution.origin["event"]["correlationid"],
        }
        return self._build_origin(name, event, execution.origin["metadata"])

    def on_started(self, execution: Execution) -> None:
        """See RunEnvironment."""
        if execution.id not in self._reported_waits:
            self._reported_waits[execution.id] = set()
            self._report(execution, "started")

    def on_suspended(self, execution: Execution) -> None:
        """Print each new wait, and the command that completes a callback."""
        reported = self._reported_waits[execution.id]
        for step in progress_of(execution).get("waits_for", ()):
            if step["id"] in reported:
                continue
            reported.add(step["id"])
            self._report(execution, f"is waiting for {run_texts.describe_wait(step)}")
            if step["type"] == "callback":
                arguments = shlex.join((execution.id[:SHORT_RUN_ID_LENGTH], step["name"] or step["id"]))
                self._output.info(
                    f"  next: kn-lambda runs callback {arguments} DATA --server {self._server_url}"
                )

    def on_ended(self, execution: Execution) -> None:
        """Print the run's result, and pass it on."""
        reply = _to_reply(execution)
        error = reply.body.get("error")
        self._report(
            execution, f"failed: {error['message']}" if error else f"returned {execution.result or 'null'}"
        )
        self._on_result(_name_of(execution), reply)

    def on_expired(self, execution: Execution) -> None:
        """See RunEnvironment."""
        self._reported_waits.pop(execution.id, None)

    def _build_origin(self, name: str, event: Mapping[str, Any], metadata: Any) -> dict[str, Any]:
        function = FunctionId(TENANT, name)
        return {
            **origins.describe_function(function, name, _REVISION, self._targets[name].durable, REGION),
            "name": record.run_id(function, event["source"], event["id"]),
            "event": event,
            "metadata": metadata,
        }

    def _report(self, execution: Execution, text: str) -> None:
        self._output.info(f"run {execution.id[:SHORT_RUN_ID_LENGTH]} of {_name_of(execution)} {text}")


def _name_of(execution: Execution) -> str:
    return str(execution.origin["function"][1])


def _to_reply(execution: Execution) -> Reply:
    """Return a finished run's result as its function's response."""
    name, event = _name_of(execution), execution.origin["event"]
    if execution.status != SUCCEEDED:
        error = execution.error or {}
        message = f"{error.get('ErrorType') or execution.status}: {error.get('ErrorMessage') or ''}"
        return Reply(500, {}, {"functionName": name, "error": {"code": "RUNTIME_ERROR", "message": message}})
    result = untrusted_json.loads_or_text(execution.result or "null")
    attributes = {
        **event,
        "source": f"io.knative.lambda/{name}",
        "time": datetime.datetime.now(datetime.UTC).isoformat(),
        "causationid": event["id"],
        **({HOLDS_EVENTS: "true"} if are_events(result) else {}),
    }
    return Reply(200, attributes, {"functionName": name, "result": {"statusCode": 200, "body": result}})
