"""Function stacks, updated by the embedded engine.

Every write of a stack's state is conditional on the version that it was derived from. A process that has
written its lease into the state therefore owns the stack until it releases the lease or the lease expires.

- If a stack has changed (`If-Match`), the event is reprocessed immediately, up to 8 times. If another process
  holds the stack, there are 4 attempts within about a second, and then the response is 409.
- An object that was deleted manually is recreated by the next event that changes it, or by drift repair. If
  it is the Knative Service, the event is reprocessed without its revisions. A finished Job is never
  recreated, because that would repeat the build. An object that someone else created is not touched.

`pulumi` and `python -m engine` take Pulumi's lock files and then read the state. The control
plane therefore checks for locks before its first write and after its last one (see
`kn_common/state_storage/stack_files.py`). A lock that appears in between may belong to a process that
overwrites the record, so the event is reprocessed.
"""

import contextlib
import logging
from collections.abc import Callable, Iterator, Mapping
from functools import partial
from itertools import takewhile
from typing import Final

from automation.errors import (
    DependencyUnavailable,
    DeployFailed,
    DeploymentRejected,
    PlatformError,
    StackBusy,
)
from automation.function_stacks.checkpoint import Checkpoint, Json
from automation.function_stacks.objects import ObjectClient, ObjectGone, ObjectRejected, ObjectRequestFailed
from automation.function_stacks.steps import JOB, plan_steps, step_of
from automation.function_stacks.update import Update
from automation.functions.plan_model import Step
from automation.ports import ResourceGone, Snapshot, StackEntry, StackMoved
from components.resources.declarations import Program
from kn_common.state_storage.errors import (
    BackendError,
    CheckpointRefused,
    ConcurrentUpdateError,
    Replaced,
    StackError,
)
from kn_common.state_storage.locks import StackMutexes
from kn_common.state_storage.stack_files import Storage
from kn_common.state_storage.stack_names import StackRef

_REMOVAL_LEASE_SECONDS: Final = 120
"""Duration of the lease of a removal, which records none because it cannot be renewed."""
_MAX_REASON_CHARACTERS: Final = 2000
_LOG: Final = logging.getLogger(__name__)

ABANDONED_LOCK_SECONDS: Final = 900.0
"""Age at which a Pulumi lock counts as abandoned. Locks are not renewed, and updates take seconds."""


class StoredStacks:
    """The operations of a DeploymentEngine that change no stack. Both engines share them."""

    def __init__(
        self, storage: Storage, objects: ObjectClient, project: str, config: Mapping[str, str]
    ) -> None:
        self._storage = storage
        self._objects = objects
        self._project = project
        self._config = config
        self._system = storage.system

    def outputs(self, stack: str) -> Snapshot:
        with translate_errors(stack):
            return self._read(StackRef(self._project, stack)).snapshot()

    def drift(self, stack: str, snapshot: Snapshot | None = None) -> tuple[Step, ...]:
        steps = []
        with translate_errors(stack):
            for recorded in (snapshot or self.outputs(stack)).objects:
                if recorded["type"] == JOB:
                    continue
                live = self._objects.live(recorded["inputs"])
                if live is None:
                    steps.append(step_of("delete", recorded))
                elif changed := self._objects.drifted_fields(recorded, live):
                    steps.append(step_of("update", recorded, changed))
        return tuple(steps)

    def list_stacks(self, prefix: str = "", after: str = "", *, eager: bool = False) -> Iterator[StackEntry]:
        with translate_errors("*"):
            for entry in self._storage.iter_stacks(self._project, prefix, after, eager=eager):
                yield StackEntry(entry.name, entry.mark)

    def check(self) -> None:
        with translate_errors("*"):
            self._storage.check()

    def remove_leftovers(self, should_stop: Callable[[], bool]) -> None:
        with translate_errors("*"):
            for ref, backup in takewhile(lambda _: not should_stop(), self._storage.retired(self._project)):
                # Any other backup is all that is left of a function whose checkpoint was lost.
                with contextlib.suppress(CheckpointRefused):
                    if not Checkpoint(ref, self._config, backup, self._system).objects:
                        self._storage.remove_leftovers(ref)

    def _read(self, ref: StackRef, *, is_held: bool = False) -> Checkpoint:
        with self._storage.annotate_errors(ref):
            return Checkpoint(ref, self._config, self._storage.load(ref, fresh=not is_held), self._system)

    def _unlock_abandoned(self, ref: StackRef) -> bool:
        """Remove the locks of killed holders, which would block the function. Return whether it had any."""
        if count := self._storage.cancel_abandoned(ref, ABANDONED_LOCK_SECONDS):
            _LOG.warning("removing a stale stack lock", extra={"kl_stack": ref.name})
        return bool(count)


