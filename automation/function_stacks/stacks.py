"""Updates of functions' stacks.

Each write of a stack's state replaces the one that it followed from, and no other. So a process that has
written down that it works on a stack has it, until its record is there or the note is two minutes old.

- A stack that has moved (`If-Match`) is decided on again at once, up to 8 times. One that somebody works on
  is tried 4 times within about a second, then the answer is 409.
- An update first writes down which objects it is about to touch. Its note ends early if its process is known
  to have ended, in the same pod.
- A creation without an answer stays in the state as pending. The next update looks for its object by manager
  and labels, deletes it, and creates it anew. It is not adopted: a Job may have ended meanwhile, and its
  result would have been taken for that of an unknown build.
- A change without an answer is made again, and fields that only it has set are removed. If it has created an
  object that was gone, that one is deleted first.
- An object that was deleted by hand comes back with the next event that changes it, or by healing. If it is
  the Knative Service, the event is decided again without its revisions. A Job that has ended is never put
  back: that would build again. An object that somebody else has made is left alone.

`pulumi`, `python -m engine` and replicas of 0.1.0 take Pulumi's lock files, and read the state after that. So
the service looks for locks before its first write and after its last one (`claimed` in
`state_storage/stack_files.py`): a lock that has come meanwhile may belong to somebody who overwrites the
record, and the event is decided again. Where storage lets several writers be first, the service takes such
locks itself, with the alert StateStorageUnsafe.
"""

import contextlib
import datetime
import hashlib
import json
import logging
import os
import socket
import time
import uuid
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

from automation.errors import DependencyUnavailable, DeployFailed, StackBusy
from automation.function_stacks.objects import (
    JOB,
    ObjectGone,
    ObjectRefused,
    Objects,
    Planned,
    name_of,
    planned,
    step_of,
    with_fields_of,
)
from automation.functions.plans import Step
from automation.ports import Listed, ResourceGone, Snapshot, StackMoved
from components.declarations import Component, Program, Resource
from state_storage.errors import BackendError, CheckpointRefused, ConcurrentUpdateError, Replaced, StackError
from state_storage.locks import StackMutexes, birth
from state_storage.stack_files import Storage, version_of
from state_storage.stack_names import StackRef

# A stack's state, from and to Pulumi's checkpoint.
#
# What is not known here stays as it is, so that Pulumi and the engine find what they have written.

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
"""Member of the deployment's metadata with the process that touches the objects."""
_MESSAGE: Final = "knative-lambda-message"
"""Member with what the last update was for."""


