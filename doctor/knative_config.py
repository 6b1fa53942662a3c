"""Reads the configuration of Knative Serving, and writes the commands that change it."""

import json

from doctor.cluster import Cluster, Manifest


def read_config(cluster: Cluster, namespace: str) -> Manifest:
    """Read Knative's settings in the operator's format, keyed by ConfigMap name without `config-`."""
    config_maps = cluster.client.pages(f"/api/v1/namespaces/{namespace}/configmaps")
    return {
        config_map["metadata"]["name"].removeprefix("config-"): config_map.get("data", {})
        for config_map in config_maps
    }


def format_patch_command(namespace: str, config: str, data: Manifest) -> str:
    """Return the command that sets keys in one of Knative's ConfigMaps."""
    patch = json.dumps({"data": data})
    return f"kubectl -n {namespace} patch configmap config-{config} --type merge -p '{patch}'"


def read_ingress_class(config: Manifest) -> str:
    """Return the ingress class in the result of `read_config`, or "" if it is not set."""
    network = config.get("network", {})
    return str(network.get("ingress-class", network.get("ingress.class", "")))
