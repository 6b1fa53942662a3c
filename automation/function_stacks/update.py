"""One update of a function's stack: it records its intent, changes objects, and records the result.

The outputs are replaced after objects are created and changed, so a failure leaves the old ones. Deletions
come last. Anything that an update leaves undone is recorded, and the next update finishes it.

An update holds a lease of a few seconds, which is part of the checkpoint. It renews the lease with a
conditional write. A process that was paused can still have one request in flight after it has lost the lease.
The next update makes each kind of late request harmless:
- A late change names an outdated resource version, because pending objects are changed again.
- A late deletion names a uid that is gone, because pending deletions are completed first.
- A late creation cannot be prevented. Its object carries the ID of its update, and is deleted when it
  appears.
"""

import contextlib
import math
from collections import Counter
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from automation.function_stacks.checkpoint import CREATING, DELETING, UPDATING, Checkpoint, Json
from automation.function_stacks.objects import (
    ObjectClient,
    ObjectGone,
    ObjectRequestFailed,
    Writer,
    is_written_by,
    uid_of,
    with_update_id,
)
from automation.function_stacks.steps import JOB, PlannedStep, plan_steps, with_fields_of
from automation.functions.program import retain_applied_outputs
from components.resources.declarations import Program, Resource
from kn_common.state_storage.stack_files import Storage, checkpoint_version
from kn_common.state_storage.stack_names import StackRef
from kn_common.system import System

LEASE_SECONDS: Final = 12
"""Time after its last write during which an update blocks other processes."""
_RENEWAL_SECONDS: Final = 4.0
"""Age at which the lease is renewed before the next request."""
_LATE_CREATION_SECONDS: Final = 600.0
"""How long other processes watch for an object whose create request got no response."""


