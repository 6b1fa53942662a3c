"""Watches pending rollouts, so that the decision core advances them or rolls them back.

Each run lists the Knative Services that have the pending rollout label. Every replica does this, and the
second one finds the rollout already decided. No rollout state is kept in memory.

The label is removed before the record is written, and that write can fail. So a rollout that leaves the
list is checked once more, unless this replica has just changed it. The same applies to each rollout that
the sweep finds in a record.

A revision is ready when events and requests reach it: the function's Trigger and PingSources are ready, and
`/health` responds through the gateway without invoking the handler. A revision that fails only these checks
is not rolled back, because an earlier revision would be just as unreachable.
"""

import datetime
import logging
from collections.abc import Callable, Collection, Mapping, Sequence
from contextlib import suppress
from contextvars import Context, copy_context
from dataclasses import dataclass, replace
from typing import Any, Final, Protocol

from automation.errors import PlatformError
from automation.events.model import FunctionId
from automation.functions.capacity import find_shortage, read_revision_shortage
from automation.functions.failure_kinds import FailureKind, classify_knative_message
from automation.functions.inputs import BlockedRoute, RolloutObserved
from automation.functions.pod_status import condition, pod_failure
from automation.invocations.function_triggers import FunctionTriggers
from automation.invocations.trigger_changes import TriggerStore
from automation.periodic.periodic_tasks import Isolated
from automation.rollouts.revision_cleanup import RevisionStore
from components.manifests.function import NUMBER, ON, ROLLOUT
from kn_common.system import REAL, System

ROLLOUT_SECONDS: Final = 10.0
"""Interval at which pending rollouts are checked."""

_LOG: Final = logging.getLogger(__name__)

Json = Mapping[str, Any]

_FAST_POLL_WINDOW_SECONDS: Final = 60.0
"""Seconds after the start of a rollout in which it is checked every 0.5 seconds."""
_FAST_POLL_SECONDS: Final = 0.5
_MAX_CONCURRENT_ROLLOUTS: Final = 8
"""Number of rollouts that advance concurrently. Each waits for the cluster and the state backend."""


class ServiceObserver(TriggerStore, RevisionStore, Protocol):
    """Reads functions' Knative Services. Calls take a few seconds and raise DependencyUnavailable."""

    def list_pending_rollouts(self) -> Sequence[Json]:
        """Return the Services with a pending rollout."""

    def list_functions(self) -> Sequence[FunctionId]:
        """Return the functions whose Services the platform created."""

    def pods(self, revision: str) -> Sequence[Json]:
        """Return the pods of a Knative revision."""

    def set_image(self, pod: Json, image: str) -> bool:
        """Change the function's image reference in a pod. Return False if the pod has changed or is gone."""

    def delete_pods(self, function: FunctionId, revisions: Collection[str]) -> None:
        """Delete the pods of some Knative revisions. They finish their invocations first."""

    def list_revisions(self, function: FunctionId) -> Sequence[Json]:
        """Return a function's Knative Revisions."""

    def list_rejected_revisions(self) -> Sequence[Json]:
        """Return the Revisions of all functions whose pods cannot be created. Not thread-safe."""

    def list_quotas(self) -> Sequence[Json]:
        """Return the namespace's ResourceQuotas."""

    def annotate_revision(self, name: str, annotations: Mapping[str, str]) -> None:
        """Set annotations of a Revision, if it exists."""

    def allow_scale_to_zero(self, function: FunctionId, revisions: Collection[str]) -> None:
        """Let revisions scale to zero while they receive no requests."""

    def list_ping_sources(self, function: FunctionId) -> Sequence[Json]:
        """Return the PingSources of a function's schedules. There are none without Knative Eventing."""

    def close(self) -> None:
        """Close all connections."""


@dataclass(frozen=True, kw_only=True)
class InvocationCounts:
    """Invocation counts of one revision."""

    total: int
    failed: int
    """Number of those invocations that failed."""


class InvocationMetrics(Protocol):
    """Counts the invocations of revisions by result. A request takes seconds at most."""

    def invocation_counts(self, revision: str) -> InvocationCounts:
        """Return the invocation counts of a Knative revision. Raises DependencyUnavailable."""

    def backlog(self) -> Mapping[str, int]:
        """Return the largest event backlogs by Trigger. Raises DependencyUnavailable."""

    def close(self) -> None:
        """Close all connections."""


ReachabilityCheck = Callable[[str, str], str]
"""Takes a function's object name and health path. Returns why requests do not reach it, or ""."""

