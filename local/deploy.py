"""Deploys a folder with the code of `kn-lambda deploy`, and invokes and deletes it through the Broker."""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from concurrent.futures import Future
from contextlib import asynccontextmanager
from dataclasses import dataclass
from pathlib import Path
from typing import Any, NoReturn, TypeVar

from kn_common import textfiles
from kn_common.system import REAL
from kn_lambda.commands.deploy import prepare_deployment
from kn_lambda.deployments import rollout
from kn_lambda.deployments.plans import other_user_flag
from kn_lambda.errors import CommandError
from kn_lambda.terminal.flags import default_flags
from kn_lambda.terminal.output import Output
from local.client import JOBS, SERVICES, TENANT, TRIGGERS, Client, selector
from local.emulator.addresses import NAMESPACE
from local.event_recorder import EventRecorder, RecordedEvent
from local.processes import ROOT
from local.progress import Phase, Timeline

NOTIFI_TYPE_PREFIX = "network.notifi.lambda."
TYPE_PREFIX = "io.knative.lambda."

# Timeouts in seconds, generous because a first build downloads packages.
_TIMEOUTS = {Phase.UPLOAD: 30, Phase.START: 60, Phase.BUILD: 600, Phase.ROLLOUT: 120}
_DEFAULT_TIMEOUT = 60
_CORE_OBJECTS = [
    f"/api/v1/namespaces/{NAMESPACE}/{name}" for name in ("pods", "configmaps", "serviceaccounts")
]
_POLL_SECONDS = 1.0
"""Interval in seconds for checking whether an event has become a dead letter."""

T = TypeVar("T")


class DeployFailed(Exception):
    """A phase failed. The message is intended for the user."""


@dataclass(frozen=True)
class Example:
    """A function folder with its test event and expected result."""

    folder: Path
    data: dict[str, Any]
    expected: dict[str, Any]

    @property
    def parser_id(self) -> str:
        """The function's name, which is the folder's name."""
        return self.folder.name

    @property
    def is_compiled(self) -> bool:
        """Whether the example is written in a compiled language."""
        return any(self.folder.glob("*.go"))

    @classmethod
    def load(cls, folder: Path) -> "Example":
        """Read `event.json` and `expected.json`, if they exist."""

        def read(name: str) -> dict[str, Any]:
            path = folder / name
            try:
                return json.loads(textfiles.read(path)) if path.exists() else {}
            except textfiles.UnreadableText as error:
                raise DeployFailed(str(error)) from None
            except ValueError as error:
                raise DeployFailed(f"{path} is no JSON: {error}") from None

        folder = folder.resolve()
        if not folder.is_dir():
            raise DeployFailed(f"{folder} is not a folder; specify a function folder, such as examples/hello")
        return cls(folder, read("event.json"), read("expected.json"))


def find_mismatches(expected: Any, actual: Any, path: str = "answer") -> list[str]:
    """Return the expected values that are missing or different in the result."""
    if isinstance(expected, dict):
        if not isinstance(actual, dict):
            return [f"{path} is {actual!r}, expected an object"]
        return [
            text
            for key, value in expected.items()
            for text in find_mismatches(value, actual.get(key), f"{path}.{key}")
        ]
    return [] if expected == actual else [f"{path} is {actual!r}, expected {expected!r}"]


