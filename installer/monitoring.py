"""Finds the stack keys that connect an environment to the cluster's Prometheus."""

from doctor.cluster import Cluster, Manifest

_SELECTED_KINDS = ("serviceMonitor", "podMonitor", "rule")


def find_prometheus_keys(cluster: Cluster, namespace: str = "") -> dict[str, str]:
    """Return the keys for the only Prometheus of the cluster or namespace, if it is usable."""
    kind = cluster.kind("monitoring.coreos.com/v1", "Prometheus")
    found = [*cluster.client.pages(kind.path(None))] if kind else []
    found = [item for item in found if namespace in ("", item["metadata"]["namespace"])]
    if len(found) != 1 or not _is_usable(spec := found[0].get("spec", {})):
        return {}
    namespace, service = found[0]["metadata"]["namespace"], spec.get("serviceName", "prometheus-operated")
    selectors = (spec[f"{name}Selector"].get("matchLabels", {}) for name in _SELECTED_KINDS)
    labels = sorted({f"{key}={value}" for selector in selectors for key, value in selector.items()})
    prefix = spec.get("routePrefix", "").rstrip("/")
    return {
        "observabilityEnabled": "true",
        **({"observabilityLabels": ",".join(labels)} if labels else {}),
        "monitoringNamespace": namespace,
        "functionPrometheusUri": f"http://{service}.{namespace}.svc:9090{prefix}",
    }


def _is_usable(spec: Manifest) -> bool:
    """Return whether it would scrape all functions, and serves plain HTTP. Rollbacks rely on its counts."""
    selects_all = all(
        spec.get(f"{name}NamespaceSelector") == {}
        and f"{name}Selector" in spec
        and not spec[f"{name}Selector"].get("matchExpressions")
        for name in _SELECTED_KINDS
    )
    is_protected = spec.get("listenLocal") or "tlsConfig" in spec.get("web", {})
    return selects_all and not is_protected and spec.get("shards", 1) == 1