GetObservation = Callable[[FunctionId], RolloutObserved | None]
"""Returns the status of a function's Knative Service, or None if unknown. Raises PlatformError."""

ApplyObservation = Callable[[FunctionId, RolloutObserved], bool]
"""Applies an observed status, and returns whether the state changed. Raises PlatformError."""


class RolloutObserver:
    """Reads the state of rollouts from Knative Services and their pods.

    A function is ready when events and requests reach it. This is checked once per deployment, while it has a
    running instance. A later request could cause a cold start.
    """

    def __init__(
        self,
        services: ServiceObserver,
        triggers: FunctionTriggers,
        check_reachability: ReachabilityCheck = lambda name, path: "",
    ) -> None:
        self.services = services
        self._triggers = triggers
        self._check_reachability = check_reachability
        self._verified: dict[str, str] = {}
        """Number of the last deployment that was verified as reachable, by Service UID."""
        self.needs_recheck: set[FunctionId] = set()
        """Functions whose records may still have a rollout that their Services report as ended."""

    def observe_function(self, function: FunctionId) -> RolloutObserved | None:
        """Return the state of a function's rollout, or None if not known yet. Raises PlatformError."""
        service = self.services.service(function)
        return None if service is None else self.observe_service(service)

    def is_stale(self, function: FunctionId, observation: RolloutObserved) -> bool:
        """Whether the Service has changed since an observation. Raises DependencyUnavailable.

        The deployment number is not enough: an unrecorded update may have had the same number.
        """
        service = self.services.service(function) if observation.spec_version else None
        return service is not None and _spec_version(service) != observation.spec_version

    def observe_service(self, service: Json) -> RolloutObserved | None:
        """Return the result of `service_observation`, corrected by the pods if it is not ready."""
        observation = service_observation(service)
        if observation is None:
            return None
        if observation.ready:
            return self._verify_reachable(service, observation)
        if observation.blocked:
            return self._excuse_shortage(service, observation, observation.blocked.failed_revision)
        created = service["status"].get("latestCreatedRevisionName")
        return _with_pod_status(observation, self.services.pods(created)) if created else observation

    def _excuse_shortage(self, service: Json, observation: RolloutObserved, name: str) -> RolloutObserved:
        """Note if the older revision that blocks the Route only lacks capacity."""
        for revision in self.services.list_revisions(FunctionId.from_labels(service)):
            if revision["metadata"]["name"] == name and (shortage := read_revision_shortage(revision)):
                return replace(observation, lacks_capacity=True, message=shortage.message)
        return observation

    def _verify_reachable(self, service: Json, observation: RolloutObserved) -> RolloutObserved:
        """Return the status of a revision that Knative reports as ready, corrected if it is unreachable."""
        name, number = _rollout_key(service)
        uid = service["metadata"].get("uid", name)
        if self._verified.get(uid) == number:
            return observation
        if reason := self._unreachable_reason(service, name):
            return replace(
                observation, ready=False, cut_off=True, message=f"the function is running, but {reason}"
            )
        self._verified[uid] = number
        return observation

    def _unreachable_reason(self, service: Json, name: str) -> str:
        is_subscriber = ON in (service["metadata"].get("annotations") or {})
        function = FunctionId.from_labels(service)
        if problem := self._triggers.check_delivery(function, takes_others=is_subscriber):
            return f"it receives no events: {problem.why}"
        if reason := next(
            filter(None, map(_schedule_problem, self.services.list_ping_sources(function))), ""
        ):
            return f"its schedule does not run yet: {reason}"
        # A third-party image without the wrapper could do anything at this path.
        if (path := _health_path(service)) and (reason := self._check_reachability(name, path)):
            return f"it receives no requests: {reason}; check the gateway (CLI: `kn-lambda env doctor`)"
        return ""