class Deployment:
    """Runs the phases of an example and records their durations."""

    def __init__(
        self, example: Example, client: Client, recorder: EventRecorder, show: Callable[[Timeline], None]
    ) -> None:
        self.example = example
        self.timeline = Timeline(example.parser_id)
        self.result: Any = None
        self._client = client
        self._recorder = recorder
        self._show = show
        self._ids = {"third_party_id": TENANT, "parser_id": example.parser_id}
        self._labels = selector(TENANT, example.parser_id)

    @asynccontextmanager
    async def _phase(self, phase: Phase) -> AsyncIterator[list[str]]:
        """Measure a phase. The body may append a note to the list."""
        notes: list[str] = []
        self.timeline.begin(phase)
        self._show(self.timeline)
        limit = _TIMEOUTS.get(phase, _DEFAULT_TIMEOUT)
        try:
            async with asyncio.timeout(limit):
                yield notes
        except TimeoutError:
            self._fail(f"{phase.value} timed out after {limit} s{await self._describe_dead_letters()}")
        except CommandError as error:
            self._fail("\n  ".join(filter(None, (error.message, error.remedy))))
        self.timeline.end("".join(notes))
        self._show(self.timeline)

    def _fail(self, reason: str) -> NoReturn:
        self.timeline.failure = reason
        self._show(self.timeline)
        raise DeployFailed(f"{self.example.parser_id}: {reason}")

    async def _describe_dead_letters(self) -> str:
        """Return the function's dead letters as text, for an error message."""
        letters = await self._client.dead_letters(self.example.parser_id)
        return "".join(f"\n  dead letter: {letter}" for letter in letters[-3:])

    async def deploy(self) -> None:
        """Upload, build and deploy the function. Raises DeployFailed."""
        name, folder = f"{TENANT}/{self.example.parser_id}", self.example.folder
        flags = default_flags("deploy", folder=str(folder), name=name, yes=True)
        service, output = self._client.connect_service(), Output(quiet=True)
        async with self._phase(Phase.UPLOAD) as notes:
            prepared = await _run_in_thread(
                lambda: prepare_deployment(flags, service, output, announce=False)
            )
            if folder.resolve().is_relative_to(ROOT / "examples"):  # Its commit is not the user's.
                prepared.data.pop("commit", None)
            notes.append(f"{await self._client.put_code(folder, self.example.parser_id)} files")
        async with self._phase(Phase.START) as notes:
            reply = await _run_in_thread(lambda: prepared.send(service, flags))
            if reply["status"] == "parked":
                command = f"kn-lambda approve {reply['plan_id']}{other_user_flag(service)}"
                self._fail(f"the change is pending approval; to approve it: {command}")
            notes.append(f"{reply['status']}: {reply.get('job_name') or reply['message']}")
        build_id = reply["build_id"] if reply["status"] in ("started", "queued") else ""
        if build_id:
            async with self._phase(Phase.BUILD) as notes:
                notes.append(await self._wait_for_image(reply["job_name"]))
        async with self._phase(Phase.ROLLOUT) as notes:
            deadline = rollout.deadline(flags.timeout)
            function = await _run_in_thread(
                lambda: rollout.wait(service, name, reply.get("revision"), deadline, output, build_id)
            )
            notes.append(function["url"] or "")

    async def _wait_for_image(self, job_name: str) -> str:
        """Return the digest of a build's image. The build's event marks its end, unlike its polled log."""
        types = (NOTIFI_TYPE_PREFIX + "build.complete", NOTIFI_TYPE_PREFIX + "build.failed")
        event = await self._recorder.wait_for(
            lambda event: event.type in types and event.data.get("job_name") == job_name
        )
        if event.type.endswith("failed"):
            self._fail(f"{event.data['reason']}: {event.data['message']}\n{event.data.get('log_tail', '')}")
        return str(event.data.get("image_digest", ""))

    async def call(self, phase: Phase = Phase.FIRST_CALL) -> None:
        """Send a parser.start event through the Broker and store the function's result.

        Raises DeployFailed.
        """
        async with self._phase(phase) as notes:
            event_id = await self._send("parser.start", self.example.data)
            event = await self._wait_for_outcome(
                event_id,
                lambda event: (
                    event.type.startswith(f"{TYPE_PREFIX}response.")
                    and event.attributes.get("correlationid") == event_id
                ),
            )
            if not event.type.endswith("success"):
                self._fail(f"the function returned {event.type}: {event.data.get('error')}")
            self.result = event.data["result"]["body"]
            mismatches = find_mismatches(self.example.expected, event.data)
            if mismatches:
                self._fail("the result does not match expected.json: " + "; ".join(mismatches))
            if metrics := event.data.get("metrics"):  # A durable run has no metrics.
                notes.append(f"{metrics['durationMs']} ms in the handler")

    async def delete(self) -> None:
        """Send service.delete and wait until all objects of the function are deleted. Raises DeployFailed."""
        async with self._phase(Phase.DELETE) as notes:
            event_id = await self._send("service.delete", {"reason": "the demo has finished"})
            reply = await self._wait_for_outcome(
                event_id,
                lambda event: event.type.endswith(".reply") and event.data.get("event_id") == event_id,
            )
            for path in (SERVICES, TRIGGERS, JOBS, *_CORE_OBJECTS):
                await self._client.wait_until_deleted(path, self._labels)
            notes.append(reply.data["status"])

    async def _send(self, suffix: str, data: dict[str, Any]) -> str:
        return await self._client.send(NOTIFI_TYPE_PREFIX + suffix, data={**data, **self._ids}, **self._ids)

    async def _wait_for_outcome(
        self, event_id: str, matches: Callable[[RecordedEvent], bool]
    ) -> RecordedEvent:
        """Return the event that results from another event.

        Raises DeployFailed if the original event becomes a dead letter.
        """
        waiter = asyncio.create_task(self._recorder.wait_for(matches))
        try:
            while not (await asyncio.wait({waiter}, timeout=_POLL_SECONDS))[0]:
                if letters := await self._client.dead_letters(self.example.parser_id, event_id):
                    self._fail(letters[-1])
            return waiter.result()
        finally:
            waiter.cancel()


async def _run_in_thread(work: Callable[[], T]) -> T:
    """Run a blocking call of the CLI. With `asyncio.to_thread`, Ctrl-C would wait for the call to end."""
    result: Future[T] = Future()
    result.set_running_or_notify_cancel()

    def run() -> None:
        try:
            result.set_result(work())
        except Exception as error:
            result.set_exception(error)

    REAL.spawn(run, name="deployment")
    return await asyncio.wrap_future(result)
