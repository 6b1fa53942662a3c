"""Collects the queries of all dashboards."""

import json

from components.manifests.observability.dashboards.config_maps import config_maps
from tests.components.examples import SCOPE


def dashboard_queries() -> list[tuple[str, str, str]]:
    """Return (where it is, its data source, the query) of all targets of all panels."""
    queries = []
    for key, manifest in config_maps(SCOPE, "ns", {}).items():
        (text,) = manifest["data"].values()
        for panel in json.loads(text)["panels"]:
            for target in panel.get("targets", []):
                where = f"{key}: {panel['title']}: {target['refId']}"
                queries.append((where, target["datasource"]["type"], target["expr"]))
    return queries