class RolloutWatcher:
    """Advances or rolls back pending rollouts. Not thread-safe."""

    def __init__(
        self,
        rollouts: RolloutObserver,
        observe: ApplyObservation,
        clock: Callable[[], datetime.datetime],
        counts: InvocationMetrics | None = None,
        system: System = REAL,
    ) -> None:
        self._system = system
        self._rollouts = rollouts
        self._observe = observe
        self._clock = clock
        self._metrics = counts
        self._first_seen_at: dict[tuple[str, str], float] = {}
        """Time when each pending rollout was first seen, by Service and deployment number."""
        self._idle_revisions: dict[tuple[str, str], frozenset[str]] = {}
        """Revisions that were allowed to scale to zero, with the same keys."""

    def next_interval(self) -> float | None:
        """Return a short interval if a rollout has just started, or None for the default interval."""
        has_new_rollout = any(
            self._system.monotonic() - at < _FAST_POLL_WINDOW_SECONDS for at in self._first_seen_at.values()
        )
        return _FAST_POLL_SECONDS if has_new_rollout else None

    def run_once(self, should_stop: Callable[[], bool] = lambda: False) -> int:
        """Check all pending rollouts and return how many changed.

        A rollout whose check fails is checked again in the next run. So are the remaining ones once
        `should_stop` returns true. Raises DependencyUnavailable if the Services cannot be listed.
        """
        at = self._clock()
        pending = self._rollouts.services.list_pending_rollouts()
        services = [*pending, *self._services_to_recheck(pending)]
        first_seen_at, now = self._first_seen_at, self._system.monotonic()
        self._first_seen_at = {key: first_seen_at.get(key, now) for key in map(_rollout_key, pending)}
        self._idle_revisions = {
            key: names for key, names in self._idle_revisions.items() if key in self._first_seen_at
        }

        def advance(context: Context, service: Json) -> bool:
            return not should_stop() and context.run(self._advance_rollout, service, at)

        with self._system.executor(_MAX_CONCURRENT_ROLLOUTS, "rollout") as pool:
            return sum(pool.map(advance, [copy_context() for _ in services], services))

    def _services_to_recheck(self, pending: Sequence[Json]) -> list[Json]:
        """Return the Services that need another check and are not pending."""
        needs_recheck, names = (
            self._rollouts.needs_recheck,
            {service["metadata"]["name"] for service in pending},
        )
        services = {
            function: self._rollouts.services.service(function)
            for function in sorted(needs_recheck.copy(), key=str)
            if function.name not in names
        }
        owned = {
            function: service
            for function, service in services.items()
            if service and _belongs_to(function, service)
        }
        needs_recheck -= services.keys() - owned.keys()
        return [*owned.values()]

    def _advance_rollout(self, service: Json, at: datetime.datetime) -> bool:
        function = FunctionId.from_labels(service)
        self._rollouts.needs_recheck.add(function)
        with Isolated("failed to advance a rollout", kl_function=str(function)):
            if (observation := self._rollouts.observe_service(service)) is None:
                return False
            if observation.ready:
                self._scale_down_idle_revisions(function, service)
            changed = self._observe(function, replace(self._with_invocation_counts(observation), at=at))
            if changed or ROLLOUT not in service["metadata"]["labels"]:
                self._rollouts.needs_recheck.discard(function)
            return changed
        return False

    def _scale_down_idle_revisions(self, function: FunctionId, service: Json) -> None:
        """Let revisions without traffic scale to zero. Once is enough: Knative does not reset revisions."""
        idle, key = revisions_without_traffic(service), _rollout_key(service)
        if idle - self._idle_revisions.get(key, frozenset()):
            self._rollouts.services.allow_scale_to_zero(function, idle)
            self._idle_revisions[key] = idle

    def _with_invocation_counts(self, observation: RolloutObserved) -> RolloutObserved:
        """Add the invocation counts of a ready revision, if they are available."""
        if self._metrics is None or not observation.ready:
            return observation
        try:
            counts = self._metrics.invocation_counts(observation.revision)
        except PlatformError as error:
            extra = {"kl_revision": observation.revision, "kl_error": error.message}
            _LOG.warning("failed to read the invocation metrics of a revision", extra=extra)
            return observation
        return replace(observation, calls=counts.total, failed_calls=counts.failed)


def _belongs_to(function: FunctionId, service: Json) -> bool:
    """Whether a Service has the function's labels. Another owner may have used the same name."""
    with suppress(KeyError):
        return FunctionId.from_labels(service) == function
    return False


def _rollout_key(service: Json) -> tuple[str, str]:
    """Return the Service's name and the deployment's number, which identify a rollout."""
    metadata = service["metadata"]
    return str(metadata["name"]), str((metadata.get("annotations") or {}).get(NUMBER))


def _schedule_problem(source: Json) -> str:
    """Return why a PingSource is not ready, or "". Its adapter skips the times before it is."""
    metadata, ready = source["metadata"], condition(source, "Ready")
    is_current = (source.get("status") or {}).get("observedGeneration") == metadata.get("generation")
    if is_current and ready.get("status") == "True":
        return ""
    reason = ready.get("message") or "its controller has not reconciled it"
    return f"the PingSource {metadata['name']} is not ready: {reason}"


