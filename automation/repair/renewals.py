"""Brings running functions up to date after a change of the environment's settings.

A function lags if its objects were applied with other settings, and then until the instances that serve it
have been replaced. The reconciler and the sweep pass in the stacks that they read. A renewal applies the
recorded state again, and `event_processor` makes the record follow the revision that Knative creates.

Each new revision starts an instance, so only a few functions are renewed at a time. All replicas count the
same records and proceed in the same order, so they share that limit. Nothing is renewed during a rolling
update of the control plane, in which replicas with different settings would undo each other's work.
"""

import datetime
from collections.abc import Callable, Sequence
from dataclasses import dataclass, replace
from typing import Final, Protocol

from automation.errors import DeployFailed, PlatformError
from automation.events.model import FunctionId
from automation.function_stacks import applied_settings
from automation.functions.environment_status import LaggingFunction
from automation.functions.inputs import Observation, Reconcile
from automation.functions.serialization import UnreadableRecord
from automation.functions.state import FunctionState
from automation.periodic.periodic_tasks import Isolated
from automation.ports import DeploymentEngine, Snapshot, StackEntry
from automation.settings import AutomationSettings
from kn_common.system import System

RENEWAL_SECONDS: Final = 5.0
"""Interval between batches, while functions wait for their renewal."""
MAX_STARTING: Final = 20
"""Maximum number of functions whose new instances start at the same time."""
MAX_UPDATES: Final = 100
"""Maximum number of updates in a batch, including those that need no new instances."""
SLOW_START: Final = datetime.timedelta(minutes=2)
"""Time after which a function that is still starting no longer delays the others."""
RETRY_DELAY: Final = datetime.timedelta(seconds=20)
"""Shorter than the reconciler's interval, so that each of its runs retries and a lasting failure alerts."""

ApplyObservation = Callable[[FunctionId, Observation, str], bool]
"""Applies an observation if the stack still has the given version. Raises PlatformError."""


@dataclass(frozen=True, kw_only=True)
class Replica:
    """A running pod of the control plane."""

    template_hash: str
    """Identifies the pod's template, which has its image and its settings."""
    stops_at: datetime.datetime | None = None
    """The end of the grace period, if the pod is terminating."""


class ReplicaLister(Protocol):
    """Lists the pods of the control plane."""

    def list_replicas(self) -> list[Replica]:
        """Return the replicas that have not terminated. Raises PlatformError."""


@dataclass(frozen=True, kw_only=True)
class _Lag:
    """A function that lags, at one version of its stack."""

    function: FunctionId
    version: str
    needs_update: bool
    """Whether the objects lack the settings. Otherwise only the instances do."""
    starting_since: datetime.datetime | None = None
    failure: str = ""
    """Why the new instances do not start."""


@dataclass(frozen=True)
class _FailedUpdate:
    at: datetime.datetime
    message: str


