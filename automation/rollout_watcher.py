"""Sees whether a new revision works: Knative, its pods, its Trigger and its health all have to say so.

A revision is ready when events and requests reach it: the function's Trigger is ready, and `/health` answers
by the gateway, which calls no handler. One that only these two keep from being ready stays, as an earlier one
would be reached no better.
"""

import datetime
import logging
import math
from collections.abc import Callable, Collection, Iterable, Mapping, Sequence
from contextlib import suppress
from contextvars import Context, copy_context
from dataclasses import dataclass, replace
from itertools import islice
from typing import Any, Final, Protocol

from automation.errors import DependencyUnavailable, PlatformError
from automation.events.model import FunctionId
from automation.functions.pods import Undelivered, failure, undelivered, without_node
from automation.functions.state import BlockedRoute, RolloutObserved
from automation.periodic_tasks import Isolated
from components import naming
from components.manifests.function import NUMBER, ON, ROLLOUT
from state_storage.system import REAL, System

# Tells whether events reach functions: the Broker loses those that come before a Trigger is ready.

KNOWN_SECONDS: Final = 2.0
"""How long a Trigger that was ready counts as ready. Events are lost if it is deleted in that time."""
SURVEYED_SECONDS: Final = 60.0
"""The same for lists of functions, which need one request for each Trigger."""


class FunctionTriggers:
    """Thread-safe. `find` returns a Trigger by its name; without it events come without Triggers."""

    def __init__(self, find: Callable[[str], Mapping[str, Any] | None] | None, system: System = REAL) -> None:
        self._system = system
        self._find = find
        self._ready: dict[str, float] = {}
        """When each Trigger was last seen ready. One that was not ready since then has no entry."""
        self.doubted: set[FunctionId] = set()
        """Functions that no events reached at the last look: a list cannot ask for the Triggers of all."""

    def undelivered(self, function: FunctionId, *, takes_others: bool = False) -> Undelivered | None:
        """Return why a function's events do not reach it; None if they do. Raises DependencyUnavailable.

        `takes_others`: those of others have to reach it as well, which come by the platform's Trigger.
        """
        names = [function.name]
        names += [naming.FOREIGN_EVENTS_TRIGGER] if takes_others else []
        found = next(filter(None, map(self._read, names)), None)
        (self.doubted.add if found else self.doubted.discard)(function)
        return found

    def held(self, function: FunctionId) -> Undelivered | None:
        """Return why a function's events must not be sent now; None if they may."""
        if found := self._check(function.name):
            self.doubted.add(function)
        return found

    def require(self, function: FunctionId) -> None:
        """Raise DependencyUnavailable while a function's events must not be sent."""
        if found := self.held(function):
            raise DependencyUnavailable(f"events cannot be delivered to {function} yet: {found.why}")

    def require_subscriptions(self) -> None:
        """Raise DependencyUnavailable while the Broker would drop custom events."""
        if found := self._check(naming.FOREIGN_EVENTS_TRIGGER):
            raise DependencyUnavailable(f"custom events cannot be delivered: {found.why}")

    def find_unready(self, names: Iterable[str]) -> list[str]:
        """Return why each of these Triggers is not ready, if so. Raises DependencyUnavailable."""
        stale = (name for name in names if not self._was_ready(name, KNOWN_SECONDS))
        return [found.why for found in map(self._read, stale) if found]

    def survey(self, functions: Iterable[FunctionId], limit: int) -> None:
        """Update `doubted` for functions that were not checked lately. Raises DependencyUnavailable."""
        stale = (one for one in functions if not self._was_ready(one.name, SURVEYED_SECONDS))
        for function in islice((one for one in stale if one not in self.doubted), limit):
            self.undelivered(function)

    def _check(self, name: str) -> Undelivered | None:
        if self._was_ready(name, KNOWN_SECONDS):
            return None
        try:
            return self._read(name)
        except DependencyUnavailable:
            if name not in self._ready:
                return Undelivered(f"cannot read the Trigger {name}", is_cut_off=False)
            # A Trigger that was ready keeps delivering while the API server is unavailable.
            self._ready[name] = self._system.monotonic()
            return None

    def _was_ready(self, name: str, seconds: float) -> bool:
        return self._system.monotonic() - self._ready.get(name, -math.inf) < seconds

    def _read(self, name: str) -> Undelivered | None:
        began = self._system.monotonic()
        found = undelivered(name, self._find(name), self._system.now()) if self._find else None
        if found:
            self._ready.pop(name, None)
        else:
            self._ready[name] = began
        return found


