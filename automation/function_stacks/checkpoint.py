"""A function stack's state, read from and written to Pulumi's checkpoint format.

Unknown members stay as they are, so that Pulumi and the engine find what they have written.
"""

import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

from automation.function_stacks.objects import name_of
from automation.ports import Snapshot
from components.declarations import Component, Resource
from state_storage.errors import CheckpointRefused
from state_storage.stack_files import version_of
from state_storage.stack_names import StackRef
from state_storage.system import REAL, System

Json = dict[str, Any]

VERSIONS: Final = (3, 4)
"""Versions of checkpoints that can be read. A new one has the first."""
CREATING: Final = "creating"
UPDATING: Final = "updating"
DELETING: Final = "deleting"
_STACK: Final = "pulumi:pulumi:Stack"
_PROVIDER: Final = "pulumi:providers:kubernetes"
_PROGRAM: Final = "v3.272.0"
"""The version of Pulumi that a new state names as its writer."""
_WORKER: Final = "knative-lambda-worker"
"""Member of the deployment's metadata with the lease of the process that changes the objects."""
_UNRECORDED: Final = "knative-lambda-unrecorded"
_UNCONFIRMED: Final = "knative-lambda-unconfirmed"
"""Members for the attributes `has_unrecorded_changes` and `unconfirmed`."""
_MESSAGE: Final = "knative-lambda-message"
"""Member with what the last update was for."""


