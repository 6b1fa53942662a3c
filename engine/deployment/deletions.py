"""Deletes the resources that the program no longer declares, in dependency order."""

import contextlib
import functools
import queue
import threading
from collections.abc import Callable, Collection, Iterator, Sequence
from concurrent.futures import Future

from engine.deployment.journal import Entry
from engine.deployment.operation_context import Run, Stopped
from engine.deployment.steps import Steps
from engine.deployment.targets import Targets, dependents
from engine.deployment.worker_threads import Executor, Workers
from engine.parallel_calls import MAX_WAITING_DELETIONS, using_slot_releaser
from engine.reporting.events import Op
from engine.state.snapshot import ResourceState


def needs_call(state: ResourceState, deleted: Collection[str]) -> bool:
    """Return whether deleting a resource needs a provider call.

    `deleted` has the URNs that are deleted at the same time.
    """
    return (
        state.custom
        and not state.external
        and not state.retain_on_delete
        and not state.pending_replacement
        and state.deleted_with not in deleted
    )


def op_for(state: ResourceState) -> Op:
    """Return the kind of step that deletes a recorded resource."""
    if state.delete:
        return Op.DISCARD_REPLACED if state.external else Op.DELETE_REPLACED
    if state.pending_replacement:
        return Op.REMOVE_PENDING_REPLACE
    return Op.DISCARD if state.external else Op.DELETE


class DeletionOrder:
    """Orders deletions: a resource is ready when none of the remaining resources depends on it.

    `states` are in file order. Only earlier entries count as dependencies, so that entries with equal URNs
    cause no cycle.
    """

    def __init__(self, states: Sequence[ResourceState]) -> None:
        self._dependencies: list[list[int]] = [[] for _ in states]
        self._dependent_counts = [0] * len(states)
        positions: dict[str, list[int]] = {}
        for index, state in enumerate(states):
            for urn in state.needs():
                for needed in positions.get(urn, ()):
                    self._dependencies[index].append(needed)
                    self._dependent_counts[needed] += 1
            positions.setdefault(state.urn, []).append(index)

    def first(self) -> list[int]:
        """Return the indices of the resources that are ready at the start."""
        return [index for index, dependents in enumerate(self._dependent_counts) if not dependents]

    def after(self, index: int) -> list[int]:
        """Return the indices of the resources that become ready when this deletion finishes."""
        for needed in self._dependencies[index]:
            self._dependent_counts[needed] -= 1
        return [needed for needed in self._dependencies[index] if not self._dependent_counts[needed]]


class Deletions:
    """Deletes the resources of the old checkpoint that the program did not register."""

    def __init__(self, run: Run, steps: Steps, workers: Workers, targets: Targets) -> None:
        self._run = run
        self._steps = steps
        self._workers = workers
        self._targets = targets
        self._retained_urns: set[str] = set()
        self._wait_slots = threading.BoundedSemaphore(MAX_WAITING_DELETIONS)

    def delete_unregistered(self, claimed: Collection[str] = (), failed: Collection[str] = ()) -> None:
        """Delete each resource as soon as no other resource depends on it.

        `claimed` has the URNs that the program registered. `failed` has those that failed or were skipped.
        Their dependents are kept, because the program may have been unable to register them. Errors are added
        to the run's diagnostics. If a deletion fails, the resource's dependencies are kept.
        """
        entries = self._select(self._run.journal.entries(), claimed, failed)
        to_delete = [entry.state for entry in entries if not entry.state.protect]
        deleted_urns = {state.urn for state in to_delete}
        # Deleting a replaced resource does not delete its dependents, because they belong to its replacement.
        deleted_live_urns = {state.urn for state in to_delete if not state.delete}

        def delete(entry: Entry) -> None:
            self._delete(entry, deleted_urns if entry.state.delete else deleted_live_urns)

        self._delete_in_order(entries, delete)

    def _delete_in_order(self, entries: Sequence[Entry], delete: Callable[[Entry], None]) -> None:
        """Call `delete` for each entry until the run stops. Independent entries run concurrently."""
        order = DeletionOrder([entry.state for entry in entries])
        ready, running = order.first(), 0
        finished = queue.SimpleQueue[tuple[int, Future[None]]]()
        with self._workers.executor(self._run.parallel) as pool:
            release_slot = functools.partial(self._release_slot, pool)

            def work(entry: Entry) -> None:
                with using_slot_releaser(release_slot):
                    delete(entry)

            while True:
                if self._run.stopped:
                    ready = []
                if len(ready) == 1 and not running:  # avoids threads in a small update
                    (index,) = ready
                    delete(entries[index])
                    ready = order.after(index)
                    continue
                for index in ready:
                    future = pool.submit(work, entries[index])
                    future.add_done_callback(functools.partial(_put_result, finished, index))
                running += len(ready)
                if not running:
                    return
                index, future = finished.get()
                running -= 1
                future.result()
                ready = order.after(index)

    @contextlib.contextmanager
    def _release_slot(self, pool: Executor) -> Iterator[None]:
        """Let another deletion start while this one waits, unless parallelism is 1."""
        if self._run.parallel == 1 or not self._wait_slots.acquire(blocking=False):
            yield
            return
        try:
            with pool.blocking(), self._run.release_call_slot():
                yield
        finally:
            self._wait_slots.release()

    def _select(
        self, entries: Sequence[Entry], claimed: Collection[str], failed: Collection[str]
    ) -> list[Entry]:
        """Return the entries to delete, and retain the dependencies of all other entries."""
        selected = [entry for entry in entries if entry.state.delete or entry.state.urn not in claimed]
        if failed:
            skipped = dependents([entry.state for entry in entries], set(failed))
            selected = [entry for entry in selected if entry.state.delete or entry.state.urn not in skipped]
        if self._targets.limited:
            allowed = self._targets.deletable([entry.state for entry in entries])
            selected = [entry for entry in selected if entry.state.urn in allowed]
            self._reject_untargeted(selected)
        if len(selected) < len(entries):
            for entry in set(entries) - set(selected):
                self._retain_dependencies(entry.state)
        return selected

    def _reject_untargeted(self, selected: Sequence[Entry]) -> None:
        for urn in dict.fromkeys(entry.state.urn for entry in selected):
            if self._targets.is_untargeted(urn):
                text = (
                    f"Resource {urn!r} will be destroyed but was not specified in --target list. Either "
                    "include resource in --target list or pass --target-dependents to proceed."
                )
                self._run.fail(text, urn=urn, stop=not self._run.preview)

    def _delete(self, entry: Entry, deleted: Collection[str]) -> None:
        state = entry.state
        if state.urn in self._retained_urns:
            self._retain_dependencies(state)  # a retained resource depends on it
            if self._targets.limited:
                text = "not deleted, because an untargeted resource depends on it"
                self._run.fail(text, urn=state.urn, stop=False)
            return
        try:
            self._steps.delete(entry, op_for(state), call=needs_call(state, deleted))
        except Stopped:
            self._retain_dependencies(state)

    def _retain_dependencies(self, state: ResourceState) -> None:
        self._retained_urns.update(state.needs())


def _put_result(
    finished: "queue.SimpleQueue[tuple[int, Future[None]]]", index: int, future: Future[None]
) -> None:
    finished.put((index, future))
