"""Updates function stacks with the Pulumi engine, and handles its locks and errors."""

import contextlib
import logging
from collections.abc import Callable, Iterator, Mapping
from dataclasses import replace
from functools import partial
from typing import Any, Concatenate, Final, ParamSpec

from automation.adapters.automation_api.engine import AutomationApiEngine
from automation.adapters.automation_api.inline_program import run_program
from automation.adapters.automation_api.plan_steps import is_shown_in_plan, to_plan_step
from automation.errors import DeployFailed
from automation.function_stacks.checkpoint import Checkpoint
from automation.function_stacks.stacks import ABANDONED_LOCK_SECONDS, translate_errors
from automation.functions.plan_model import Step
from automation.functions.program import retain_applied_outputs
from automation.ports import Snapshot, StackEntry, StackMoved
from components.declarations import Program
from engine import ConcurrentUpdateError, StackNotFound, StackRef, UpdateFailed, UpdateResult
from engine import StackMoved as EngineStackMoved
from engine.options import Options

_Arguments = ParamSpec("_Arguments")

_LOG: Final = logging.getLogger(__name__)

_BUILD_JOB_URNS: Final = ("**kubernetes:batch/v1:Job::**",)
"""URNs of build Jobs. These expire automatically, and restoring one would repeat the build."""

_ALL_URNS: Final = ("**",)
"""URNs of all resources."""

_FORCE_PATCH_CONFIG: Final = {"kubernetes:enablePatchForce": "true"}
"""A manual edit transfers ownership of a field. A forced patch reclaims the ownership."""


class AutomationApiStacks:
    """A DeploymentEngine for stacks of one project, all with the same configuration."""

    def __init__(self, engine: AutomationApiEngine, project: str, config: Mapping[str, str]) -> None:
        self._engine = engine
        self._project = project
        self._config = config

    def outputs(self, stack: str) -> Snapshot:
        with _translate_errors(stack):
            ref = self._ref(stack)
            snapshot = Checkpoint(ref, self._config, self._engine.checkpoint(ref)).snapshot()
        # Pulumi's `up` does not clear the markers of an unfinished update, so the update would be retried
        # forever.
        return replace(snapshot, is_unfinished=False, is_ahead=False)

    def up(
        self, stack: str, program: Program, *, expect: str, message: str, restore: bool = False
    ) -> Snapshot:
        options = Options(refresh=True, excludes=_BUILD_JOB_URNS) if restore else Options()
        config = {**self._config, **_FORCE_PATCH_CONFIG} if restore else self._config
        return self._up(stack, program, config=config, expect=expect, message=message, options=options)

    def record(self, stack: str, outputs: Mapping[str, str], *, expect: str, message: str) -> Snapshot:
        program = Program(outputs=retain_applied_outputs(outputs, self.outputs(stack).outputs))
        options = Options(excludes=_ALL_URNS)
        return self._up(stack, program, config=self._config, expect=expect, message=message, options=options)

    def withdraw(
        self, stack: str, resource_type: str, outputs: Mapping[str, str], *, expect: str, message: str
    ) -> Snapshot:
        options = Options(targets=(f"**{resource_type}::**",))
        with _translate_errors(stack):
            result = self._run_with_lock_recovery(
                self._engine.destroy, self._ref(stack), config=self._config, expect=expect, options=options
            )
        return self.record(stack, outputs, expect=result.version, message=message)

    def preview(self, stack: str, program: Program) -> tuple[Step, ...]:
        step_events: list[Mapping[str, Any]] = []

        def collect(event: dict[str, Any]) -> None:
            if "resourcePreEvent" in event:
                step_events.append(event["resourcePreEvent"]["metadata"])

        with _translate_errors(stack):
            self._engine.preview(
                self._ref(stack), partial(run_program, program), config=self._config, on_event=collect
            )
        return tuple(to_plan_step(metadata) for metadata in step_events if is_shown_in_plan(metadata))

    def drift(self, stack: str) -> tuple[Step, ...]:
        step_events: list[Mapping[str, Any]] = []

        def collect(event: dict[str, Any]) -> None:
            # A refresh emits the same start event for every resource. The results are in the completion
            # events.
            if "resOutputsEvent" in event:
                step_events.append(event["resOutputsEvent"]["metadata"])

        options = Options(preview_only=True, excludes=_BUILD_JOB_URNS)
        with _translate_errors(stack):
            self._engine.refresh(self._ref(stack), config=self._config, on_event=collect, options=options)
        return tuple(to_plan_step(metadata) for metadata in step_events if is_shown_in_plan(metadata))

    def remove(self, stack: str, *, expect: str) -> None:
        with _translate_errors(stack), contextlib.suppress(StackNotFound):
            self._run_with_lock_recovery(
                self._engine.destroy, self._ref(stack), config=self._config, expect=expect
            )
            self._engine.remove(self._ref(stack))

    def list_stacks(self, prefix: str = "", after: str = "") -> Iterator[StackEntry]:
        with _translate_errors("*"):
            for entry in self._engine.listed(self._project, prefix, after):
                yield StackEntry(entry.name, entry.mark)

    def check(self) -> None:
        with _translate_errors("*"):
            self._engine.check()

    def is_unsafe(self) -> bool:
        """Return False, because Pulumi uses its own locks on every backend."""
        return False

    def close(self, grace_seconds: float) -> None:
        self._engine.close(grace_seconds)

    def _up(self, stack: str, program: Program, **arguments: Any) -> Snapshot:
        with _translate_errors(stack):
            result = self._run_with_lock_recovery(
                self._engine.up, self._ref(stack), partial(run_program, program), **arguments
            )
        return Snapshot(outputs=result.outputs, version=result.version)

    def _run_with_lock_recovery(
        self,
        operation: Callable[Concatenate[StackRef, _Arguments], UpdateResult],
        stack: StackRef,
        *args: _Arguments.args,
        **kwargs: _Arguments.kwargs,
    ) -> UpdateResult:
        """Run an operation, and retry it once if it failed because of an abandoned lock."""
        try:
            return operation(stack, *args, **kwargs)
        except ConcurrentUpdateError:
            if not self._engine.cancel_abandoned(stack, older_than_seconds=ABANDONED_LOCK_SECONDS):
                raise
            # The lock's holder was killed. Without this, the function would be blocked until an operator
            # unlocks it.
            _LOG.warning("removing a stale stack lock", extra={"kl_stack": stack.name})
            return operation(stack, *args, **kwargs)

    def _ref(self, stack: str) -> StackRef:
        return StackRef(self._project, stack)


@contextlib.contextmanager
def _translate_errors(stack: str) -> Iterator[None]:
    with translate_errors(stack):
        try:
            yield
        except EngineStackMoved as error:
            raise StackMoved(f"stack {stack} was modified concurrently by another process") from error
        except UpdateFailed as error:
            summary = f"the update of stack {stack} failed"
            reason = ": ".join((summary, *error.diagnostics[:1]))
            raise DeployFailed(reason, details=error.diagnostics, public=summary) from error
