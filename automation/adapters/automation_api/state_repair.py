"""Repairs a function's state where it would mislead Pulumi's next update.

Pulumi trusts its state. It leaves an interrupted create to an operator, forgets an interrupted update or
deletion, and fails on an object that is missing. The manual remedy is to export, edit and import the state.
This module makes those edits under one lock, because another replica could write between two CLI commands.
"""

import json
from collections.abc import Collection, Mapping, Sequence
from typing import Final

from automation.function_stacks.checkpoint import (
    CREATING,
    DELETING,
    OBJECT_VERSIONS,
    STACK_TYPE,
    UPDATING,
    Checkpoint,
    Json,
    drop_missing_dependencies,
    version_of,
)
from automation.function_stacks.objects import ObjectClient, ObjectGone, is_written_by, uid_of
from automation.function_stacks.stacks import require_updatable
from automation.function_stacks.steps import JOB, name_of, plan_steps
from components.resources.declarations import Program
from kn_common.state_storage.stack_files import Storage
from kn_common.state_storage.stack_names import StackRef

_REAPPLY: Final = {"initErrors": ["the object may differ from its recorded inputs"]}
"""Pulumi updates a resource with this field even if its inputs are unchanged, and then removes the field."""


class StateRepair:
    """Repairs the stacks of one backend. A repair can be interrupted and repeated at any point."""

    def __init__(self, storage: Storage, objects: ObjectClient) -> None:
        self._storage = storage
        self._objects = objects

    def prepare(self, stack: StackRef, program: Program, expect: str, *, restore: bool = False) -> Checkpoint:
        """Return a state from which Pulumi can reach the program. An intact state is only read."""
        state = Checkpoint(stack, {}, self._storage.load(stack, fresh=True))
        require_updatable(self._storage, stack, state, expect)
        missing = self._find_missing(state, program, restore)
        # Pulumi writes outputs after its deletions. A deleted function is recorded first, because a killed
        # deletion cannot be undone: Knative deletes the revisions with their Service.
        outputs = program.outputs if state.objects and not program.components else {}
        is_intact = state.object_versions is not None and not (state.is_unfinished or missing)
        if not state.version or (is_intact and not (restore or outputs)):
            return state
        with self._storage.locked(stack):
            data = self._storage.load(stack) or b""
            require_updatable(self._storage, stack, Checkpoint(stack, {}, data), expect)
            for recorded in map(state.objects.__getitem__, missing):
                if recorded["type"] in program.must_exist:
                    raise ObjectGone(f"{recorded['inputs']['kind']} {recorded['id']} no longer exists")
            self._delete_unrecorded(state)
            gone = [state.objects[name] for name in missing] + self._finish_deletions(state)
            uncertain = state.objects if restore else _list_uncertain(state)
            data = _edit_state(data, state, gone, uncertain, outputs)
            self._storage.save(stack, data)
        return Checkpoint(stack, {}, data)

    def mark_pending(self, stack: StackRef, program: Program, steps: Sequence[Json]) -> None:
        """Record failed steps that got no response. Pulumi assumes that they had no effect."""
        inputs = {item.name: item.inputs for component in program.components for item in component.resources}
        with self._storage.locked(stack):
            data = self._storage.load(stack) or b""
            state, document = Checkpoint(stack, {}, data), json.loads(data)
            operations = document["checkpoint"]["latest"].setdefault("pending_operations", [])
            for step in steps:
                name, action = name_of(step), step["op"].partition("-")[0]
                if action in ("create", "update") and name in inputs:
                    sent = {"urn": step["urn"], "type": step["type"], "custom": True, "inputs": inputs[name]}
                    operations.append(
                        {"type": CREATING if action == "create" else UPDATING, "resource": sent}
                    )
                elif action == "delete" and state.objects.get(name, {}).get("id") == step["old"]["id"]:
                    operations.append({"type": DELETING, "resource": state.objects[name]})
            self._storage.save(stack, json.dumps(document).encode())

    def _find_missing(self, state: Checkpoint, program: Program, restore: bool) -> list[str]:
        """Return the names of the objects that the update needs, and that someone else has deleted."""
        steps = plan_steps(state.objects, program.components, unsure=_list_uncertain(state), restore=restore)
        updated = {step.name for step, _ in steps if step.op == "update"}
        return [
            name
            for name, recorded in state.objects.items()
            if (name in updated or recorded["type"] in program.observed)
            and not self._objects.exists(recorded)
        ]

    def _delete_unrecorded(self, state: Checkpoint) -> None:
        """Delete the objects of interrupted creates. As with the embedded engine, they are not adopted."""
        recorded = set(map(uid_of, state.objects.values()))
        requests = [resource for kind, resource in state.pending.values() if kind != DELETING]
        for resource in (*requests, *(entry["resource"] for entry in state.unconfirmed)):
            live = self._objects.live(resource["inputs"])
            if live and live["metadata"]["uid"] not in recorded and is_written_by(live, resource):
                self._objects.delete_and_wait({**resource, "outputs": live})

    def _finish_deletions(self, state: Checkpoint) -> list[Json]:
        """Delete and return the objects whose deletion or replacement had begun."""
        deleted = [
            resource if kind == DELETING else state.objects[name]
            for name, (kind, resource) in state.pending.items()
            if kind in (CREATING, DELETING) and name in state.objects
        ]
        for recorded in deleted:
            self._objects.delete_and_wait(recorded)
        return deleted


def _list_uncertain(state: Checkpoint) -> list[str]:
    return [name for name, (kind, _) in state.pending.items() if kind == UPDATING]


def _edit_state(
    data: bytes,
    state: Checkpoint,
    gone: Sequence[Json],
    uncertain: Collection[str],
    outputs: Mapping[str, str],
) -> bytes:
    """Return the checkpoint without pending operations and `gone`, and with `uncertain` to be reapplied."""
    document = json.loads(data)
    deployment = document["checkpoint"]["latest"]
    deployment.pop("pending_operations", None)
    identities = {(resource["urn"], resource["id"]) for resource in gone}
    resources = [item for item in deployment["resources"] if (item["urn"], item.get("id")) not in identities]
    for resource in resources:
        if resource["type"] == STACK_TYPE and outputs:
            resource["outputs"] = {**outputs, OBJECT_VERSIONS: "{}"}
        elif resource["type"] == STACK_TYPE:
            # If the embedded engine has left unrecorded changes, a UID without a version keeps them visible.
            describe = uid_of if state.has_unrecorded_changes else version_of
            versions = {name: describe(item) for name, item in state.objects.items() if state.outputs}
            resource.setdefault("outputs", {}).setdefault(OBJECT_VERSIONS, json.dumps(versions))
        elif resource.get("custom") and resource["type"] != JOB and name_of(resource) in uncertain:
            resource |= _REAPPLY
    deployment["resources"] = drop_missing_dependencies(resources)
    return json.dumps(document).encode()
