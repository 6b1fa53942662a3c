"""Updates function stacks with the Pulumi engine, and handles its locks and errors."""

import contextlib
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Final

from automation.adapters.automation_api.cli_errors import find_rejection, is_unanswered
from automation.adapters.automation_api.engine import AutomationApiEngine
from automation.adapters.automation_api.inline_program import apply_program, run_program
from automation.adapters.automation_api.plan_steps import is_shown_in_plan, to_plan_step
from automation.adapters.automation_api.state_repair import StateRepair
from automation.errors import DependencyUnavailable, DeployFailed
from automation.function_stacks.checkpoint import OBJECT_VERSIONS, Checkpoint, Json
from automation.function_stacks.objects import ObjectClient
from automation.function_stacks.stacks import StoredStacks, describe_rejection, translate_errors
from automation.functions.plan_model import Step
from automation.functions.program import retain_applied_outputs
from automation.ports import Snapshot, StackMoved
from components.resources.declarations import Program
from engine import ConcurrentUpdateError, StackNotFound, StackRef, UpdateFailed, UpdateResult
from engine import StackMoved as EngineStackMoved
from engine.options import Options
from engine.reporting.events import EventSink
from kn_common.state_storage.errors import BackendError
from kn_common.state_storage.locks import StackMutexes, raise_if_locked
from kn_common.state_storage.stack_files import Storage

CLI_VARIABLES: Final = {"PULUMI_K8S_ENABLE_PATCH_FORCE": "true"}
"""A manual edit transfers ownership of a field. A forced patch reclaims it, as the embedded engine does."""

_THREAD_WAIT_SECONDS: Final = 15.0
_LOCK_PAUSES: Final = (0.5,) * 8
"""Waits for an update by this replica and by another. A caller's own retries end before a typical update."""
_NO_OBJECTS: Final = Program()