class FunctionStacks(StoredStacks):
    """The stacks of one project. See DeploymentEngine.

    `config` is the Pulumi configuration, for other tools that update a stack. `is_ordered` returns whether
    conditional writes exclude each other. In a folder on some network file systems, lock files must do that.
    """

    def __init__(
        self,
        storage: Storage,
        objects: ObjectClient,
        project: str,
        config: Mapping[str, str],
        is_ordered: Callable[[], bool] = lambda: True,
    ) -> None:
        super().__init__(storage, objects, project, config)
        self._is_ordered = is_ordered
        self._stack_mutexes = StackMutexes(storage.system)
        self._holder = f"replica-{storage.system.uuid()}"

    def up(
        self, stack: str, program: Program, *, expect: str, message: str, restore: bool = False
    ) -> Snapshot:
        return self._update(stack, expect, message, partial(Update.apply, program=program, restore=restore))

    def record(self, stack: str, outputs: Mapping[str, str], *, expect: str, message: str) -> Snapshot:
        return self._update(stack, expect, message, lambda update: update.record(outputs))

    def withdraw(
        self, stack: str, resource_type: str, outputs: Mapping[str, str], *, expect: str, message: str
    ) -> Snapshot:
        return self._update(stack, expect, message, lambda update: update.withdraw(resource_type, outputs))

    def preview(self, stack: str, program: Program) -> tuple[Step, ...]:
        with translate_errors(stack):
            state = self._read(StackRef(self._project, stack))
        return tuple(planned_step.step for planned_step in plan_steps(state.objects, program.components))

    def remove(self, stack: str, *, expect: str) -> None:
        def change(ref: StackRef) -> str:
            state = self._read_for_update(ref, expect)
            if state.objects or state.pending:
                self._new_update(ref, state, "removed").apply(Program())
            if not state.is_new:
                # Deletes are unconditional. The long lease blocks other writers until the delete completes.
                state.worker = {"host": self._holder}
                self._storage.remove(ref, backups=True, last_write=state.encode((), "removed"))
            return ""

        self._run_exclusively(stack, change)

    def remove_abandoned_locks(self) -> None:
        """Do nothing, because leases expire. An update removes an abandoned lock if it finds one."""

    def close(self, grace_seconds: float) -> None:
        del grace_seconds  # there are no background operations
        self._objects.close()

    def _read_for_update(self, ref: StackRef, expect: str) -> Checkpoint:
        """Return the expected version of the state, unless another process holds the stack."""
        state = self._read(ref, is_held=True)
        # `_stack_mutexes` excludes this process's threads
        require_updatable(self._storage, ref, state, expect, self._holder)
        state.worker = None
        return state

    def _new_update(self, ref: StackRef, state: Checkpoint, message: str) -> Update:
        return Update(self._storage, self._objects, ref, state, message, self._holder, self._system)

    def _update(self, stack: str, expect: str, message: str, run: Callable[[Update], str]) -> Snapshot:
        """Run an update on the version that a decision was made on, and return its result."""
        updates: list[Update] = []

        def change(ref: StackRef) -> str:
            updates.append(self._new_update(ref, self._read_for_update(ref, expect), message))
            return run(updates[-1])

        try:
            version = self._run_exclusively(stack, change)
        except StackMoved:
            if updates and updates[-1].unrecorded:
                self._discard(stack, updates[-1].unrecorded)
            raise
        return Snapshot(outputs=updates[-1].outputs, version=version)

    def _discard(self, stack: str, created: list[Json]) -> None:
        """Delete the objects that an update created after it lost its lease.

        The process that took over also watches for these objects, but only for a few minutes.
        """

        def change(ref: StackRef) -> str:
            state = self._read_for_update(ref, self._read(ref, is_held=True).version)
            return self._new_update(ref, state, "deleted the objects of an interrupted update").discard(
                created
            )

        try:
            self._run_exclusively(stack, change)
        except PlatformError as error:
            extra = {"kl_stack": stack, "kl_error": error.message}
            _LOG.warning("failed to delete the objects of an interrupted update; will retry", extra=extra)

    def _run_exclusively(self, stack: str, change: Callable[[StackRef], str]) -> str:
        """Change a stack while excluding other threads, replicas and tools. Return its new version."""
        ref = StackRef(self._project, stack)
        with translate_errors(stack), self._stack_mutexes.acquire(ref):
            for is_last_attempt in (False, True):
                try:
                    with self._storage.claimed(ref) if self._is_ordered() else self._storage.locked(ref):
                        version = change(ref)
                    break
                except ConcurrentUpdateError:
                    if is_last_attempt or not self._unlock_abandoned(ref):
                        raise
        return version


