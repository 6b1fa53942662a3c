"""The operations on stacks, independent of the engine that runs them.

`engine.Engine` runs them in this process. The Automation API adapter runs them with the Pulumi CLI. Both use
the same state format, so either can update a stack that the other deployed. One contract suite
(tests/contract) tests both.
"""

from collections.abc import Callable, Iterator, Mapping
from typing import Any, Protocol

from engine.options import DEFAULTS, Options
from engine.reporting.events import EventSink
from engine.results import PreviewResult, ResourceRecord, StackOutputs, StackSummary, UpdateResult
from kn_common.state_storage.listing import ListedStack
from kn_common.state_storage.stack_names import StackRef

Program = Callable[[], object]
"""An inline Pulumi program: declares resources and exports outputs of the current stack."""


class StackEngine(Protocol):
    """Operations on the stacks of one backend.

    Methods are synchronous. Any thread without a running event loop may call them, also concurrently. Only
    one operation at a time can change a stack, across processes. Keys of `config` are `namespace:name`; the
    values of `secret_config` are secrets. All errors are `engine.errors.EngineError`s. Every method may raise
    BackendError, and CheckpointRefused for a state that cannot be read.
    """

    def up(
        self,
        stack: StackRef,
        program: Program,
        *,
        config: Mapping[str, str] | None = None,
        secret_config: Mapping[str, str] | None = None,
        expect: str | None = None,
        message: str = "",
        on_event: EventSink | None = None,
        options: Options = DEFAULTS,
    ) -> UpdateResult:
        """Run the program and deploy its resources. Creates the stack if it does not exist.

        `expect` is a version from `outputs`: if the state has another version, StackMoved is raised and
        nothing is changed. Raises ConcurrentUpdateError if the stack is locked, UpdateFailed if the update
        failed, UpdateCanceled if it was canceled.
        """

    def preview(
        self,
        stack: StackRef,
        program: Program,
        *,
        config: Mapping[str, str] | None = None,
        secret_config: Mapping[str, str] | None = None,
        expect: str | None = None,
        message: str = "",
        on_event: EventSink | None = None,
        options: Options = DEFAULTS,
    ) -> PreviewResult:
        """Run the program and return the steps that `up` would do.

        Takes no lock and stores nothing. Raises the errors of `up`.
        """

    def refresh(
        self,
        stack: StackRef,
        *,
        config: Mapping[str, str] | None = None,
        secret_config: Mapping[str, str] | None = None,
        message: str = "",
        on_event: EventSink | None = None,
        clear_pending_creates: bool = False,
        options: Options = DEFAULTS,
    ) -> UpdateResult:
        """Update the recorded state from the real resources, without running the program.

        `clear_pending_creates` drops the pending creations of crashed runs. Raises StackNotFound and the
        errors of `up`.
        """

    def destroy(
        self,
        stack: StackRef,
        *,
        program: Program | None = None,
        config: Mapping[str, str] | None = None,
        secret_config: Mapping[str, str] | None = None,
        expect: str | None = None,
        message: str = "",
        on_event: EventSink | None = None,
        options: Options = DEFAULTS,
    ) -> UpdateResult:
        """Delete every resource and keep the empty stack.

        `program` runs first if given, so that its delete hooks exist. Raises StackNotFound and the errors of
        `up`.
        """

    def init(self, stack: StackRef) -> None:
        """Create an empty stack. Raises StackAlreadyExists."""

    def remove(self, stack: StackRef, force: bool = False) -> None:
        """Delete the stack and its history. Requires `force` if the stack has resources.

        Raises StackNotFound, ConcurrentUpdateError, and EngineError for a stack with resources.
        """

    def rename(self, stack: StackRef, new: StackRef) -> None:
        """Rename the stack, also in its URNs. Raises the errors of `remove`, and StackAlreadyExists."""

    def outputs(self, stack: StackRef) -> StackOutputs:
        """Return the stack's outputs and the state's version. A stack that does not exist has no outputs."""

    def resources(self, stack: StackRef) -> list[ResourceRecord]:
        """Return the recorded resources, in dependency order. Raises StackNotFound."""

    def export(self, stack: StackRef, *, show_secrets: bool = False) -> dict[str, Any]:
        """Return the deployment as `pulumi stack export` does. Raises StackNotFound."""

    def import_deployment(
        self, stack: StackRef, deployment: dict[str, Any], *, force: bool = False
    ) -> tuple[str, ...]:
        """Replace the stack's state with an exported one, and return warnings for the user.

        Pending operations are dropped. Raises ConcurrentUpdateError. Raises CheckpointRefused if the
        deployment cannot be read or, without `force`, violates an invariant or has resources of another
        stack.
        """

    def history(self, stack: StackRef, *, page_size: int = 0, page: int = 1) -> list[dict[str, Any]]:
        """Return the stack's finished operations as Pulumi records them, newest first.

        `page_size` limits their number; 0 returns all. `page` counts from 1.
        """

    def cancel(self, stack: StackRef) -> int:
        """Delete the stack's locks and return their number. Does not stop the operations that hold them."""

    def cancel_abandoned(self, stack: StackRef, *, older_than_seconds: float) -> int:
        """Delete the locks of operations that no longer run, and return their number."""

    def check(self) -> None:
        """Check with one cheap request that the backend can be read. Raises BackendError."""

    def stacks(self, project: str) -> list[str]:
        """Return the names of the project's stacks, sorted."""

    def listed(self, project: str, prefix: str = "", after: str = "") -> Iterator[ListedStack]:
        """Yield the project's stacks whose names start with `prefix` and sort after `after`, sorted by name.

        Reads no state, and requests the next page of the listing only when it is needed.
        """

    def list_stacks(self, project: str | None = None) -> list[StackSummary]:
        """Return a summary of each stack of one project or of all, sorted. Reads every checkpoint."""