class Update:
    """An update of a stack that no other process holds. `holder` identifies this process in the lease."""

    def __init__(
        self,
        storage: Storage,
        objects: ObjectClient,
        stack: StackRef,
        state: Checkpoint,
        message: str,
        holder: str,
        system: System,
    ) -> None:
        self._storage = storage
        self._objects = objects
        self._stack = stack
        self._state = state
        self._message = message
        self._holder = holder
        self._system = system
        self._writer = Writer(update_id=system.uuid().hex[:16], confirm=self._confirm_lease)
        self._started = system.time()
        self._program = Program()
        self._changes: Counter[str] = Counter()
        self._renewed_at = -math.inf, -math.inf
        self.unrecorded: list[Json] = []
        """Objects that this update has created since its last write of the checkpoint."""

    @property
    def outputs(self) -> Mapping[str, str]:
        """The stack's current outputs."""
        return self._state.outputs

    def record(self, outputs: Mapping[str, str]) -> str:
        """Replace only the outputs, and return the state's new version."""
        self._state.outputs = retain_applied_outputs(outputs, self._state.outputs)
        return self._finish("succeeded")

    def apply(self, program: Program, *, restore: bool = False) -> str:
        """Apply the program's components and outputs, and return the state's version.

        With `restore`, external changes are reverted. Raises ObjectRequestFailed.
        """
        state, self._program = self._state, program
        was_settled, unconfirmed = not state.is_unfinished, state.unconfirmed
        with self._recording_failure():
            self._resolve_pending()
            steps = [*plan_steps(state.objects, program.components, unsure=state.pending, restore=restore)]
            is_unchanged = state.outputs == program.outputs and state.unconfirmed == unconfirmed
            if was_settled and is_unchanged and not (steps or state.worker):
                return state.version
            self._changes = Counter(planned_step.step.op for planned_step in steps)
            self._require_unchanged({planned_step.step.name for planned_step in steps})
            self._write([planned_step for planned_step in steps if planned_step.declared])
            state.outputs, state.pending, state.has_unrecorded_changes = program.outputs, {}, False
            self._delete([planned_step.step.name for planned_step in steps if not planned_step.declared])
        return self._finish("succeeded")

    def withdraw(self, resource_type: str, outputs: Mapping[str, str]) -> str:
        """Delete the objects of one type, and return the state's new version. Raises ObjectRequestFailed."""
        state = self._state
        with self._recording_failure():
            self._resolve_pending()
            names = [name for name, recorded in state.objects.items() if recorded["type"] == resource_type]
            self._changes["delete"] = len(names)
            try:
                self._delete(names)
            except ObjectRequestFailed as error:
                if not error.is_unanswered:  # the outputs still need the objects, and they are intact
                    state.pending = {
                        name: operation for name, operation in state.pending.items() if name not in names
                    }
                raise
            state.outputs = retain_applied_outputs(outputs, state.outputs)
            state.has_unrecorded_changes = True
        return self._finish("succeeded")

    def discard(self, resources: Sequence[Json]) -> str:
        """Delete the objects that an earlier update of this process has created after losing its lease."""
        self._watch_for_late_creation(resources)
        with self._recording_failure():
            self._confirm_lease()
            self._delete_unrecorded()
        return self._finish("succeeded")

    def _resolve_pending(self) -> None:
        """Make the state safe to plan from, whatever the outcome of requests without a response."""
        state = self._state
        self._watch_for_late_creation(
            [resource for kind, resource in state.pending.values() if kind != DELETING]
        )
        self._delete_unrecorded()
        declared = {
            resource.name: resource
            for component in self._program.components
            for resource in component.resources
        }
        for name, (kind, sent) in list(state.pending.items()):
            old = state.objects.get(name)
            if old is None or (kind == UPDATING and old["type"] == JOB):  # only `suspend` of a Job changes
                del state.pending[name]
            elif kind == UPDATING:
                # A patch removes only the fields that the record has.
                state.objects[name] = {**old, "inputs": with_fields_of(old["inputs"], sent["inputs"])}
            elif kind in (CREATING, DELETING) and name in declared:  # Pulumi also has "reading" and others
                self._complete_deletion(declared[name])

    def _complete_deletion(self, resource: Resource) -> None:
        """Finish deleting an object that may be missing or terminating, so that it is recreated."""
        state = self._state
        # A finished Job stays recorded even if it no longer exists, because a new one would repeat the build.
        if "spec" not in resource.ignore_changes:
            self._objects.delete(state.objects[resource.name], self._writer)
            del state.objects[resource.name]
        del state.pending[resource.name]

    def _watch_for_late_creation(self, resources: Sequence[Json]) -> None:
        until = self._system.time() + _LATE_CREATION_SECONDS
        watched = [entry["resource"] for entry in self._state.unconfirmed]
        added = [{"resource": resource, "until": until} for resource in resources if resource not in watched]
        self._state.unconfirmed = [*self._state.unconfirmed, *added]

    def _delete_unrecorded(self) -> None:
        """Delete the objects that were created by requests that got no response.

        They are not adopted, because a Job may already have finished, and its result was then discarded as
        belonging to an unknown build.
        """
        state, now = self._state, self._system.time()
        recorded = set(map(uid_of, state.objects.values()))
        for resource in (entry["resource"] for entry in state.unconfirmed):
            live = self._objects.live(resource["inputs"])
            if live and live["metadata"]["uid"] not in recorded and is_written_by(live, resource):
                self._objects.delete({**resource, "outputs": live}, self._writer)
        state.unconfirmed = [entry for entry in state.unconfirmed if entry["until"] > now]

    def _require_unchanged(self, changed: set[str]) -> None:
        """Raise ObjectGone if the outputs describe a missing object that no step would notice."""
        for name, recorded in self._state.objects.items():
            if recorded["type"] in self._program.observed and name not in changed:
                self._confirm_lease()
                if not self._objects.exists(recorded):
                    raise ObjectGone(f"{recorded['inputs']['kind']} {recorded['id']} no longer exists")

    def _write(self, steps: Sequence[PlannedStep]) -> None:
        """Create and change objects. A request is recorded as pending until it has a response."""
        if not steps:
            return
        state, earlier = self._state, dict(self._state.pending)
        for step, new in steps:
            assert new
            if step.op == "update":
                kind, resource = UPDATING, {**state.objects[new.name], "inputs": step.after}
            else:
                kind, resource = CREATING, state.resource(new, step.after)
            state.pending[new.name] = kind, with_update_id(resource, self._writer)
        self._renew_lease()
        for number, planned_step in enumerate(steps):
            try:
                self._write_object(planned_step)
            except ObjectRequestFailed as error:
                # A replacement that was rejected may have deleted the old object first.
                may_be_half_done = planned_step.step.op == "replace" and state.has_unrecorded_changes
                first_without_effect = number + 1 if error.is_unanswered or may_be_half_done else number
                for step, _ in steps[first_without_effect:]:
                    del state.pending[step.name]
                    state.pending |= {step.name: earlier[step.name]} if step.name in earlier else {}
                raise

    def _write_object(self, planned_step: PlannedStep) -> None:
        state, (step, new) = self._state, planned_step
        assert new
        old = state.objects.get(new.name)
        if old and step.op == "update":
            must_exist = new.type in self._program.must_exist
            live = self._objects.update(old, step.after, self._writer, must_exist=must_exist)
        else:
            if old:
                self._objects.delete(old, self._writer)
                state.has_unrecorded_changes = True
            live = self._objects.create(step.after, self._writer)
        _, sent = state.pending.pop(new.name)
        state.objects[new.name], state.has_unrecorded_changes = state.resource(new, step.after, live), True
        if not old or uid_of(old) != live["metadata"]["uid"]:
            self.unrecorded.append(sent)

    def _delete(self, names: Sequence[str]) -> None:
        if not names:
            return
        state = self._state
        state.pending |= {name: (DELETING, state.objects[name]) for name in names}
        self._renew_lease()
        for name in names:
            self._objects.delete(state.objects[name], self._writer)
            del state.objects[name], state.pending[name]

    def _confirm_lease(self) -> None:
        """Ensure that this update still holds the lease. Raises Replaced if another process took it."""
        # A monotonic clock stops while a machine is suspended, and the wall clock can be set back.
        monotonic, wall = self._renewed_at
        if max(self._system.monotonic() - monotonic, self._system.time() - wall) > _RENEWAL_SECONDS:
            self._renew_lease()

    def _renew_lease(self) -> None:
        started = self._system.monotonic(), self._system.time()
        self._state.worker = {"host": self._holder, "leaseSeconds": LEASE_SECONDS}
        self._save(forced=False)
        self._renewed_at = started

    def _save(self, *, forced: bool = True) -> bytes:
        data = self._state.encode(self._program.components, self._message)
        self._storage.save(self._stack, data, forced=forced)
        self.unrecorded = []
        return data

    @contextlib.contextmanager
    def _recording_failure(self) -> Iterator[None]:
        try:
            yield
        except ObjectRequestFailed:
            self._finish("failed")
            raise

    def _finish(self, result: str) -> str:
        """Release the lease, and add an entry to the stack's history."""
        self._state.worker = None
        data = self._save()
        entry = {
            "kind": "update",
            "startTime": int(self._started),
            "message": self._message,
            "environment": {},
            "config": {},
            "version": 0,
            "result": result,
            "endTime": int(self._system.time()),
            "resourceChanges": dict(self._changes),
        }
        self._storage.record(self._stack, entry, data)
        return checkpoint_version(data)