def require_updatable(
    storage: Storage, ref: StackRef, state: Checkpoint, expect: str, holder: str = ""
) -> None:
    """Raise StackMoved if the state has another version, and StackBusy if another holder has a lease."""
    if state.version != expect:
        raise StackMoved(f"stack {ref.name} was modified concurrently by another process")
    if state.worker and state.worker["host"] != holder:
        age = storage.age(ref)
        if age is not None and age < state.worker.get("leaseSeconds", _REMOVAL_LEASE_SECONDS):
            raise StackBusy(f"stack {ref.name} is being updated by another process")


@contextlib.contextmanager
def translate_errors(stack: str) -> Iterator[None]:
    """Convert the errors of stack operations to PlatformErrors."""
    try:
        yield
    except Replaced as error:
        raise StackMoved(f"stack {stack} was modified concurrently by another process") from error
    except ConcurrentUpdateError as error:
        raise StackBusy(f"stack {stack} is being updated by another process") from error
    except BackendError as error:
        summary = f"the state backend of stack {stack} is unreachable"
        raise DependencyUnavailable(f"{summary}: {error}", public=summary) from error
    except StackError as error:
        summary = f"cannot update stack {stack}"
        raise DeployFailed(f"{summary}: {error}", public=summary) from error
    except ObjectGone as error:
        raise ResourceGone(f"cannot update stack {stack}: {error}") from error
    except ObjectRejected as error:
        raise describe_rejection(str(error)) from error
    except ObjectRequestFailed as error:
        summary = f"the update of stack {stack} failed"
        if error.is_unavailable:
            unavailable = f"{summary}: the Kubernetes API is unavailable"
            raise DependencyUnavailable(
                f"{summary}: {error}", details=(str(error),), public=unavailable
            ) from error
        raise DeployFailed(f"{summary}: {error}", details=(str(error),), public=summary) from error


def describe_rejection(reason: str) -> DeploymentRejected:
    """Return the error for a rejected object. The reason is not public, because it may quote settings."""
    summary, reason = "the cluster rejected the deployment", reason[:_MAX_REASON_CHARACTERS]
    return DeploymentRejected(f"{summary}: {reason}", details=(reason,), public=summary)