class Checkpoint:
    """The state of one stack. `data` is the file; None: there is none."""

    def __init__(self, stack: StackRef, config: Mapping[str, str], data: bytes | None) -> None:
        self._stack = stack
        try:
            self._document: Json = json.loads(data) if data else {"version": VERSIONS[0]}
            written = self._document.get("version")
        except (ValueError, AttributeError) as error:
            raise CheckpointRefused(f"the state is no checkpoint: {error}") from error
        if written not in VERSIONS:
            known = " and ".join(map(str, VERSIONS))
            raise CheckpointRefused(f"the state has version {written!r}, and this release reads {known}")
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
        """The process that touches the objects."""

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
            "created": old.get("created") or _now(),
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
        latest = {
            **self._latest,
            "manifest": {
                "time": _now(),
                "magic": hashlib.sha256(_PROGRAM.encode()).hexdigest(),
                "version": _PROGRAM,
            },
            "resources": found,
            "metadata": {**self._metadata, _MESSAGE: message, _WORKER: self.worker},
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
        own = {"custom": True, "id": str(uuid.uuid4()), "inputs": settings, "outputs": self._config}
        self._providers.append({**self._entry(_PROVIDER, name), **own, "created": _now()})
        return self._providers[-1]

    def _entry(self, type_: str, name: str) -> Json:
        urn = f"urn:pulumi:{self._stack.name}::{self._stack.project}::{type_}::{name}"
        return {"urn": urn, "type": type_.rpartition("$")[2], "modified": _now()}


def _now() -> str:
    return datetime.datetime.now(datetime.UTC).isoformat().replace("+00:00", "Z")


# One update of a stack: notes what it is about to touch, touches it, and records the result.
#
# The outputs are replaced after the objects, so that a failure leaves the old ones. Deletions come last: one
# that fails is finished by the next update.

_WORKING_SECONDS: Final = 10.0
"""Seconds after which no further object is touched: one may take 107, with all pauses and repetitions."""


class Update:
    """An update of a stack that this process has, from the state that it follows from."""

    def __init__(
        self, storage: Storage, objects: Objects, stack: StackRef, state: Checkpoint, message: str
    ) -> None:
        self._storage = storage
        self._objects = objects
        self._stack = stack
        self._state = state
        self._message = message
        self._started = time.time()
        self._program = Program()
        self._changes: Counter[str] = Counter()
        self._until = 0.0

    def record(self, outputs: Mapping[str, str]) -> str:
        """Replace the outputs alone, and return the state's new version."""
        self._state.outputs = outputs
        return self._finish("succeeded")

    def withdraw(self, resource_type: str, outputs: Mapping[str, str]) -> str:
        """Delete the objects of one type, and return the state's new version. Raises ObjectRefused."""
        state = self._state
        try:
            self._undo_creations()
            names = [name for name, one in state.objects.items() if one["type"] == resource_type]
            self._changes["delete"] = len(names)
            self._allow_for_changes()
            state.pending |= {name: (DELETING, state.objects[name]) for name in names}
            self._delete(names)
            state.pending = {name: one for name, one in state.pending.items() if name not in names}
            state.outputs = outputs
        except ObjectRefused:
            self._finish("failed")
            raise
        return self._finish("succeeded")

    def carry_out(self, program: Program, *, restore: bool = False) -> str:
        """Bring about the program's components and outputs, and return the state's version.

        With `restore` changes by others are undone. Raises ObjectRefused.
        """
        state, self._program = self._state, program
        is_settled = not state.pending
        try:
            self._undo_creations()
            self._allow_for_changes()
            steps = [*planned(state.objects, program.components, unsure=state.pending, restore=restore)]
            if is_settled and not steps and state.outputs == program.outputs:
                return state.version
            self._changes = Counter(one.step.op for one in steps)
            self._touch([one for one in steps if one.declared])
            state.outputs, state.pending = program.outputs, {}
            self._delete([one.step.name for one in steps if not one.declared])
        except ObjectRefused:
            self._finish("failed")
            raise
        return self._finish("succeeded")

    def _undo_creations(self) -> None:
        """Delete what unanswered creations may have left. What they were to replace may be gone as well."""
        unanswered = [name for name, (kind, _) in self._state.pending.items() if kind == CREATING]
        if unanswered:
            self._begin()
        for name in unanswered:
            self._confirm()
            replaced = self._state.objects.get(name)
            self._objects.undo(self._state.pending[name][1], but=replaced)
            # A Job that is gone stays recorded: it would build again.
            if replaced and replaced["type"] != JOB and not self._objects.is_there(replaced):
                del self._state.objects[name]
            del self._state.pending[name]

    def _allow_for_changes(self) -> None:
        """Allow for what unanswered changes may have left: further fields, or a new object for a lost one."""
        objects = self._state.objects
        for name, (kind, sent) in self._state.pending.items():
            old = objects.get(name)
            if kind != UPDATING or old is None or old["type"] == JOB:  # of a Job only its turn changes
                continue
            # A patch removes only the fields that the record has.
            objects[name] = {**old, "inputs": with_fields_of(old["inputs"], sent["inputs"])}
            if self._objects.is_another(old):
                self._begin()
                self._objects.undo(sent, but=old)

    def _touch(self, steps: Sequence[Planned]) -> None:
        """Create and change objects. Until a call is answered, it is recorded as pending."""
        if not steps:
            return
        state = self._state
        unsure = set(state.pending)
        for step, new in steps:
            assert new
            if step.op == "update":
                state.pending[new.name] = UPDATING, {**state.objects[new.name], "inputs": step.after}
            else:
                state.pending[new.name] = CREATING, state.resource(new, step.after)
        self._begin()
        for step, new in steps:
            assert new
            try:
                self._confirm()
                if step.op == "update":
                    must_exist = new.type in self._program.must_exist
                    live = self._objects.change(state.objects[new.name], step.after, must_exist=must_exist)
                else:
                    if step.op == "replace":
                        self._objects.delete(state.objects[new.name])
                        del state.objects[new.name]  # only now: one that stays must stay recorded
                    live = self._objects.create(step.after)
            except ObjectRefused as error:
                unsure |= {new.name} if error.is_unanswered else set()
                state.pending = {name: one for name, one in state.pending.items() if name in unsure}
                raise
            state.objects[new.name] = state.resource(new, step.after, live)
            unsure.discard(new.name)

    def _delete(self, names: Sequence[str]) -> None:
        if names:
            self._begin()
        for name in names:
            self._confirm()
            self._objects.delete(self._state.objects[name])
            del self._state.objects[name]

    def _begin(self) -> None:
        """Write down that this process touches the objects. Nobody else does so until the next write."""
        pid = os.getpid()
        self._state.worker = {"host": socket.gethostname(), "pid": pid, "birth": birth(pid)}
        self._until = time.monotonic() + _WORKING_SECONDS
        self._save(forced=False)

    def _confirm(self) -> None:
        """Raise ObjectRefused if the note may be too old by the time that another object is touched."""
        if time.monotonic() > self._until:
            raise ObjectRefused("the API server is too slow; the next try goes on from here")

    def _save(self, *, forced: bool = True) -> bytes:
        data = self._state.encode(self._program.components, self._message)
        self._storage.save(self._stack, data, forced=forced)
        return data

    def _finish(self, result: str) -> str:
        """Write the record, with an entry of the stack's history."""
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
            "endTime": int(time.time()),
            "resourceChanges": dict(self._changes),
        }
        self._storage.record(self._stack, entry, data)
        return version_of(data)