def _health_path(service: Json) -> str:
    container = service["spec"]["template"]["spec"]["containers"][0]
    return str(((container.get("readinessProbe") or {}).get("httpGet") or {}).get("path", ""))


def revisions_without_traffic(service: Json) -> frozenset[str]:
    """Return the revisions that a Service keeps only for durable runs, or for an automatic rollback."""
    targets = [
        (target.get("revisionName"), target.get("percent"))
        for target in service["status"].get("traffic") or ()
    ]
    # The latest revision may wait at 0% for its traffic.
    needed = {
        service["status"].get("latestReadyRevisionName"),
        *(name for name, percent in targets if percent),
    }
    return frozenset(name for name, _ in targets if name) - needed


def service_observation(service: Json) -> RolloutObserved | None:
    """Return the status of a Service's newest deployment, or None until Knative has processed it.

    ConfigurationsReady describes the newest revision. Ready also covers the traffic (Knative's
    specs/serving/knative-api-specification-1.0.md, Service conditions).
    """
    metadata, status = service["metadata"], service.get("status") or {}
    number = (metadata.get("annotations") or {}).get(NUMBER, "")
    if not number.isdigit() or status.get("observedGeneration") != metadata.get("generation"):
        return None
    conditions = {condition["type"]: condition for condition in status.get("conditions") or ()}
    ready_condition, configuration_condition = (
        conditions.get("Ready") or {},
        conditions.get("ConfigurationsReady") or {},
    )
    failed = configuration_condition.get("status") == "False"
    since = configuration_condition.get("lastTransitionTime") if failed else None
    ready, serving = ready_condition.get("status") == "True", status.get("latestReadyRevisionName", "")
    if not ready and serving == status.get("latestCreatedRevisionName"):
        serving = ""  # the newest revision was ready before
    message = (configuration_condition if failed else ready_condition).get("message", "")
    return RolloutObserved(
        number=int(number),
        ready=ready,
        revision=serving,
        failed_since=datetime.datetime.fromisoformat(since) if since else None,
        message=message,
        kind=classify_knative_message(message),
        blocked=_find_blocked_route(service, conditions),
        spec_version=_spec_version(service),
    )


def _spec_version(service: Json) -> str:
    return f"{service['metadata'].get('uid')}/{service['metadata'].get('generation')}"


def _find_blocked_route(service: Json, conditions: Mapping[str, Json]) -> BlockedRoute | None:
    """Return the older revision that blocks traffic to a ready newest revision, or None.

    Knative does not update a Route that names a failed or missing revision, even at 0 %. The condition's
    message quotes one such revision (serving, pkg/reconciler/route/traffic/errors.go).
    """
    routes, status = conditions.get("RoutesReady") or {}, service["status"]
    if routes.get("status") != "False" or conditions.get("ConfigurationsReady", {}).get("status") != "True":
        return None
    newest = status.get("latestReadyRevisionName", "")
    names = (target.get("revisionName", newest) for target in service["spec"].get("traffic") or ())
    failed = next((name for name in names if name != newest and f'"{name}"' in routes.get("message", "")), "")
    percentages = (
        target.get("percent") or 0
        for target in status.get("traffic") or ()
        if target["revisionName"] == newest
    )
    if not failed:
        return None
    is_missing = "not found" in routes["message"]
    return BlockedRoute(
        failed_revision=failed, ready_revision=newest, percent=sum(percentages), is_missing=is_missing
    )


def _with_pod_status(observation: RolloutObserved, pods: Sequence[Json]) -> RolloutObserved:
    """Return the status of a revision that is not ready, corrected by its pods.

    Knative reads pods only when their Deployment changes (serving,
    pkg/reconciler/revision/reconcile_resources.go). It therefore reports a crashing container only after the
    progress deadline, which is 600 seconds by default. It also reports a lack of capacity as a failure
    immediately, although a node may be starting, or another pod may be about to end.
    """
    if failures := [problem for pod in pods if (problem := pod_failure(pod))]:
        first = min(failures)
        failed = replace(observation, failed_since=first.since, final=first.is_final, is_diagnosed=True)
        return replace(failed, message=first.why, kind=first.kind)
    waiting = replace(observation, failed_since=None, message="", kind=FailureKind.OTHER)
    if shortage := find_shortage(pods, observation.message):
        return replace(waiting, lacks_capacity=True, message=shortage.message)
    starting = any("deletionTimestamp" not in pod.get("metadata", {}) for pod in pods)
    return waiting if starting else observation
