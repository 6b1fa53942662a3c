"""Deletes the Knative Revisions that functions no longer need. A rollback creates a new one.

Each Revision occupies a Deployment and two Services, and Knative retains at least 20 by default. Its
settings for that apply to every Knative Service in the cluster, so the platform leaves them alone.

A Revision stays for its timeout after it has lost its route. A request may still wait for its cold start, and
Knative's activator neither reroutes nor fails that request when the Revision is deleted.

A run lists only the Revisions that no Route names, which are usually none. Every replica does this, because
a second deletion has no effect.
"""

import datetime
from collections import defaultdict
from collections.abc import Callable, Iterable, Sequence
from typing import Final, Protocol

from automation.events.model import FunctionId
from automation.functions.pod_status import Json
from automation.functions.state import FunctionState
from automation.periodic.periodic_tasks import Isolated, ShouldStop
from components.manifests.function import NUMBER

REVISION_CLEANUP_SECONDS: Final = 10.0

_SERVICE_UID: Final = "serving.knative.dev/serviceUID"
_UNROUTED_AT: Final = "serving.knative.dev/routingStateModified"
_NO_GC: Final = "serving.knative.dev/no-gc"
"""The annotation with which an operator keeps a Revision from Knative's own collection."""


class RevisionStore(Protocol):
    """Reads and deletes functions' Revisions. Every method raises DependencyUnavailable."""

    def list_unrouted_revisions(self) -> Iterable[Json]:
        """Return the Revisions of all functions that Knative has marked as named by no Route."""

    def service(self, function: FunctionId) -> Json | None:
        """Return a function's Service, or None if it does not exist."""

    def delete_revision(self, metadata: Json) -> bool:
        """Delete a Revision. Return False if it has changed or is gone."""


class RevisionCleanup:
    """Deletes a Revision if Knative, its Service and its function's record agree that it is unused."""

    def __init__(
        self,
        cluster: RevisionStore,
        find_state: Callable[[FunctionId], FunctionState],
        clock: Callable[[], datetime.datetime],
    ) -> None:
        self._clock = clock
        self._cluster = cluster
        self._find_state = find_state
        self._foreign_services: set[str] = set()
        """UIDs of the Services that users' own Pulumi programs declare. They are read only once."""

    def run_once(self, should_stop: ShouldStop = lambda: False) -> int:
        """Return the number of deleted Revisions. Raises DependencyUnavailable if they cannot be listed."""
        candidates: dict[tuple[FunctionId, str], list[Json]] = defaultdict(list)
        for revision in self._cluster.list_unrouted_revisions():
            metadata = revision["metadata"]
            is_preserved = (metadata.get("annotations") or {}).get(_NO_GC, "").lower() == "true"
            if not (is_preserved or metadata.get("deletionTimestamp")) and _is_drained(
                revision, self._clock()
            ):
                owner = FunctionId.from_labels(revision), metadata["labels"].get(_SERVICE_UID, "")
                candidates[owner].append(metadata)
        self._foreign_services &= {uid for _, uid in candidates}
        deleted = 0
        for (function, uid), revisions in candidates.items():
            if uid not in self._foreign_services and not should_stop():
                with Isolated("failed to delete unused revisions", kl_function=str(function)):
                    deleted += self._delete_unused(function, uid, revisions)
        return deleted

    def _delete_unused(self, function: FunctionId, service_uid: str, revisions: Sequence[Json]) -> int:
        service = self._cluster.service(function)
        if service is None:
            return 0
        metadata, status = service["metadata"], service.get("status") or {}
        number = (metadata.get("annotations") or {}).get(NUMBER)
        if metadata["uid"] != service_uid or not number:
            self._foreign_services.add(service_uid)
            return 0
        routed = _list_routed(service)
        unrouted = [revision for revision in revisions if revision["name"] not in routed]
        if not unrouted or status.get("observedGeneration") != metadata["generation"]:
            return 0
        # An update changes the Service before the record, so the numbers differ until it has finished.
        state = self._find_state(function)
        if state.applied is None or str(state.applied.number) != number:
            return 0
        recorded = _list_recorded(state)
        return sum(self._cluster.delete_revision(each) for each in unrouted if each["name"] not in recorded)


def _is_drained(revision: Json, now: datetime.datetime) -> bool:
    """Return whether a Revision is known to have had no route for its timeout."""
    try:
        unrouted_at = datetime.datetime.fromisoformat(revision["metadata"]["annotations"][_UNROUTED_AT])
        return now - unrouted_at > datetime.timedelta(seconds=revision["spec"]["timeoutSeconds"])
    except (KeyError, TypeError, ValueError):
        return False


def _list_routed(service: Json) -> set[str | None]:
    """Return the Revisions that have traffic or a tag, or that are about to."""
    status = service.get("status") or {}
    targets = (*(service["spec"].get("traffic") or ()), *(status.get("traffic") or ()))
    latest = (status.get("latestCreatedRevisionName"), status.get("latestReadyRevisionName"))
    return {*latest, *(target.get("revisionName") for target in targets)}


def _list_recorded(state: FunctionState) -> set[str]:
    """Return the Revisions that a later update can put into the Route."""
    stages = [stage for stage in (state.rollout, state.rollout and state.rollout.watch) if stage]
    stable_numbers = {stage.stable for stage in stages}
    return {stage.stable_revision for stage in stages} | {
        deployment.revision
        for deployment in state.deployments
        if deployment is state.deployment or deployment.is_tagged or deployment.number in stable_numbers
    }