class Renewals:
    """Knows which functions lag behind the environment's settings, and renews them. Thread-safe."""

    def __init__(
        self,
        settings: AutomationSettings,
        stacks: DeploymentEngine,
        replicas: ReplicaLister,
        clock: Callable[[], datetime.datetime],
        system: System,
    ) -> None:
        self._settings = settings
        self._stacks = stacks
        self._replicas = replicas
        self._clock = clock
        self._compared: dict[str, tuple[str, _Lag | None]] = {}
        """The change marker and the result of each stack's last comparison."""
        self._failed_updates: dict[FunctionId, _FailedUpdate] = {}
        self._batch_lock = system.lock()
        self.lagging: Sequence[LaggingFunction] | None = None
        """The functions that lag. None until all stacks have been compared."""

    def compare(self, stack: StackEntry, snapshot: Snapshot, state: FunctionState | None) -> bool:
        """Note whether a stack that was read after the listing lags. Return whether it needs an update."""
        lag = _find_lag(snapshot, state, self._settings) if state else None
        self._compared[stack.name] = stack.mark, lag
        return lag is not None and lag.needs_update

    def run_batch(
        self, stacks: Sequence[StackEntry], apply: ApplyObservation, should_stop: Callable[[], bool]
    ) -> int:
        """Renew the next functions, and return their number. `stacks` are all stacks.

        Raises DependencyUnavailable.
        """
        with self._batch_lock:
            for stack in stacks:
                is_compared = stack.mark and self._compared.get(stack.name, ("",))[0] == stack.mark
                if not (is_compared or should_stop()):
                    self._read_and_compare(stack)
            if should_stop():
                return 0
            names = {stack.name for stack in stacks}
            for name in self._compared.copy().keys() - names:
                del self._compared[name]
            try:
                return self._renew_next(apply, should_stop)
            finally:
                self._publish(is_complete=names <= self._compared.copy().keys())

    def resume(self, apply: ApplyObservation, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Run a batch if a renewal can make progress. Otherwise make no request."""
        if all(function.error for function in self.lagging or ()):
            return 0
        return self.run_batch(list(self._stacks.list_stacks()), apply, should_stop)

    def is_rolling_update(self) -> bool:
        """Whether replicas of the control plane may have different settings. Raises DependencyUnavailable."""
        now = self._clock()
        # The pod of an unreachable node is listed long after the deadline of its deletion.
        running = (one for one in self._replicas.list_replicas() if not one.stops_at or one.stops_at > now)
        return len({replica.template_hash for replica in running}) > 1

    def _renew_next(self, apply: ApplyObservation, should_stop: Callable[[], bool]) -> int:
        due = self._list_due()
        if not due or self.is_rolling_update():
            return 0
        starting, renewed = sum(map(self._is_starting, self._list_lags())), 0
        for lag in due[:MAX_UPDATES]:
            if starting >= MAX_STARTING or should_stop():
                break
            renewed += self._renew(lag, apply)
            # Without a change marker, the next batch reads the stack again.
            after = self._read_and_compare(StackEntry(lag.function.stack, ""))
            starting += after is not None and self._is_starting(after)
        return renewed

    def _list_due(self) -> list[_Lag]:
        """Return the functions to update. Those whose update has failed come last, so they block no other."""
        now, failed = self._clock(), self._failed_updates
        outdated = [lag for lag in self._list_lags() if lag.needs_update]
        retries = [lag for lag in outdated if lag.function in failed]
        retries.sort(key=lambda lag: failed[lag.function].at)
        return [
            *(lag for lag in outdated if lag.function not in failed),
            *(lag for lag in retries if now - failed[lag.function].at >= RETRY_DELAY),
        ]

    def _renew(self, lag: _Lag, apply: ApplyObservation) -> bool:
        with Isolated("failed to apply the environment's settings", kl_function=str(lag.function)):
            try:
                apply(lag.function, Reconcile(), lag.version)
            except PlatformError as error:
                self._failed_updates[lag.function] = _FailedUpdate(self._clock(), error.message)
                raise
            return True
        return False

    def _read_and_compare(self, stack: StackEntry) -> _Lag | None:
        """Return a stack's lag. A stack that cannot be read delays no other."""
        with Isolated("failed to compare a function with the environment's settings", kl_stack=stack.name):
            try:
                snapshot = self._stacks.outputs(stack.name)
                self.compare(stack, snapshot, snapshot.state())
            except (DeployFailed, UnreadableRecord):  # nothing can be applied until it is repaired
                self._compared[stack.name] = stack.mark, None
                raise
            return self._compared[stack.name][1]
        return None

    def _list_lags(self) -> list[_Lag]:
        return [lag for _, (_, lag) in sorted(self._compared.copy().items()) if lag]

    def _is_starting(self, lag: _Lag) -> bool:
        return lag.starting_since is not None and self._clock() - lag.starting_since < SLOW_START

    def _publish(self, *, is_complete: bool) -> None:
        lags = self._list_lags()
        outdated = {lag.function for lag in lags if lag.needs_update}
        self._failed_updates = failed = {
            function: update for function, update in self._failed_updates.items() if function in outdated
        }
        lagging = [
            LaggingFunction(
                str(lag.function), failed[lag.function].message if lag.function in failed else lag.failure
            )
            for lag in lags
        ]
        self.lagging = lagging if is_complete else None


def _find_lag(snapshot: Snapshot, state: FunctionState, settings: AutomationSettings) -> _Lag | None:
    lag = _Lag(function=state.function, version=snapshot.version, needs_update=True)
    if applied_settings.is_outdated(snapshot.outputs, state, settings):
        return lag
    if state.rollout is None or not applied_settings.has_old_instances(snapshot.outputs, state):
        return None
    failure = state.rollout.failure
    starting_since = None if failure else state.rollout.began_at
    return replace(lag, needs_update=False, starting_since=starting_since, failure=failure)