# Watches pending rollouts, so that the decision core continues them or rolls them back.
#
# Each run lists the Knative Services with the label of a pending rollout. Every replica does so: the second
# one finds the rollout decided. No state of a rollout is kept in memory.
#
# The label goes before the record of that is written, which may fail. So a rollout that leaves the list gets
# one more look, unless this replica has just changed it; and so does each that the sweep finds in a record.

ROLLOUT_SECONDS: Final = 10.0
"""Interval of the checks of running rollouts."""

_LOG: Final = logging.getLogger(__name__)

Json = Mapping[str, Any]

_EARLY_SECONDS: Final = 60.0
"""Seconds after the start of a rollout in which it is checked every 0.5 seconds."""
_OFTEN_SECONDS: Final = 0.5
_TOGETHER: Final = 8
"""Rollouts that are carried on at the same time, as each waits for the cluster and the state's storage."""


class ServiceObserver(Protocol):
    """Reads functions' Knative Services. A call takes seconds at most; raises DependencyUnavailable."""

    def pending(self) -> Sequence[Json]:
        """Return the Services with a pending rollout."""

    def functions(self) -> Sequence[FunctionId]:
        """Return the functions whose Services the platform has made."""

    def service(self, function: FunctionId) -> Json | None:
        """Return a function's Service; None if there is none."""

    def pods(self, revision: str) -> Sequence[Json]:
        """Return the pods of a Knative revision."""

    def rest(self, function: FunctionId, revisions: Collection[str]) -> None:
        """Let revisions keep no pods while nobody calls them."""

    def trigger(self, name: str) -> Json | None:
        """Return a Trigger; None if there is none."""

    def close(self) -> None:
        """Close all connections."""


@dataclass(frozen=True, kw_only=True)
class Calls:
    """Calls of one revision."""

    total: int
    failed: int
    """Failed calls among them."""


class CallCounts(Protocol):
    """Counts calls of revisions by result. A call takes seconds at most."""

    def calls(self, revision: str) -> Calls:
        """Return the calls of a Knative revision. Raises DependencyUnavailable."""

    def backlog(self) -> Mapping[str, int]:
        """Return the numbers of waiting events of the Triggers with most. Raises DependencyUnavailable."""

    def close(self) -> None:
        """Close all connections."""


Obstacle = Callable[[str, str], str]
"""Returns why no request reaches a function, by its objects' name and its health's path; empty: they do."""

Look = Callable[[FunctionId], RolloutObserved | None]
"""Returns the status of a function's Knative Service; None if it is unknown. Raises PlatformError."""

Observe = Callable[[FunctionId, RolloutObserved], bool]
"""Applies an observed status; returns whether the state has changed. Raises PlatformError."""


class RolloutObserver:
    """Reads the state of rollouts from Knative Services and their pods.

    A function is ready when events and requests reach it. That is asked once for each deployment, while it
    has an instance anyway: later a request might start one.
    """

    def __init__(
        self,
        services: ServiceObserver,
        triggers: FunctionTriggers,
        obstacle: Obstacle = lambda name, path: "",
    ) -> None:
        self.services = services
        self._triggers = triggers
        self._obstacle = obstacle
        self._reached: dict[str, str] = {}
        """Number of the deployment that was reached last, by the Service's uid."""
        self.doubted: set[FunctionId] = set()
        """Functions whose records may have a rollout although their Services say that it has ended."""

    def look(self, function: FunctionId) -> RolloutObserved | None:
        """Return the state of a function's rollout; None if it is not known yet. Raises PlatformError."""
        service = self.services.service(function)
        return None if service is None else self.seen(service)

    def is_stale(self, function: FunctionId, seen: RolloutObserved) -> bool:
        """Whether the Service has changed since an observation. Raises DependencyUnavailable.

        The number of the deployment cannot tell: an update that was never recorded may have had the same.
        """
        service = self.services.service(function) if seen.spec_version else None
        return service is not None and _spec_version(service) != seen.spec_version

    def seen(self, service: Json) -> RolloutObserved | None:
        """Return the status by `observed`, corrected by the pods of a revision that is not ready."""
        seen = observed(service)
        if seen is None:
            return None
        if seen.ready:
            return self._reachable(service, seen)
        created = service["status"].get("latestCreatedRevisionName")
        return _corrected(seen, self.services.pods(created)) if created and not seen.blocked else seen

    def _reachable(self, service: Json, seen: RolloutObserved) -> RolloutObserved:
        """Return the status of a revision that Knative calls ready, corrected if nothing reaches it."""
        name, number = _rollout(service)
        uid = service["metadata"].get("uid", name)
        if self._reached.get(uid) == number:
            return seen
        if why := self._unreached(service, name):
            return replace(seen, ready=False, cut_off=True, message=f"the function is running, but {why}")
        self._reached[uid] = number
        return seen

    def _unreached(self, service: Json, name: str) -> str:
        takes_others = ON in (service["metadata"].get("annotations") or {})
        if found := self._triggers.undelivered(FunctionId.labelled(service), takes_others=takes_others):
            return f"it receives no events: {found.why}"
        # A stranger's program without the wrapper may do anything at this path.
        if (path := _health_path(service)) and (why := self._obstacle(name, path)):
            return f"it receives no requests: {why}; run kn-lambda env doctor to check the gateway"
        return ""


