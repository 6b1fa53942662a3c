"""Labels, annotations and other metadata of objects."""

from typing import Any, Final

Manifest = dict[str, Any]
"""A Kubernetes object, or a part of one."""

TENANT_LABEL: Final = "build.notifi.network/third-party-id"
"""Label with the owner of a function's objects."""


def function_labels(third_party_id: str, parser_id: str, component: str) -> dict[str, str]:
    """Return the labels of a function's objects; `component` is `build` or `function`."""
    return {
        **platform_labels(component),
        TENANT_LABEL: third_party_id,
        "build.notifi.network/parser-id": parser_id,
        "third-party-id": third_party_id,
        "parser-id": parser_id,
    }


def platform_labels(component: str) -> dict[str, str]:
    """Return the labels of the platform's own objects."""
    return {"app.kubernetes.io/name": "knative-lambda", "app.kubernetes.io/component": component}


def object_meta(
    name: str, namespace: Any, labels: dict[str, str], annotations: dict[str, str] | None = None
) -> Manifest:
    """Return an object's metadata. Empty annotations are left out."""
    meta: Manifest = {"name": name, "namespace": namespace, "labels": labels}
    return {**meta, "annotations": annotations} if annotations else meta


def platform_meta(
    name: str, namespace: Any, component: str, annotations: dict[str, str] | None = None
) -> Manifest:
    """Return the metadata of one of the platform's own objects."""
    return object_meta(name, namespace, platform_labels(component), annotations)


def manifest_of(api_version: str, kind: str, metadata: Manifest, **fields: Any) -> Manifest:
    """Return the manifest of a Kubernetes object."""
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **fields}


def secret(name: str, namespace: Any, component: str, texts: dict[str, Any]) -> Manifest:
    """Return a Secret of the platform."""
    return manifest_of("v1", "Secret", platform_meta(name, namespace, component), stringData=texts)


NO_WAIT: Final = {"pulumi.com/skipAwait": "true"}
"""Annotations of objects that `up` does not wait for: their pods need objects that are created later."""


def wait_for(condition: str) -> dict[str, str]:
    """Return the annotations of an object that `up` waits for until it has this condition."""
    return {"pulumi.com/waitFor": f"condition={condition}"}


RETAINED_MANAGER: Final = {"pulumi.com/patchFieldManager": "knative-lambda-retained"}
"""Annotations of objects that `destroy` keeps. A later installation with another manager would conflict."""

NO_EVICTION: Final = {
    "karpenter.sh/do-not-disrupt": "true",
    "cluster-autoscaler.kubernetes.io/safe-to-evict": "false",
}
"""Annotations that keep autoscalers from evicting a run-to-completion pod (Karpenter, EKS Auto Mode)."""


def allow_eviction(*volumes: str) -> dict[str, str]:
    """Return the annotations without which the Cluster Autoscaler keeps a node for these emptyDir volumes."""
    return {"cluster-autoscaler.kubernetes.io/safe-to-evict-local-volumes": ",".join(volumes)}