class Checkpoint:
    """The state of one stack. `data` is the file; None: there is none."""

    def __init__(
        self, stack: StackRef, config: Mapping[str, str], data: bytes | None, system: System = REAL
    ) -> None:
        self._stack = stack
        self._system = system
        try:
            self._document: Json = json.loads(data) if data else {"version": VERSIONS[0]}
            written = self._document.get("version")
        except (ValueError, AttributeError) as error:
            raise CheckpointRefused(f"the state is not a valid checkpoint: {error}") from error
        if written not in VERSIONS:
            known = " and ".join(map(str, VERSIONS))
            raise CheckpointRefused(f"the state has version {written!r}, but this release supports {known}")
        self._latest: Json = (self._document.get("checkpoint") or {}).get("latest") or {}
        found: list[Json] = self._latest.get("resources") or []
        self._config = {key.removeprefix("kubernetes:"): text for key, text in config.items()}
        self.is_new = data is None
        self.version = version_of(data) if data and found else ""
        """Changes with each write; empty: nothing is deployed."""
        self.outputs: Mapping[str, Any] = {}
        self.objects: dict[str, Json] = {}
        """Pulumi's records of the objects, by their names in their components."""
        self.pending: dict[str, tuple[str, Json]] = {
            name_of(one["resource"]): (one["type"], one["resource"])
            for one in self._latest.get("pending_operations") or ()
        }
        """Requests to the API server whose responses are not recorded, each with its kind."""
        self._components: dict[str, Json] = {}
        self._providers: list[Json] = []
        for one in found:
            if one["type"] == _STACK:
                self.outputs = one.get("outputs") or {}
            elif one["type"] == _PROVIDER:
                self._providers.append({**one, "inputs": {**one.get("inputs", {}), **self._config}})
            elif one.get("custom"):
                self.objects[name_of(one)] = one
            else:
                self._components[one["urn"]] = one
        self._metadata: Json = self._latest.get("metadata") or {}
        self.worker: Json | None = self._metadata.get(_WORKER)
        """The lease of the process that changes the objects; None: there is none."""
        self.has_unrecorded_changes = bool(self._metadata.get(_UNRECORDED))
        """Whether an update has changed objects, and has not got to replacing the outputs."""
        self.is_unfinished = bool(self.has_unrecorded_changes or self.pending or self.worker)
        """Whether an update had begun and not succeeded when the checkpoint was written."""
        self.unconfirmed: list[Json] = self._metadata.get(_UNCONFIRMED) or []
        """Requests that may still create an object, each with its `resource` and the time `until` when."""

    def snapshot(self) -> Snapshot:
        """Return what callers know of the stack."""
        pending = {name: one for name, (_, one) in self.pending.items()}
        return Snapshot(
            outputs=self.outputs,
            version=self.version,
            is_unfinished=self.is_unfinished or bool(self.unconfirmed),
            is_ahead=self.has_unrecorded_changes
            or any(kind != DELETING for kind, _ in self.pending.values()),
            resources={name: one["type"] for name, one in (self.objects | pending).items()},
        )

    def resource(self, new: Resource, sent: Mapping[str, Any], live: Json | None = None) -> Json:
        """Return the record of an object; `live` is what the API server has answered."""
        old, metadata = self.objects.get(new.name, {}), sent["metadata"]
        provider = self._provider(new.version)
        known = {key: value for key, value in old.get("outputs", {}).items() if key.startswith("__")}
        return {
            **self._entry(new.type, new.name),
            "custom": True,
            "id": f"{metadata['namespace']}/{metadata['name']}" if live else "",
            "inputs": sent,
            "outputs": {**live, "__initialApiVersion": sent["apiVersion"], **known, "__inputs": sent}
            if live
            else {},
            "provider": f"{provider['urn']}::{provider['id']}",
            "created": old.get("created") or self._now(),
        }

    def encode(self, components: Sequence[Component], message: str) -> bytes:
        """Return the file, with the objects in these components. Others keep the component that they had."""
        root = self._entry(_STACK, f"{self._stack.project}-{self._stack.name}")
        found = [{**root, "custom": False, "outputs": self.outputs}, *self._providers]
        above = dict(self._components)
        places: dict[str, Json] = {}
        for component in components:
            own = self._entry(component.type, component.name)
            above[own["urn"]] = {**own, "custom": False, "outputs": component.outputs, "parent": root["urn"]}
            for new in component.resources:
                urn = self._entry(f"{component.type}${new.type}", new.name)["urn"]
                places[new.name] = {"urn": urn, "parent": own["urn"]}
        for name, one in self.objects.items():
            placed = {**one, **places.get(name, {})}
            if parent := above.pop(placed.get("parent", ""), None):
                found.append(parent)
            found.append(placed)
        pending = [
            {"resource": {**one, **places.get(name, {})}, "type": kind}
            for name, (kind, one) in self.pending.items()
        ]
        metadata = {**self._metadata, _MESSAGE: message, _WORKER: self.worker}
        for key, value in ((_UNRECORDED, self.has_unrecorded_changes), (_UNCONFIRMED, self.unconfirmed)):
            metadata.pop(key, None)
            metadata |= {key: value} if value else {}
        latest = {
            **self._latest,
            "manifest": {
                "time": self._now(),
                "magic": hashlib.sha256(_PROGRAM.encode()).hexdigest(),
                "version": _PROGRAM,
            },
            "resources": found,
            "metadata": metadata,
        }
        latest.pop("pending_operations", None)
        if pending:
            latest["pending_operations"] = pending
        name = self._stack.full_name
        document = {**self._document, "checkpoint": {"stack": name, "latest": latest}}
        return json.dumps(document, separators=(",", ":"), ensure_ascii=False).encode()

    def _provider(self, version: str) -> Json:
        """Return Pulumi's default provider for objects that name this version of its plugin."""
        name = f"default_{version.replace('.', '_')}" if version else "default"
        for one in self._providers:
            if name_of(one) == name:
                return one
        settings = {**self._config, **({"version": version, "__internal": {}} if version else {})}
        own = {"custom": True, "id": str(self._system.uuid()), "inputs": settings, "outputs": self._config}
        self._providers.append({**self._entry(_PROVIDER, name), **own, "created": self._now()})
        return self._providers[-1]

    def _entry(self, type_: str, name: str) -> Json:
        urn = f"urn:pulumi:{self._stack.name}::{self._stack.project}::{type_}::{name}"
        return {"urn": urn, "type": type_.rpartition("$")[2], "modified": self._now()}

    def _now(self) -> str:
        return self._system.now().isoformat().replace("+00:00", "Z")
