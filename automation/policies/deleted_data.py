"""Deletes the data of a deleted function, once no rollback can restore it or a new function has its name.

    deletions/secrets/{tenant}/{function}    the versions of the secrets that a deletion may delete
    deletions/replaced/{tenant}/{function}   a new function has the name. Until the old history is gone, it
                                             has the time of the deletion

The function's record lists those versions too. A restore brings back the record but not the first object, so
a restored deletion deletes no secret.
"""

import datetime
import logging
from collections.abc import Callable, Collection
from functools import partial
from itertools import takewhile
from typing import Final

from automation.dependencies import Dependencies
from automation.durable import journal
from automation.errors import StackBusy
from automation.events.model import Event, FunctionId
from automation.functions import revisions
from automation.functions.deployment_transitions import is_tombstone_expired
from automation.functions.state import ALL_HISTORY, FunctionState
from automation.invocations.local_statistics import InvocationCounter
from automation.invocations.statistics import InvocationStatistics
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from automation.secrets import secret_values
from automation.secrets.function_secrets import FunctionSecrets, secret_name_of
from components.naming import DELETED_SECRETS, REPLACED_FUNCTIONS

TASK: Final = "deleted data"
CHECK_SECONDS: Final = 60.0

_SETTLING_TIME: Final = datetime.timedelta(minutes=1)
"""How long the last failures of a deleted function may take to be stored.

Later dead letters stay, because they are events that no function has received.
"""
_UPDATE_SECONDS: Final = 10.0
"""How long an update deletes runs, before it leaves the rest to the periodic task."""
_READERS: Final = 8
_LOG: Final = logging.getLogger(__name__)


