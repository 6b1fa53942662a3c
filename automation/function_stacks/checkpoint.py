"""A function stack's state, read from and written to Pulumi's checkpoint format.

Unknown fields are preserved, so that Pulumi and the engine find what they have written.
"""

import hashlib
import json
from collections.abc import Mapping, Sequence
from typing import Any, Final

from automation.function_stacks.objects import uid_of
from automation.function_stacks.steps import JOB, name_of
from automation.functions.program import SERVICE_TYPE
from automation.ports import Snapshot
from components.resources.declarations import Component, Resource
from kn_common.state_storage.errors import CheckpointRefused
from kn_common.state_storage.stack_files import checkpoint_version, is_placeholder
from kn_common.state_storage.stack_names import StackRef
from kn_common.system import REAL, System

Json = dict[str, Any]

VERSIONS: Final = (3, 4)
"""Checkpoint versions that can be read. New checkpoints use the first."""
CREATING: Final = "creating"
UPDATING: Final = "updating"
DELETING: Final = "deleting"
STACK_TYPE: Final = "pulumi:pulumi:Stack"
_PROVIDER: Final = "pulumi:providers:kubernetes"
_PULUMI_VERSION: Final = "v3.272.0"
"""The Pulumi version that is recorded in the manifest of a new state."""
_WORKER: Final = "knative-lambda-worker"
"""Metadata key for the lease of the process that is changing the objects."""
_UNRECORDED: Final = "knative-lambda-unrecorded"
_UNCONFIRMED: Final = "knative-lambda-unconfirmed"
"""Metadata keys for the attributes `has_unrecorded_changes` and `unconfirmed`."""
_MESSAGE: Final = "knative-lambda-message"
"""Metadata key for the message of the last update."""
OBJECT_VERSIONS: Final = "object_versions"
"""Output with the version of each object at the time when the Automation API replaced the outputs.

Pulumi records each step separately, and drops unknown metadata. Only this output shows that an update stopped
between two steps.
"""


def version_of(recorded: Json) -> str:
    """Return a string that changes whenever an object is written or replaced."""
    return f"{uid_of(recorded)}/{recorded['outputs'].get('metadata', {}).get('resourceVersion')}"


def drop_missing_dependencies(resources: list[Json]) -> list[Json]:
    """Keep only the dependencies on earlier resources. Pulumi rejects a state that has others."""
    earlier = set[str]()
    for resource in resources:
        if resource.get("dependencies"):
            resource["dependencies"] = [urn for urn in resource["dependencies"] if urn in earlier]
        earlier.add(resource["urn"])
    return resources