_LOG: Final = logging.getLogger(__name__)

ABANDONED_SECONDS: Final = 120.0
"""Age in seconds at which a note counts as left by a killed process."""
ABANDONED_LOCK_SECONDS: Final = 900.0
"""The same for a lock of Pulumi's, which nobody renews: updates take seconds, not minutes."""


class FunctionStacks:
    """Stacks of one project. See DeploymentEngine.

    `config` is Pulumi's, for whoever goes on with a stack. `is_ordered` tells whether the storage lets just
    one of several writers be first. Where it does not, or that is not known yet, locks keep them apart.
    """

    def __init__(
        self,
        storage: Storage,
        objects: Objects,
        project: str,
        config: Mapping[str, str],
        is_ordered: Callable[[], bool | None] = lambda: True,
    ) -> None:
        self._storage = storage
        self._objects = objects
        self._project = project
        self._config = config
        self._is_ordered = is_ordered
        self._turns = StackMutexes()
        self._unsettled: set[StackRef] = set()
        """Stacks whose objects this process has touched without a record of it: they are applied again."""

    def outputs(self, stack: str) -> Snapshot:
        with translated(stack):
            state = self._read(ref := StackRef(self._project, stack))
            is_abandoned = bool(state.pending) and (self._storage.age(ref) or 0) >= ABANDONED_SECONDS
        resources = (*state.objects.values(), *(one for _, one in state.pending.values()))
        return Snapshot(
            outputs=state.outputs,
            version=state.version,
            is_abandoned=is_abandoned,
            resource_types=frozenset(one["type"] for one in resources),
        )

    def up(
        self, stack: str, program: Program, *, expect: str, message: str, restore: bool = False
    ) -> Snapshot:
        def change(ref: StackRef) -> str:
            update = Update(self._storage, self._objects, ref, self._free(ref, expect), message)
            again = restore or ref in self._unsettled
            self._unsettled.add(ref)
            try:
                return update.carry_out(program, restore=again)
            except ObjectRefused:  # the record is written
                self._unsettled.discard(ref)
                raise

        return Snapshot(outputs=program.outputs, version=self._in_turn(stack, change))

    def record(self, stack: str, outputs: Mapping[str, str], *, expect: str, message: str) -> Snapshot:
        def change(ref: StackRef) -> str:
            update = Update(self._storage, self._objects, ref, self._free(ref, expect), message)
            return update.record(outputs)

        return Snapshot(outputs=outputs, version=self._in_turn(stack, change))

    def withdraw(
        self, stack: str, resource_type: str, outputs: Mapping[str, str], *, expect: str, message: str
    ) -> Snapshot:
        def change(ref: StackRef) -> str:
            update = Update(self._storage, self._objects, ref, self._free(ref, expect), message)
            return update.withdraw(resource_type, outputs)

        return Snapshot(outputs=outputs, version=self._in_turn(stack, change))

    def preview(self, stack: str, program: Program) -> tuple[Step, ...]:
        with translated(stack):
            state = self._read(StackRef(self._project, stack))
        return tuple(one.step for one in planned(state.objects, program.components))

    def drift(self, stack: str) -> tuple[Step, ...]:
        found = []
        with translated(stack):
            for one in self._read(StackRef(self._project, stack)).objects.values():
                if one["type"] == JOB:
                    continue
                live = self._objects.live(one["inputs"])
                if live is None:
                    found.append(step_of("delete", one))
                elif changed := self._objects.changed_by_others(one, live):
                    found.append(step_of("update", one, changed))
        return tuple(found)

    def remove(self, stack: str, *, expect: str) -> None:
        def change(ref: StackRef) -> str:
            state = self._free(ref, expect)
            if state.objects or state.pending:
                Update(self._storage, self._objects, ref, state, "removed").carry_out(Program())
            if not state.is_new:
                self._storage.remove(ref)
            return ""

        self._in_turn(stack, change)

    def listed(self, prefix: str = "", after: str = "") -> Iterator[Listed]:
        with translated("*"):
            for one in self._storage.listed(self._project, prefix, after):
                yield Listed(one.name, one.mark)

    def check(self) -> None:
        with translated("*"):
            self._storage.check()

    def is_unsafe(self) -> bool:
        return self._is_ordered() is False

    def close(self, grace_seconds: float) -> None:
        del grace_seconds  # nothing runs by itself
        self._objects.close()

    def _read(self, ref: StackRef) -> Checkpoint:
        with self._storage.named(ref):
            return Checkpoint(ref, self._config, self._storage.load(ref))

    def _free(self, ref: StackRef, expect: str) -> Checkpoint:
        """Return the state that a decision was made on, if nobody else works on the stack."""
        state = self._read(ref)
        if state.version != expect:
            raise StackMoved(f"stack {ref.name} was changed by another process meanwhile")
        if state.worker and not _has_ended(state.worker):
            age = self._storage.age(ref)
            if age is not None and age < ABANDONED_SECONDS:
                raise StackBusy(f"stack {ref.name} is being updated by another process")
        state.worker = None
        return state

    def _in_turn(self, stack: str, change: Callable[[StackRef], str]) -> str:
        """Change a stack that no other thread, replica or program changes, and return its new version."""
        ref = StackRef(self._project, stack)
        with translated(stack), self._turns.taken(ref):
            for is_last in (False, True):
                try:
                    with self._storage.claimed(ref) if self._is_ordered() else self._storage.locked(ref):
                        version = change(ref)
                    break
                except ConcurrentUpdateError:
                    if is_last or not self._storage.cancel_abandoned(ref, ABANDONED_LOCK_SECONDS):
                        raise
                    # Its holder was killed. Without this the function would wait for an operator.
                    _LOG.warning("a lock that was left behind is broken", extra={"kl_stack": stack})
        self._unsettled.discard(ref)
        return version


def _has_ended(worker: Mapping[str, Any]) -> bool:
    """Whether a process is known to have ended, or is this one, whose turn it is."""
    if worker["host"] != socket.gethostname():
        return False
    pid: int = worker["pid"]
    return pid == os.getpid() or birth(pid) != worker["birth"]


@contextlib.contextmanager
def translated(stack: str) -> Iterator[None]:
    """Raise PlatformErrors for what goes wrong with a stack."""
    try:
        yield
    except Replaced as error:
        raise StackMoved(f"stack {stack} was changed by another process meanwhile") from error
    except ConcurrentUpdateError as error:
        raise StackBusy(f"stack {stack} is being updated by another process") from error
    except BackendError as error:
        raise DependencyUnavailable(f"the state of stack {stack} cannot be reached") from error
    except StackError as error:
        said = f"stack {stack} cannot be updated"
        raise DeployFailed(f"{said}: {error}", public=said) from error
    except ObjectGone as error:
        raise ResourceGone(f"stack {stack} cannot be updated: {error}") from error
    except ObjectRefused as error:
        said = f"the update of stack {stack} failed"
        raise DeployFailed(said, details=(str(error),), public=said) from error
