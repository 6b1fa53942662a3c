"""Dashboards as ConfigMaps, which Grafana's sidecar finds by their labels."""

import json
from collections.abc import Callable
from typing import Any, Final

from components.manifests.metadata import Manifest, manifest_of, object_meta, platform_labels
from components.manifests.observability.dashboards import (
    builds,
    cost_and_quota,
    dead_letters,
    functions,
    objectives,
    overview,
)
from components.manifests.observability.dashboards.panels import Dashboard, dashboard, uid
from components.manifests.observability.promql import Scope

FOLDER: Final = {"grafana_folder": "Knative Lambda"}
"""Annotation with the dashboards' folder, for a sidecar that is configured to use it."""

DASHBOARD_BUILDERS: Final[tuple[Callable[[Scope], Dashboard], ...]] = (
    overview.plan,
    builds.plan,
    functions.plan,
    dead_letters.plan,
    objectives.plan,
    cost_and_quota.plan,
)


def config_maps(scope: Scope, namespace: Any, labels: dict[str, str]) -> dict[str, Manifest]:
    """Return a ConfigMap for each dashboard, by its key. `labels` match the selector of Grafana's sidecar."""
    manifests, labels = {}, {**labels, **platform_labels("observability")}
    for definition in (plan(scope) for plan in DASHBOARD_BUILDERS):
        content = json.dumps(dashboard(scope.environment, definition), indent=1, sort_keys=True)
        # Grafana ignores the file's name, but files with equal names overwrite each other.
        files = {f"{uid(scope.environment, definition)}.json": content}
        metadata = object_meta(f"knative-lambda-dashboard-{definition.key}", namespace, labels, FOLDER)
        manifests[definition.key] = manifest_of("v1", "ConfigMap", metadata, data=files)
    return manifests
