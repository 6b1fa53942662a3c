"""Deploys, invokes and deletes a function, and tracks it through the platform's events."""

import asyncio
import json
from collections.abc import AsyncIterator, Callable
from contextlib import asynccontextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import Any, NoReturn

from components import naming
from kn_common import textfiles
from kn_lambda.errors import CommandError
from kn_lambda.function_yaml import read_manifest
from kn_lambda.spec_variables import choose_secrets, expand_secrets
from local.client import JOBS, SERVICES, TENANT, TRIGGERS, Client, selector, source_prefix
from local.emulator.addresses import NAMESPACE, SOURCE_BUCKET
from local.event_recorder import EventRecorder, RecordedEvent
from local.progress import Phase, Timeline

LEGACY_TYPE_PREFIX = "network.notifi.lambda."
TYPE_PREFIX = "io.knative.lambda."

# Timeouts in seconds, generous because a first build downloads packages.
_TIMEOUTS = {Phase.UPLOAD: 30, Phase.START: 60, Phase.BUILD: 600, Phase.ROLLOUT: 120}
_DEFAULT_TIMEOUT = 60
_CORE_OBJECTS = [
    f"/api/v1/namespaces/{NAMESPACE}/{name}" for name in ("pods", "configmaps", "serviceaccounts")
]
_SECRETS = f"/api/v1/namespaces/{NAMESPACE}/secrets"
_POLL_SECONDS = 1.0
"""Interval in seconds for checking whether an event has become a dead letter."""


class DeployFailed(Exception):
    """A phase failed. The message is intended for the user."""


@dataclass(frozen=True)
class Example:
    """A function folder with its test event and expected result."""

    folder: Path
    data: dict[str, Any]
    expected: dict[str, Any]
    spec: dict[str, Any] = field(default_factory=dict)
    """The `spec` from its function.yaml. If empty, the defaults apply."""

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
        """Read `event.json`, `expected.json` and `function.yaml`, if they exist."""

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
        try:
            spec = read_manifest(folder).get("spec") or {}
        except CommandError as error:
            raise DeployFailed(error.message) from None
        return cls(folder, read("event.json"), read("expected.json"), spec)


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
        async with self._phase(Phase.UPLOAD) as notes:
            try:
                count = await self._client.put_code(self.example.folder, self.example.parser_id)
            except CommandError as error:
                self._fail(error.message)
            notes.append(f"{count} files")
        async with self._phase(Phase.START) as notes:
            reply = await self._start_build()
            notes.append(f"{reply['status']}: {reply.get('job_name') or reply.get('message', '')}")
        if reply["status"] == "skipped" or "job_name" not in reply:
            return
        async with self._phase(Phase.BUILD) as notes:
            result = await self._recorder.wait_for(
                lambda seen: (
                    seen.type in (LEGACY_TYPE_PREFIX + "build.complete", LEGACY_TYPE_PREFIX + "build.failed")
                    and seen.data.get("job_name") == reply["job_name"]
                )
            )
            if result.type.endswith("failed"):
                failure = result.data
                self._fail(f"{failure['reason']}: {failure['message']}\n{failure.get('log_tail', '')}")
            notes.append(str(result.data.get("image_digest", "")))
        async with self._phase(Phase.ROLLOUT) as notes:
            rollout_reply = await self._wait_for_reply(result.attributes["id"])
            notes.append(await self._wait_until_ready(str(rollout_reply["service_name"])))

    async def _start_build(self) -> dict[str, Any]:
        """Request a build of the uploaded code, with the example's spec if it has one."""
        if not self.example.spec:
            return await self._request("build.start", {})
        location = {"bucket": SOURCE_BUCKET, "key": source_prefix(self.example.parser_id)}
        spec = {**await self._expand_secrets(), "source": {"type": "s3", "s3": location}}
        return await self._request("command.function.deploy", {"spec": spec}, TYPE_PREFIX)

    async def _expand_secrets(self) -> dict[str, Any]:
        """Return the example's spec with references in place of `secrets`. Raises DeployFailed."""
        keys, function = self.example.spec.get("secrets") or (), self.example.parser_id
        secrets = (await self._client.api("GET", _SECRETS))["items"] if keys else []
        stored = {secret["metadata"]["name"]: secret.get("data") or {} for secret in secrets}
        own_keys = stored.get(naming.function_secret(TENANT, function), ())
        secrets_by_key = choose_secrets(f"{TENANT}/{function}", keys, own_keys)
        for key, secret in secrets_by_key.items():
            if key not in stored.get(secret, ()):
                command = f"secret set {TENANT}/{function} {key}"
                self._fail(f"the secret {key} has no value; store it with `kn-lambda {command}`")
        return expand_secrets(self.example.spec, secrets_by_key)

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
            reply = await self._request("service.delete", {"reason": "the demo has finished"})
            for path in (SERVICES, TRIGGERS, JOBS, *_CORE_OBJECTS):
                await self._client.wait_until_deleted(path, self._labels)
            notes.append(reply["status"])

    async def _send(self, suffix: str, data: dict[str, Any], prefix: str = LEGACY_TYPE_PREFIX) -> str:
        return await self._client.send(prefix + suffix, data={**data, **self._ids}, **self._ids)

    async def _request(
        self, suffix: str, data: dict[str, Any], prefix: str = LEGACY_TYPE_PREFIX
    ) -> dict[str, Any]:
        return await self._wait_for_reply(await self._send(suffix, data, prefix))

    async def _wait_for_reply(self, event_id: str) -> dict[str, Any]:
        """Return the control plane's reply to an event, as delivered by the Broker."""

        def is_reply(event: RecordedEvent) -> bool:
            return event.type.endswith(".reply") and event.data.get("event_id") == event_id

        reply: dict[str, Any] = (await self._wait_for_outcome(event_id, is_reply)).data
        return reply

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

    async def _wait_until_ready(self, name: str) -> str:
        """Wait until the Knative Service's latest generation is ready, and return its URL."""
        async for _, service in self._client.watch(SERVICES, self._labels):
            status, meta = service.get("status", {}), service["metadata"]
            conditions = {c["type"]: c for c in status.get("conditions", [])}
            ready = conditions.get("Ready", {})
            if meta["name"] != name or status.get("observedGeneration") != meta.get("generation"):
                continue
            if ready.get("status") == "True":
                return str(status["url"])
            if ready.get("status") == "False":
                self._fail(f"{name} is not ready: {ready.get('reason')}: {ready.get('message')}")
        raise DeployFailed(f"the watch of {name} ended before it was ready")