class DeletedData:
    """An UpdateObserver. Thread-safe. Its methods raise PlatformError."""

    def __init__(
        self,
        deps: Dependencies,
        secrets: FunctionSecrets,
        purge_dead_letters: Callable[[FunctionId, datetime.datetime], None],
        statistics: InvocationStatistics | None,
    ) -> None:
        self._deps = deps
        self._secrets = secrets
        self._purge_dead_letters = purge_dead_letters
        self._statistics = statistics

    def before(self, old: FunctionState, new: FunctionState) -> None:
        """Note that a name is being reused, so that any replica can finish the work."""
        if old.deleted_at and _is_replaced(old, new):
            time = old.deleted_at.isoformat().encode()
            self._deps.objects.put(f"{REPLACED_FUNCTIONS}{new.function}", time, "text/plain")

    def after(self, old: FunctionState, new: FunctionState, event: Event | None) -> None:
        """Follow a deletion, the creation of a function in its place, and that function's first start."""
        function, system = new.function, self._deps.system
        with Isolated("failed to mark the secrets of a deleted function", kl_function=str(function)):
            self._mark_secrets(old, new)
        with Isolated("failed to delete the data of a deleted function", kl_function=str(function)):
            if new.deleted_at and new.deleted_secrets and not old.is_gone:
                versions = " ".join(new.deleted_secrets).encode()
                self._deps.objects.put(f"{DELETED_SECRETS}{function}", versions, "text/plain")
            elif old.deleted_at and _is_replaced(old, new) and new.history_since:
                deadline = system.monotonic() + _UPDATE_SECONDS
                if self._statistics and isinstance(self._deps.calls, InvocationCounter):
                    self._deps.calls.forget(function)
                    self._statistics.clear_cache()
                if self._deps.ownership.is_proven():
                    self._deps.runs.summaries.delete(function)
                self._purge_dead_letters(function, min(old.deleted_at + _SETTLING_TIME, new.history_since))
                self._delete_history(new, new.history_since, lambda: system.monotonic() > deadline)
            elif old.deleted_secrets and not (new.deleted_at or new.predecessor_secrets):
                self._deps.objects.delete(f"{DELETED_SECRETS}{function}")  # A rollback has restored it.
            elif _was_ready(new) and not _was_ready(old) and new.predecessor_secrets:
                self._delete_secrets(function)

    def delete_expired(self, function: FunctionId) -> None:
        """Delete everything of a function whose tombstone has expired. Call it before that is removed."""
        state, now = self._deps.state(function), self._deps.clock()
        if state.deleted_at and is_tombstone_expired(state, now):
            self._purge_dead_letters(function, state.deleted_at + _SETTLING_TIME)
            self._delete_history(state, now, lambda: False)
            self._delete_secrets(function)

    def run_once(self, should_stop: ShouldStop) -> int:
        """Finish what updates have left. Return the number of reused names."""
        keys = list(self._deps.objects.keys(REPLACED_FUNCTIONS))
        for key in takewhile(lambda _: not should_stop(), keys):
            name = key.removeprefix(REPLACED_FUNCTIONS)
            with Isolated("failed to delete the data of a deleted function", kl_function=name):
                self._finish(key, self._deps.state(FunctionId(*name.split("/"))), should_stop)
        return len(keys)

    def _mark_secrets(self, old: FunctionState, new: FunctionState) -> None:
        """Keep the values that cannot be deleted from a successor, until a rollback."""
        if new.deleted_at and not old.is_gone:
            edit = partial(secret_values.mark_left, deletion=int(new.deleted_at.timestamp()))
        elif old.deleted_at and not (new.deleted_at or _is_replaced(old, new)) and new.deployment:
            edit = partial(secret_values.unmark_left, deletion=int(old.deleted_at.timestamp()))
        else:
            return
        data = self._deps.secret_storage.read(secret_name_of(new.function))
        if edit(data) != data:
            self._secrets.update_blocking(new.function, edit)

    def _finish(self, key: str, state: FunctionState, should_stop: ShouldStop) -> None:
        objects, since = self._deps.objects, state.history_since
        # With a tombstone, the update that has written the key may still be running.
        if state.deleted_at or (since and self._deps.clock() < since + _SETTLING_TIME):
            return
        if since and (deleted_at := objects.get(key)):
            until = datetime.datetime.fromisoformat(deleted_at.decode()) + _SETTLING_TIME
            # A dead letter's time is rounded down to seconds, and by now the new function may have some.
            self._purge_dead_letters(state.function, min(until, since - datetime.timedelta(seconds=1)))
            self._delete_history(state, since, should_stop)
            objects.put(key, b"", "text/plain")
        if _was_ready(state) or not state.predecessor_secrets:
            self._delete_secrets(state.function)
            objects.delete(key)

    def _delete_history(
        self, state: FunctionState, until: datetime.datetime, should_stop: ShouldStop
    ) -> None:
        """Delete the invocations and runs from before a time."""
        deps, function = self._deps, state.function
        if not deps.ownership.is_proven():  # Another environment may have a function of this name.
            return
        deps.invocation_history.delete_until(state, until)
        unfinished = {each.run for each in deps.open_runs.list_for(function)}
        for _ in deps.runs.delete_until(function, until, unfinished, journal.locate_journal):
            if should_stop():
                raise StackBusy("more runs are left, and will be deleted in the background")

    def _delete_secrets(self, function: FunctionId) -> None:
        deps, key = self._deps, f"{DELETED_SECRETS}{function}"
        if (stored := deps.objects.get(key)) is None:
            return
        references, name = self._list_references(function), secret_name_of(function)
        # The record is read last, because a rollback may have restored the function in the meantime.
        state = deps.state(function)
        if state.deleted_at and not is_tombstone_expired(state, deps.clock()):
            return
        versions = set(stored.decode().split()).intersection(state.ended_secrets)

        def delete(data: secret_values.Data) -> secret_values.Data:
            keys = [
                each
                for each in secret_values.select_keys(data, versions)
                if f"{name}/{each}" not in references
            ]
            return secret_values.write(data, dict.fromkeys(keys))

        if versions:
            self._secrets.update_blocking(function, delete)
            _LOG.info(
                "deleted the unused secrets of a deleted function", extra={"kl_function": str(function)}
            )
        deps.objects.delete(key)

    def _list_references(self, function: FunctionId) -> Collection[str]:
        """Return `SECRET/KEY` for each secret that a function reads, or could read after a rollback."""
        deps, references = self._deps, set[str]()
        for entry in deps.function_list.summaries(for_tenant=function.owner):
            references.update(entry.get("secrets", ()))
        with deps.system.executor(_READERS, TASK) as pool:
            for state in pool.map(deps.state, list(deps.function_list.ids(function.owner))):
                is_restorable = state.function != function and not is_tombstone_expired(state, deps.clock())
                removed = [state.removed.deployment] if state.removed and is_restorable else []
                references |= revisions.list_secrets(
                    [*state.deployments, *revisions.list_pending(state), *removed]
                )
        return references


def _is_replaced(old: FunctionState, new: FunctionState) -> bool:
    return new.history_since not in (old.history_since, ALL_HISTORY)


def _was_ready(state: FunctionState) -> bool:
    return any(deployment.ready_at for deployment in state.deployments)
