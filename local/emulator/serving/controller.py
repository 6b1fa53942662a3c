"""Reconciles Services into Configurations, Revisions and Routes, and reports their status.

The controller is level-triggered. Unlike Knative, it ignores Configurations and Routes that were not created
from a Service, and collects no revisions, which Knative does by default only beyond 20 for a Service.
"""

import contextlib
from collections.abc import Callable, Mapping, Sequence

from local.emulator.apiserver.errors import ApiError
from local.emulator.apiserver.kinds import CONFIGURATION, KSERVICE, REVISION, ROUTE, Kind
from local.emulator.apiserver.store import Store
from local.emulator.objects import Json, condition, is_terminating, is_true, key, label, timestamp
from local.emulator.serving.manifests import (
    GENERATION_LABEL,
    ROUTING_STATE_LABEL,
    SERVICE_LABEL,
    configuration_of,
    revision_name,
    revision_of,
    route_of,
)
from local.emulator.serving.statuses import (
    Target,
    configuration_status,
    resolve_targets,
    route_status,
    service_status,
)

OnTraffic = Callable[[str, str, Sequence[Target], str], None]
"""Called after each reconciliation with a Service's namespace, name, targets and newest revision."""


class ServiceController:
    """Reconciles Services. `url_of` returns the URL for a host's first label and a namespace."""

    def __init__(
        self,
        store: Store,
        url_of: Callable[[str, str], str],
        on_traffic: OnTraffic,
        has_requests: Callable[[str, str], bool],
    ) -> None:
        self._has_requests = has_requests
        self._store = store
        self._url_of = url_of
        self._on_traffic = on_traffic
        self._revisions: dict[tuple[str, str], dict[str, Json]] = {}

    def start(self) -> None:
        """Load the revisions of an earlier platform process. Routing needs all of a Service's revisions."""
        for revision in self._store.list(REVISION):
            self._service_revisions(revision)[revision["metadata"]["name"]] = revision

    def observe_revision(self, type: str, revision: Json) -> None:
        """Process a change of a revision and reconcile its Service."""
        namespace, name = key(revision)
        if type == "DELETED":
            self._service_revisions(revision).pop(name, None)
        else:
            self._service_revisions(revision)[name] = revision
        self.reconcile(namespace, label(revision, SERVICE_LABEL))

    def _service_revisions(self, revision: Json) -> dict[str, Json]:
        """Return the known revisions of a revision's Service."""
        service_key = (revision["metadata"]["namespace"], label(revision, SERVICE_LABEL))
        return self._revisions.setdefault(service_key, {})

    def reconcile(self, namespace: str, name: str) -> None:
        """Create and update the objects of one Service. A deleted Service is ignored."""
        ksvc = self._store.find(KSERVICE, namespace, name)
        if ksvc is None or is_terminating(ksvc):
            if ksvc is None and not self._revisions.get((namespace, name)):
                self._revisions.pop((namespace, name), None)
            return
        revisions = self._revisions.setdefault((namespace, name), {})
        configuration = self._reconcile_configuration(ksvc, revisions)
        route, targets = self._reconcile_route(ksvc, configuration, revisions)
        status = service_status(ksvc, configuration, route)
        self._store.update_status(KSERVICE, namespace, name, status)
        newest = configuration["status"].get("latestCreatedRevisionName", "")
        self._on_traffic(namespace, name, targets, newest)
        named = {target.get("revisionName", "") for target in route["spec"]["traffic"]}
        self._label_revisions(route, revisions, {newest, *named, *(target.revision for target in targets)})

    def _reconcile_configuration(self, ksvc: Json, revisions: dict[str, Json]) -> Json:
        configuration = self._ensure(CONFIGURATION, configuration_of(ksvc))
        latest, error = self._ensure_latest_revision(configuration, revisions)
        # As in Knative, the latest ready revision never goes back to an older one, even if it fails.
        current = configuration.get("status", {}).get("latestReadyRevisionName")
        ready = [
            name
            for name, revision in _sort_by_generation(revisions)
            if name == current or is_true(revision, "Ready")
        ]
        status = configuration_status(configuration, latest, ready[-1] if ready else None, error=error)
        return self._store.update_status(CONFIGURATION, *key(configuration), status)

    def _ensure_latest_revision(
        self, configuration: Json, revisions: dict[str, Json]
    ) -> tuple[Json | None, str]:
        """Return the revision of the current generation, created if needed, and an error message."""
        name = revision_name(configuration)
        namespace = configuration["metadata"]["namespace"]
        revision = revisions.get(name) or self._store.find(REVISION, namespace, name)
        if revision is None:
            try:
                revision = self._store.create(REVISION, revision_of(configuration))
            except ApiError as error:
                return None, error.message
            revisions[name] = revision
        generation = str(configuration["metadata"]["generation"])
        if (
            label(revision, GENERATION_LABEL) != generation
            and revision["spec"] != revision_of(configuration)["spec"]
        ):
            return None, f'Revision name "{name}" is already taken, cannot create a new Revision.'
        return revision, ""

    def _reconcile_route(
        self, ksvc: Json, configuration: Json, revisions: dict[str, Json]
    ) -> tuple[Json, Sequence[Target]]:
        route = self._ensure(ROUTE, route_of(ksvc))
        namespace, name = key(route)
        ready = {
            revision_key: condition(obj, "Ready").get("status", "Unknown")
            for revision_key, obj in revisions.items()
        }
        latest_ready = configuration["status"].get("latestReadyRevisionName")
        failed = condition(configuration, "Ready").get("status") == "False"
        targets, assigned = resolve_targets(route["spec"]["traffic"], latest_ready, ready, failed=failed)
        if assigned.status != "True":
            # As in Knative, traffic stays on the old targets until the new ones are ready.
            targets = _previous_targets(route, revisions)
        traffic = [self._traffic_entry(target, namespace, name) for target in targets]
        status = route_status(route, traffic, assigned, self._url_of(name, namespace))
        return self._store.update_status(ROUTE, namespace, name, status), targets

    def _traffic_entry(self, target: Target, namespace: str, name: str) -> Json:
        entry: Json = {
            "revisionName": target.revision,
            "percent": target.percent,
            "latestRevision": target.latest,
        }
        if target.tag:
            entry |= {"tag": target.tag, "url": self._url_of(f"{target.tag}-{name}", namespace)}
        return entry

    def _ensure(self, kind: Kind, desired: Json) -> Json:
        """Create or update an object of the Service."""
        live = self._store.find(kind, *key(desired))
        if live is None:
            return self._store.create(kind, desired)
        metadata = {**live["metadata"], **desired["metadata"]}
        if live["spec"] == desired["spec"] and _equal_ignoring_empty(live["metadata"], metadata):
            return live
        return self._store.update(kind, {**live, "metadata": metadata, "spec": desired["spec"]})

    def _label_revisions(self, route: Json, revisions: dict[str, Json], routed: set[str]) -> None:
        """Mark which revisions the Route names. Knative releases none while the Route's state is unknown.

        A revision also stays active while it has requests, because no queue-proxy would complete them after
        its deletion.
        """
        is_resolved = condition(route, "Ready").get("status") in ("True", "False")
        for name, revision in [*revisions.items()]:
            state = "active" if name in routed else "reserve"
            if state != label(revision, ROUTING_STATE_LABEL) and (
                name in routed or (is_resolved and not self._has_requests(*key(revision)))
            ):
                annotations = {f"{ROUTING_STATE_LABEL}Modified": timestamp()}
                change = {"metadata": {"labels": {ROUTING_STATE_LABEL: state}, "annotations": annotations}}
                with contextlib.suppress(ApiError):  # it was deleted concurrently
                    revisions[name] = self._store.patch(REVISION, *key(revision), change)


def _previous_targets(route: Json, revisions: Mapping[str, Json]) -> list[Target]:
    """Return the last traffic targets that still exist."""
    return [
        Target(entry["revisionName"], entry["percent"], entry["latestRevision"], entry.get("tag", ""))
        for entry in route.get("status", {}).get("traffic", ())
        if entry["revisionName"] in revisions
    ]


def _sort_by_generation(revisions: dict[str, Json]) -> list[tuple[str, Json]]:
    return sorted(revisions.items(), key=lambda item: int(label(item[1], GENERATION_LABEL) or 0))


def _equal_ignoring_empty(left: Json, right: Json) -> bool:
    """Return whether two metadata objects are equal, treating empty fields as absent."""
    return {name: value for name, value in left.items() if value} == {
        name: value for name, value in right.items() if value
    }
