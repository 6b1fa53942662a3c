"""Functions' stacks, updated by the built-in engine.

Each write of a stack's state replaces the one that it followed from, and no other. So a process that has
written its lease into the state has the stack, until it releases the lease or the lease expires.

- A stack that has moved (`If-Match`) is decided on again at once, up to 8 times. One that another process
  holds is tried 4 times within about a second, then the response is 409.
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
import logging
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from typing import Final

from automation.errors import DependencyUnavailable, DeployFailed, PlatformError, StackBusy
from automation.function_stacks.checkpoint import Checkpoint, Json
from automation.function_stacks.objects import JOB, ObjectGone, ObjectRefused, Objects, planned, step_of
from automation.function_stacks.update import Update
from automation.functions.plans import Step
from automation.ports import Listed, ResourceGone, Snapshot, StackMoved
from components.declarations import Program
from state_storage.errors import BackendError, ConcurrentUpdateError, Replaced, StackError
from state_storage.locks import StackMutexes
from state_storage.stack_files import Storage
from state_storage.stack_names import StackRef

_LOG: Final = logging.getLogger(__name__)

_UNRENEWED_SECONDS: Final = 120
"""Duration of a lease that names none. Version 0.2.0 did not renew its leases."""
ABANDONED_LOCK_SECONDS: Final = 900.0
"""Age at which a lock of Pulumi's counts as abandoned. Nobody renews it, and updates take seconds."""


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
        self._system = storage.system
        self._turns = StackMutexes(storage.system)
        self._holder = f"replica-{storage.system.uuid()}"

    def outputs(self, stack: str) -> Snapshot:
        with translated(stack):
            return self._read(StackRef(self._project, stack)).snapshot()

    def up(
        self, stack: str, program: Program, *, expect: str, message: str, restore: bool = False
    ) -> Snapshot:
        version = self._update(
            stack, expect, message, partial(Update.apply, program=program, restore=restore)
        )
        return Snapshot(outputs=program.outputs, version=version)

    def record(self, stack: str, outputs: Mapping[str, str], *, expect: str, message: str) -> Snapshot:
        version = self._update(stack, expect, message, lambda update: update.record(outputs))
        return Snapshot(outputs=outputs, version=version)

    def withdraw(
        self, stack: str, resource_type: str, outputs: Mapping[str, str], *, expect: str, message: str
    ) -> Snapshot:
        version = self._update(stack, expect, message, lambda update: update.withdraw(resource_type, outputs))
        return Snapshot(outputs=outputs, version=version)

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
                self._begin(ref, state, "removed").apply(Program())
            if not state.is_new:
                # Storage deletes without a condition. The long lease keeps others from writing meanwhile.
                state.worker = {"host": self._holder}
                self._storage.remove(ref, last_write=state.encode((), "removed"))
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

    def _read(self, ref: StackRef, *, is_held: bool = False) -> Checkpoint:
        with self._storage.named(ref):
            return Checkpoint(ref, self._config, self._storage.load(ref, fresh=not is_held), self._system)

    def _free(self, ref: StackRef, expect: str) -> Checkpoint:
        """Return the state that a decision was made on, if nobody else works on the stack."""
        state = self._read(ref, is_held=True)
        if state.version != expect:
            raise StackMoved(f"stack {ref.name} was modified concurrently by another process")
        if state.worker and state.worker["host"] != self._holder:  # `_turns` excludes our own threads
            age = self._storage.age(ref)
            if age is not None and age < state.worker.get("leaseSeconds", _UNRENEWED_SECONDS):
                raise StackBusy(f"stack {ref.name} is being updated by another process")
        state.worker = None
        return state

    def _begin(self, ref: StackRef, state: Checkpoint, message: str) -> Update:
        return Update(self._storage, self._objects, ref, state, message, self._holder, self._system)

    def _update(self, stack: str, expect: str, message: str, run: Callable[[Update], str]) -> str:
        """Run an update on the version that a decision was made on, and return the new version."""
        updates: list[Update] = []

        def change(ref: StackRef) -> str:
            updates.append(self._begin(ref, self._free(ref, expect), message))
            return run(updates[-1])

        try:
            return self._in_turn(stack, change)
        except StackMoved:
            if updates and updates[-1].unrecorded:
                self._discard(stack, updates[-1].unrecorded)
            raise

    def _discard(self, stack: str, created: list[Json]) -> None:
        """Delete what an update has created after it lost its lease.

        The process that took over watches for these objects too, but only for some minutes.
        """

        def change(ref: StackRef) -> str:
            state = self._free(ref, self._read(ref, is_held=True).version)
            return self._begin(ref, state, "deleted the objects of an interrupted update").discard(created)

        try:
            self._in_turn(stack, change)
        except PlatformError as error:
            extra = {"kl_stack": stack, "kl_error": error.message}
            _LOG.warning("failed to delete the objects of an interrupted update; will retry", extra=extra)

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
                    _LOG.warning("removing a stale stack lock", extra={"kl_stack": stack})
        return version


@contextlib.contextmanager
def translated(stack: str) -> Iterator[None]:
    """Raise PlatformErrors for what goes wrong with a stack."""
    try:
        yield
    except Replaced as error:
        raise StackMoved(f"stack {stack} was modified concurrently by another process") from error
    except ConcurrentUpdateError as error:
        raise StackBusy(f"stack {stack} is being updated by another process") from error
    except BackendError as error:
        said = f"the state backend of stack {stack} is unreachable"
        raise DependencyUnavailable(f"{said}: {error}", public=said) from error
    except StackError as error:
        said = f"cannot update stack {stack}"
        raise DeployFailed(f"{said}: {error}", public=said) from error
    except ObjectGone as error:
        raise ResourceGone(f"cannot update stack {stack}: {error}") from error
    except ObjectRefused as error:
        said = f"the update of stack {stack} failed"
        if error.is_unavailable:
            unavailable = f"{said}: the Kubernetes API is unavailable"
            raise DependencyUnavailable(
                f"{said}: {error}", details=(str(error),), public=unavailable
            ) from error
        raise DeployFailed(f"{said}: {error}", details=(str(error),), public=said) from error
