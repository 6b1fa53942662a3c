"""Updates of functions' stacks.

Each write of a stack's state replaces the one that it followed from, and no other. So a process that has
written down that it works on a stack has it, until its record is there or the note is two minutes old.

- A stack that has moved (`If-Match`) is decided on again at once, up to 8 times. One that somebody works on
  is tried 4 times within about a second, then the answer is 409.
- An update first writes down which objects it is about to touch. Its note ends early if its process is known
  to have ended, in the same pod.
- A creation without an answer stays in the state as pending. The next update looks for its object by manager
  and labels, deletes it, and creates it anew. It is not adopted: a Job may have ended meanwhile, and its
  result would have been taken for that of an unknown build. A change without an answer is made again.
- An object that was deleted by hand comes back with the next event that changes it, or by healing. A Job that
  has ended is never put back: that would build again. An object that somebody else has made is left alone.

`pulumi`, `python -m engine` and replicas of 0.1.0 take Pulumi's lock files, and read the state after that. So
the service looks for locks before its first write and after its last one (`claimed` in
`state_storage/stack_files.py`): a lock that has come meanwhile may belong to somebody who overwrites the
record, and the event is decided again. Where storage lets several writers be first, the service takes such
locks itself, with the alert StateStorageUnsafe.
"""

import contextlib
import logging
import os
import socket
import time
from collections import Counter
from collections.abc import Callable, Iterator, Mapping, Sequence
from typing import Any, Final

from automation.errors import DependencyUnavailable, DeployFailed, StackBusy
from automation.function_stacks.checkpoint import CREATING, UPDATING, Checkpoint
from automation.function_stacks.objects import JOB, ObjectRefused, Objects, Planned, planned, step_of
from automation.functions.plans import Step
from automation.ports import Listed, Snapshot, StackMoved
from components.declarations import Component, Program
from state_storage.errors import BackendError, ConcurrentUpdateError, Replaced, StackError
from state_storage.locks import StackMutexes, birth
from state_storage.stack_files import Storage, version_of
from state_storage.stack_names import StackRef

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
        self._components: Sequence[Component] = ()
        self._changes: Counter[str] = Counter()
        self._until = 0.0

    def record(self, outputs: Mapping[str, str]) -> str:
        """Replace the outputs alone, and return the state's new version."""
        self._state.outputs = outputs
        return self._finish("succeeded")

    def carry_out(
        self, components: Sequence[Component], outputs: Mapping[str, str], *, restore: bool = False
    ) -> str:
        """Bring about the components with these outputs, and return the state's version.

        With `restore` changes by others are undone. Raises ObjectRefused.
        """
        state, self._components = self._state, components
        is_settled = not state.pending
        try:
            self._undo_creations()
            steps = [*planned(state.objects, components, unsure=state.pending, restore=restore)]
            if is_settled and not steps and state.outputs == outputs:
                return state.version
            self._changes = Counter(one.step.op for one in steps)
            self._touch([one for one in steps if one.declared])
            state.outputs, state.pending = outputs, {}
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
                    live = self._objects.change(state.objects[new.name], step.after)
                else:
                    if step.op == "replace":
                        self._objects.delete(state.objects.pop(new.name))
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
        data = self._state.encode(self._components, self._message)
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
            return _snapshot(self._read(StackRef(self._project, stack)))

    def up(
        self, stack: str, program: Program, *, expect: str, message: str, restore: bool = False
    ) -> Snapshot:
        def change(ref: StackRef) -> str:
            update = Update(self._storage, self._objects, ref, self._free(ref, expect), message)
            again = restore or ref in self._unsettled
            self._unsettled.add(ref)
            try:
                return update.carry_out(program.components, program.outputs, restore=again)
            except ObjectRefused:  # the record is written
                self._unsettled.discard(ref)
                raise

        return Snapshot(outputs=program.outputs, version=self._in_turn(stack, change))

    def record(self, stack: str, outputs: Mapping[str, str], *, expect: str, message: str) -> Snapshot:
        def change(ref: StackRef) -> str:
            update = Update(self._storage, self._objects, ref, self._free(ref, expect), message)
            return update.record(outputs)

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
                Update(self._storage, self._objects, ref, state, "removed").carry_out((), {})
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


def _snapshot(state: Checkpoint) -> Snapshot:
    return Snapshot(outputs=state.outputs, version=state.version)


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
    except ObjectRefused as error:
        said = f"the update of stack {stack} failed"
        raise DeployFailed(said, details=(str(error),), public=said) from error