class AutomationApiStacks(StoredStacks):
    """A DeploymentEngine for stacks of one project, all with the same configuration.

    Drift checks do not use `pulumi refresh`, because even its preview locks the stack.
    """

    def __init__(
        self,
        engine: AutomationApiEngine,
        storage: Storage,
        objects: ObjectClient,
        project: str,
        config: Mapping[str, str],
    ) -> None:
        super().__init__(storage, objects, project, config)
        self._engine = engine
        self._mutexes = StackMutexes()
        self._repair = StateRepair(storage, objects)

    def up(
        self, stack: str, program: Program, *, expect: str, message: str, restore: bool = False
    ) -> Snapshot:
        with self._hold(stack) as ref:
            state = self._repair.prepare(ref, program, expect, restore=restore)
            inline = partial(apply_program, _omit_finished_build(program, state))
            return self._run(partial(self._engine.up, program=inline), ref, state, message, program)

    def record(self, stack: str, outputs: Mapping[str, str], *, expect: str, message: str) -> Snapshot:
        with self._hold(stack) as ref:
            state = self._repair.prepare(ref, _NO_OBJECTS, expect)
            written = retain_applied_outputs(outputs, state.outputs)
            written[OBJECT_VERSIONS] = state.object_versions or "{}"
            inline = partial(run_program, Program(outputs=written))
            up = partial(self._engine.up, program=inline, options=Options(excludes=("**",)))
            return self._run(up, ref, state, message)

    def withdraw(
        self, stack: str, resource_type: str, outputs: Mapping[str, str], *, expect: str, message: str
    ) -> Snapshot:
        destroy = partial(self._engine.destroy, options=Options(targets=(f"**{resource_type}::**",)))
        with self._hold(stack) as ref:
            result = self._run(destroy, ref, self._repair.prepare(ref, _NO_OBJECTS, expect), message)
        return self.record(stack, outputs, expect=result.version, message=message)

    def preview(self, stack: str, program: Program) -> tuple[Step, ...]:
        ref, steps = self._ref(stack), list[Json]()
        with _translate_errors(stack):
            inline = partial(run_program, _omit_finished_build(program, self._read(ref)))
            self._engine.preview(
                ref, inline, config=self._config, on_event=_collect("resourcePreEvent", steps)
            )
        return tuple(to_plan_step(metadata) for metadata in steps if is_shown_in_plan(metadata))

    def remove(self, stack: str, *, expect: str) -> None:
        with self._hold(stack) as ref, contextlib.suppress(StackNotFound):
            self._run(self._engine.destroy, ref, self._repair.prepare(ref, _NO_OBJECTS, expect), "removed")
            self._engine.remove(ref)
            self._storage.remove_leftovers(ref)

    def remove_abandoned_locks(self) -> None:
        with _translate_errors("*"):
            for stack in self._storage.locked_stacks(self._project):
                self._unlock_abandoned(self._ref(stack))

    def close(self, grace_seconds: float) -> None:
        self._engine.close(grace_seconds)
        self._objects.close()

    @contextlib.contextmanager
    def _hold(self, stack: str) -> Iterator[StackRef]:
        """Wait for a running update of the stack, and exclude the other threads of this process."""
        ref = self._ref(stack)
        with _translate_errors(stack), self._mutexes.acquire(ref, _THREAD_WAIT_SECONDS):
            self._wait_until_unlocked(ref)
            yield ref

    def _wait_until_unlocked(self, ref: StackRef) -> None:
        for pause in _LOCK_PAUSES:
            with contextlib.suppress(ConcurrentUpdateError):
                return raise_if_locked(self._storage.backend, ref)
            if not self._unlock_abandoned(ref):
                self._system.sleep(pause)
        return raise_if_locked(self._storage.backend, ref)

    def _run(
        self,
        operation: Callable[..., UpdateResult],
        ref: StackRef,
        state: Checkpoint,
        message: str,
        program: Program = _NO_OBJECTS,
    ) -> Snapshot:
        """Run an operation of the CLI on a prepared state."""
        failed = list[Json]()
        on_event = _collect("resOpFailedEvent", failed)
        try:
            result = operation(
                ref, config=self._config, expect=state.version, message=message, on_event=on_event
            )
        except UpdateFailed as error:
            if failed and is_unanswered(error):
                self._repair.mark_pending(ref, program, failed)
            raise
        with contextlib.suppress(BackendError):  # The next update prunes too.
            self._storage.history.prune(ref)
        outputs = {name: value for name, value in result.outputs.items() if name != OBJECT_VERSIONS}
        return Snapshot(outputs=outputs, version=result.version)

    def _ref(self, stack: str) -> StackRef:
        return StackRef(self._project, stack)


def _collect(kind: str, steps: list[Json]) -> EventSink:
    """Return an event sink that appends the step of each event of this kind."""
    return lambda event: steps.append(event[kind]["metadata"]) if kind in event else None


def _omit_finished_build(program: Program, state: Checkpoint) -> Program:
    """Omit a finished Job that the state no longer has, because creating it would repeat the build."""
    components = tuple(
        component
        for component in program.components
        if all(
            item.name in state.objects or "spec" not in item.ignore_changes for item in component.resources
        )
    )
    return replace(program, components=components)


@contextlib.contextmanager
def _translate_errors(stack: str) -> Iterator[None]:
    with translate_errors(stack):
        try:
            yield
        except EngineStackMoved as error:
            raise StackMoved(f"stack {stack} was modified concurrently by another process") from error
        except UpdateFailed as error:
            if not is_unanswered(error) and (rejection := find_rejection(error)):
                raise describe_rejection(rejection) from error
            summary = f"the update of stack {stack} failed"
            reason = ": ".join((summary, *error.diagnostics[:1]))
            kind = DependencyUnavailable if is_unanswered(error) else DeployFailed
            raise kind(reason, details=error.diagnostics, public=summary) from error