class Checkpoint:
    """The state of one stack. `data` is the checkpoint file, or None if there is none."""

    def __init__(
        self, stack: StackRef, config: Mapping[str, str], data: bytes | None, system: System = REAL
    ) -> None:
        self._stack = stack
        self._system = system
        try:
            self._document: Json = json.loads(data) if data else {"version": VERSIONS[0]}
            if is_placeholder(self._document):
                self._document["version"] = VERSIONS[0]
            format_version = self._document.get("version")
        except (ValueError, AttributeError) as error:
            raise CheckpointRefused(f"the state is not a valid checkpoint: {error}") from error
        if format_version not in VERSIONS:
            supported = " and ".join(map(str, VERSIONS))
            raise CheckpointRefused(
                f"the state has version {format_version!r}, but this release supports {supported}"
            )
        self._latest: Json = (self._document.get("checkpoint") or {}).get("latest") or {}
        resources: list[Json] = self._latest.get("resources") or []
        self._config = {key.removeprefix("kubernetes:"): text for key, text in config.items()}
        self.is_new = data is None
        self.version = checkpoint_version(data) if data and resources else ""
        """Changes with each write. Empty if nothing is deployed."""
        self.outputs: Mapping[str, Any] = {}
        self.object_versions: str | None = None
        """The output OBJECT_VERSIONS. It is not in `outputs`, and `encode` does not write it."""
        self.objects: dict[str, Json] = {}
        """Pulumi's records of the objects, by their names in their components."""
        self.pending: dict[str, tuple[str, Json]] = {
            name_of(entry["resource"]): (entry["type"], entry["resource"])
            for entry in self._latest.get("pending_operations") or ()
        }
        """Requests to the API server whose responses are not recorded, each with its kind."""
        self._components: dict[str, Json] = {}
        self._providers: list[Json] = []
        for entry in resources:
            if entry["type"] == STACK_TYPE:
                self.outputs = outputs = entry.get("outputs") or {}
                self.object_versions = outputs.pop(OBJECT_VERSIONS, None)
            elif entry["type"] == _PROVIDER:
                self._providers.append({**entry, "inputs": {**entry.get("inputs", {}), **self._config}})
            elif entry.get("custom"):
                self.objects[name_of(entry)] = entry
            else:
                self._components[entry["urn"]] = entry
        self._metadata: Json = self._latest.get("metadata") or {}
        self.worker: Json | None = self._metadata.get(_WORKER)
        """The lease of the process that is changing the objects, or None."""
        self.has_unrecorded_changes = bool(self._metadata.get(_UNRECORDED))
        """Whether an update has changed objects but has not replaced the outputs yet."""
        self._read_pulumi_markers()
        self.is_unfinished = bool(self.has_unrecorded_changes or self.pending or self.worker)
        """Whether an update had started but not succeeded when the checkpoint was written."""
        self.unconfirmed: list[Json] = self._metadata.get(_UNCONFIRMED) or []
        """Requests that may still create an object, each with its `resource` and its expiry `until`."""

    def _read_pulumi_markers(self) -> None:
        """Convert what an unfinished update by Pulumi leaves to pending operations and unrecorded changes."""
        for name, recorded in self.objects.items():
            for marker, kind in (("pendingReplacement", DELETING), ("initErrors", UPDATING)):
                if recorded.pop(marker, None):
                    self.pending.setdefault(name, (kind, recorded))
        if self.object_versions is None and (self.outputs or _MESSAGE in self._metadata):
            return
        versions = json.loads(self.object_versions or "{}")
        current = {name: version_of(recorded) for name, recorded in self.objects.items()}
        self.has_unrecorded_changes |= not versions.items() <= current.items()
        for name, recorded in self.objects.items():
            # The result of a Job that the outputs do not describe is discarded, so it must not be reused.
            if recorded["type"] == JOB and not versions.get(name, "").startswith(uid_of(recorded)):
                self.pending[name] = DELETING, recorded

    def snapshot(self) -> Snapshot:
        """Return the caller-visible state of the stack."""
        pending = {name: resource for name, (_, resource) in self.pending.items()}
        return Snapshot(
            outputs=self.outputs,
            version=self.version,
            is_unfinished=self.is_unfinished or bool(self.unconfirmed),
            is_ahead=self.has_unrecorded_changes
            or any(kind != DELETING for kind, _ in self.pending.values()),
            resources={name: resource["type"] for name, resource in (self.objects | pending).items()},
            objects=list(self.objects.values()),
            services=[
                resource["inputs"]
                for resource in (*self.objects.values(), *pending.values())
                if resource["type"] == SERVICE_TYPE and resource.get("inputs")
            ],
        )

    def resource(self, new: Resource, sent: Mapping[str, Any], live: Json | None = None) -> Json:
        """Return the record of an object. `live` is the API server's response."""
        old, metadata = self.objects.get(new.name, {}), sent["metadata"]
        provider = self._provider(new.version)
        internal_outputs = {
            key: value for key, value in old.get("outputs", {}).items() if key.startswith("__")
        }
        return {
            **self._entry(new.type, new.name),
            "custom": True,
            "id": f"{metadata['namespace']}/{metadata['name']}" if live else "",
            "inputs": sent,
            "outputs": {
                **live,
                "__initialApiVersion": sent["apiVersion"],
                **internal_outputs,
                "__inputs": sent,
            }
            if live
            else {},
            "provider": f"{provider['urn']}::{provider['id']}",
            "created": old.get("created") or self._now(),
        }

    def encode(self, components: Sequence[Component], message: str) -> bytes:
        """Serialize the checkpoint, with the objects in these components.

        Other objects keep their previous parent component.
        """
        root = self._entry(STACK_TYPE, f"{self._stack.project}-{self._stack.name}")
        resources = [{**root, "custom": False, "outputs": self.outputs}, *self._providers]
        parents = dict(self._components)
        placements: dict[str, Json] = {}
        for component in components:
            entry = self._entry(component.type, component.name)
            parents[entry["urn"]] = {
                **entry,
                "custom": False,
                "outputs": component.outputs,
                "parent": root["urn"],
            }
            for declared in component.resources:
                urn = self._entry(f"{component.type}${declared.type}", declared.name)["urn"]
                placements[declared.name] = {"urn": urn, "parent": entry["urn"]}
        for name, recorded in self.objects.items():
            resource = {**recorded, **placements.get(name, {})}
            if parent := parents.pop(resource.get("parent", ""), None):
                resources.append(parent)
            resources.append(resource)
        pending = [
            {"resource": {**recorded, **placements.get(name, {})}, "type": kind}
            for name, (kind, recorded) in self.pending.items()
        ]
        metadata = {**self._metadata, _MESSAGE: message, _WORKER: self.worker}
        for key, value in ((_UNRECORDED, self.has_unrecorded_changes), (_UNCONFIRMED, self.unconfirmed)):
            metadata.pop(key, None)
            metadata |= {key: value} if value else {}
        latest = {
            **self._latest,
            "manifest": {
                "time": self._now(),
                "magic": hashlib.sha256(_PULUMI_VERSION.encode()).hexdigest(),
                "version": _PULUMI_VERSION,
            },
            "resources": drop_missing_dependencies(resources),
            "metadata": metadata,
        }
        latest.pop("pending_operations", None)
        if pending:
            latest["pending_operations"] = pending
        name = self._stack.full_name
        document = {**self._document, "checkpoint": {"stack": name, "latest": latest}}
        return json.dumps(document, separators=(",", ":"), ensure_ascii=False).encode()

    def _provider(self, version: str) -> Json:
        """Return Pulumi's default provider for this plugin version, and add it if it is missing."""
        name = f"default_{version.replace('.', '_')}" if version else "default"
        for provider in self._providers:
            if name_of(provider) == name:
                return provider
        settings = {**self._config, **({"version": version, "__internal": {}} if version else {})}
        provider_fields = {
            "custom": True,
            "id": str(self._system.uuid()),
            "inputs": settings,
            "outputs": self._config,
        }
        self._providers.append({**self._entry(_PROVIDER, name), **provider_fields, "created": self._now()})
        return self._providers[-1]

    def _entry(self, type_: str, name: str) -> Json:
        urn = f"urn:pulumi:{self._stack.name}::{self._stack.project}::{type_}::{name}"
        return {"urn": urn, "type": type_.rpartition("$")[2], "modified": self._now()}

    def _now(self) -> str:
        return self._system.now().isoformat().replace("+00:00", "Z")