class RolloutWatcher:
    """Continues or rolls back pending rollouts. One run at a time."""

    def __init__(
        self,
        rollouts: RolloutObserver,
        observe: Observe,
        clock: Callable[[], datetime.datetime],
        counts: CallCounts | None = None,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._rollouts = rollouts
        self._observe = observe
        self._clock = clock
        self._counts = counts
        self._begun: dict[tuple[str, str], float] = {}
        """Time when each pending rollout was first seen, by Service and deployment number."""
        self._resting: dict[tuple[str, str], frozenset[str]] = {}
        """Revisions that were told to keep no pods, likewise."""

    def pace(self) -> float | None:
        """Return the seconds until the next run if a rollout has just started; None: the usual interval."""
        young = any(self._system.monotonic() - at < _EARLY_SECONDS for at in self._begun.values())
        return _OFTEN_SECONDS if young else None

    def round(self, ended: Callable[[], bool] = lambda: False) -> int:
        """Check all pending rollouts; return how many have changed.

        A failed one is checked again in the next run, and so are the others once `ended` is true. Raises
        DependencyUnavailable if the Services cannot be listed.
        """
        at = self._clock()
        pending = self._rollouts.services.pending()
        services = [*pending, *self._unlisted(pending)]
        known, now = self._begun, self._system.monotonic()
        self._begun = {key: known.get(key, now) for key in map(_rollout, pending)}
        self._resting = {key: names for key, names in self._resting.items() if key in self._begun}

        def carry_on(context: Context, service: Json) -> bool:
            return not ended() and context.run(self._carry_on, service, at)

        with self._system.executor(_TOGETHER, "rollout") as pool:
            return sum(pool.map(carry_on, [copy_context() for _ in services], services))

    def _unlisted(self, pending: Sequence[Json]) -> list[Json]:
        """Return the Services of doubted functions that are not among the pending ones."""
        doubted, names = self._rollouts.doubted, {service["metadata"]["name"] for service in pending}
        found = {
            one: self._rollouts.services.service(one)
            for one in sorted(doubted.copy(), key=str)
            if one.name not in names
        }
        own = {one: service for one, service in found.items() if service and _is_of(one, service)}
        doubted -= found.keys() - own.keys()
        return [*own.values()]

    def _carry_on(self, service: Json, at: datetime.datetime) -> bool:
        function = FunctionId.labelled(service)
        self._rollouts.doubted.add(function)
        with Isolated("failed to advance a rollout", kl_function=str(function)):
            if (seen := self._rollouts.seen(service)) is None:
                return False
            if seen.ready:
                self._rest(function, service)
            changed = self._observe(function, replace(self._counted(seen), at=at))
            if changed or ROLLOUT not in service["metadata"]["labels"]:
                self._rollouts.doubted.discard(function)
            return changed
        return False

    def _rest(self, function: FunctionId, service: Json) -> None:
        """Let revisions without traffic keep no pods, once: Knative changes nothing of a revision."""
        resting, key = without_traffic(service), _rollout(service)
        if resting - self._resting.get(key, frozenset()):
            self._rollouts.services.rest(function, resting)
            self._resting[key] = resting

    def _counted(self, seen: RolloutObserved) -> RolloutObserved:
        """Add the counts of a ready revision's calls; without them where they are not available."""
        if self._counts is None or not seen.ready:
            return seen
        try:
            calls = self._counts.calls(seen.revision)
        except PlatformError as error:
            extra = {"kl_revision": seen.revision, "kl_error": error.message}
            _LOG.warning("failed to read the invocation metrics of a revision", extra=extra)
            return seen
        return replace(seen, calls=calls.total, failed_calls=calls.failed)


def _is_of(function: FunctionId, service: Json) -> bool:
    """Whether a Service has the function's labels: somebody else may have made one of its name."""
    with suppress(KeyError):
        return FunctionId.labelled(service) == function
    return False


def _rollout(service: Json) -> tuple[str, str]:
    """Return the Service's name and the deployment's number, which identify a rollout."""
    metadata = service["metadata"]
    return str(metadata["name"]), str((metadata.get("annotations") or {}).get(NUMBER))


def _health_path(service: Json) -> str:
    container = service["spec"]["template"]["spec"]["containers"][0]
    return str(((container.get("readinessProbe") or {}).get("httpGet") or {}).get("path", ""))


def without_traffic(service: Json) -> frozenset[str]:
    """Return the revisions that a Service keeps for durable runs alone."""
    shares = [(one.get("revisionName"), one.get("percent")) for one in service["status"].get("traffic") or ()]
    return frozenset(name for name, _ in shares if name) - {name for name, percent in shares if percent}


def observed(service: Json) -> RolloutObserved | None:
    """Return the status of a Service's newest deployment; None until Knative has processed it.

    ConfigurationsReady describes the newest revision, and Ready the traffic too (Knative's
    specs/serving/knative-api-specification-1.0.md, Service conditions).
    """
    metadata, status = service["metadata"], service.get("status") or {}
    number = (metadata.get("annotations") or {}).get(NUMBER, "")
    if not number.isdigit() or status.get("observedGeneration") != metadata.get("generation"):
        return None
    conditions = {each["type"]: each for each in status.get("conditions") or ()}
    whole, made = conditions.get("Ready") or {}, conditions.get("ConfigurationsReady") or {}
    failed = made.get("status") == "False"
    since = made.get("lastTransitionTime") if failed else None
    ready, serving = whole.get("status") == "True", status.get("latestReadyRevisionName", "")
    if not ready and serving == status.get("latestCreatedRevisionName"):
        serving = ""  # the newest revision was ready before
    return RolloutObserved(
        number=int(number),
        ready=ready,
        revision=serving,
        failed_since=datetime.datetime.fromisoformat(since) if since else None,
        message=(made if failed else whole).get("message", ""),
        blocked=_find_blocked_route(service, conditions),
        spec_version=_spec_version(service),
    )


def _spec_version(service: Json) -> str:
    return f"{service['metadata'].get('uid')}/{service['metadata'].get('generation')}"


def _find_blocked_route(service: Json, conditions: Mapping[str, Json]) -> BlockedRoute | None:
    """Return the older revision that keeps traffic from a ready newest one; None if there is none.

    Knative does not update a Route that names a failed or missing revision, even at 0 %. The condition's
    message quotes one such revision (serving, pkg/reconciler/route/traffic/errors.go).
    """
    routes, status = conditions.get("RoutesReady") or {}, service["status"]
    if routes.get("status") != "False" or conditions.get("ConfigurationsReady", {}).get("status") != "True":
        return None
    newest = status.get("latestReadyRevisionName", "")
    names = (target.get("revisionName", newest) for target in service["spec"].get("traffic") or ())
    failed = next((name for name in names if name != newest and f'"{name}"' in routes.get("message", "")), "")
    shares = (one.get("percent") or 0 for one in status.get("traffic") or () if one["revisionName"] == newest)
    return (
        BlockedRoute(failed_revision=failed, ready_revision=newest, percent=sum(shares)) if failed else None
    )


def _corrected(seen: RolloutObserved, pods: Sequence[Json]) -> RolloutObserved:
    """Return the status of a revision that is not ready, corrected by its pods.

    Knative reads pods only when their Deployment changes (serving,
    pkg/reconciler/revision/reconcile_resources.go). So it reports a crashing container only after the
    progress deadline, 600 seconds by default. And it reports an unschedulable pod as failed at once, although
    a node may be starting.
    """
    if failures := [found for pod in pods if (found := failure(pod))]:
        first = min(failures)
        return replace(seen, failed_since=first.since, final=first.is_final, message=first.why)
    if homeless := next((text for pod in pods if (text := without_node(pod))), ""):
        return replace(seen, failed_since=None, message=homeless)
    starting = any("deletionTimestamp" not in pod.get("metadata", {}) for pod in pods)
    return replace(seen, failed_since=None, message="") if starting else seen
