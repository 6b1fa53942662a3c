"""Deletion of resources that the program no longer has: the provider calls and their order."""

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
from engine.parallel_calls import MOST_WAITS, in_room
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


class Order:
    """The order of some deletions: a resource is free when none of the others needs it any more.

    `states` are in file order. Only earlier entries count as needed, so that entries with equal URNs cause no
    cycle.
    """

    def __init__(self, states: Sequence[ResourceState]) -> None:
        self._needed: list[list[int]] = [[] for _ in states]
        self._dependents = [0] * len(states)
        positions: dict[str, list[int]] = {}
        for index, state in enumerate(states):
            for urn in state.needs():
                for needed in positions.get(urn, ()):
                    self._needed[index].append(needed)
                    self._dependents[needed] += 1
            positions.setdefault(state.urn, []).append(index)

    def first(self) -> list[int]:
        """Return the indices of the resources that are free from the beginning."""
        return [index for index, dependents in enumerate(self._dependents) if not dependents]

    def after(self, index: int) -> list[int]:
        """Return the indices of those that are free now that this deletion is over."""
        for needed in self._needed[index]:
            self._dependents[needed] -= 1
        return [needed for needed in self._needed[index] if not self._dependents[needed]]


class Deletions:
    """Deletes the resources of the old checkpoint that the program did not register."""

    def __init__(self, run: Run, steps: Steps, workers: Workers, targets: Targets) -> None:
        self._run = run
        self._steps = steps
        self._workers = workers
        self._targets = targets
        self._kept: set[str] = set()
        self._waits = threading.BoundedSemaphore(MOST_WAITS)

    def carry_out(self, claimed: Collection[str] = (), lost: Collection[str] = ()) -> None:
        """Delete each resource as soon as no other one needs it.

        `claimed` has the URNs that the program registered. `lost` has those of them that failed or were
        skipped: their dependents stay too, because the program may have been unable to register them. Errors
        are added to the run's diagnostics, and the resources that a failed one needs stay.
        """
        entries = self._select(self._run.journal.entries(), claimed, lost)
        going = [entry.state for entry in entries if not entry.state.protect]
        everything = {state.urn for state in going}
        # Deleting the old half of a replacement does not delete its dependents, because they belong to the
        # new half.
        alive = {state.urn for state in going if not state.delete}

        def delete(entry: Entry) -> None:
            self._delete(entry, everything if entry.state.delete else alive)

        self._in_order(entries, delete)

    def _in_order(self, entries: Sequence[Entry], delete: Callable[[Entry], None]) -> None:
        """Call `delete` for each entry, at the same time where none needs the other, until the run stops."""
        order = Order([entry.state for entry in entries])
        free, running = order.first(), 0
        over = queue.SimpleQueue[tuple[int, Future[None]]]()
        with self._workers.executor(self._run.parallel) as pool:
            room = functools.partial(self._room, pool)

            def work(entry: Entry) -> None:
                with in_room(room):
                    delete(entry)

            while True:
                if self._run.stopped:
                    free = []
                if len(free) == 1 and not running:  # spares a small update the threads
                    (index,) = free
                    delete(entries[index])
                    free = order.after(index)
                    continue
                for index in free:
                    future = pool.submit(work, entries[index])
                    future.add_done_callback(functools.partial(_put, over, index))
                running += len(free)
                if not running:
                    return
                index, future = over.get()
                running -= 1
                future.result()
                free = order.after(index)

    @contextlib.contextmanager
    def _room(self, pool: Executor) -> Iterator[None]:
        """Let another deletion begin while one waits, unless the user wants them one after the other."""
        if self._run.parallel == 1 or not self._waits.acquire(blocking=False):
            yield
            return
        try:
            with pool.blocking(), self._run.making_room():
                yield
        finally:
            self._waits.release()

    def _select(
        self, entries: Sequence[Entry], claimed: Collection[str], lost: Collection[str]
    ) -> list[Entry]:
        """Return the entries to delete. Resources that the others need are kept."""
        selected = [entry for entry in entries if entry.state.delete or entry.state.urn not in claimed]
        if lost:
            missed = dependents([entry.state for entry in entries], set(lost))
            selected = [entry for entry in selected if entry.state.delete or entry.state.urn not in missed]
        if self._targets.limited:
            allowed = self._targets.deletable([entry.state for entry in entries])
            selected = [entry for entry in selected if entry.state.urn in allowed]
            self._refuse_untargeted(selected)
        if len(selected) < len(entries):
            for entry in set(entries) - set(selected):
                self._keep(entry.state)
        return selected

    def _refuse_untargeted(self, selected: Sequence[Entry]) -> None:
        for urn in dict.fromkeys(entry.state.urn for entry in selected):
            if self._targets.is_untargeted(urn):
                text = (
                    f"Resource {urn!r} will be destroyed but was not specified in --target list. Either "
                    "include resource in --target list or pass --target-dependents to proceed."
                )
                self._run.fail(text, urn=urn, stop=not self._run.preview)

    def _delete(self, entry: Entry, deleted: Collection[str]) -> None:
        state = entry.state
        if state.urn in self._kept:
            self._keep(state)  # a kept resource needs it
            if self._targets.limited:
                text = "not deleted, because an untargeted resource depends on it"
                self._run.fail(text, urn=state.urn, stop=False)
            return
        try:
            self._steps.delete(entry, op_for(state), call=needs_call(state, deleted))
        except Stopped:
            self._keep(state)

    def _keep(self, state: ResourceState) -> None:
        self._kept.update(state.needs())


def _put(over: "queue.SimpleQueue[tuple[int, Future[None]]]", index: int, future: Future[None]) -> None:
    over.put((index, future))
