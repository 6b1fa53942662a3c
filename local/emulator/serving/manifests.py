"""Builds the Configuration, Route, Revisions and pods of a Knative Service. Pure."""

import copy
from collections.abc import Mapping

from local.emulator.objects import Json, owner_reference, random_suffix

DOMAIN = "serving.knative.dev"
SERVICE_LABEL = f"{DOMAIN}/service"
CONFIGURATION_LABEL = f"{DOMAIN}/configuration"
GENERATION_LABEL = f"{DOMAIN}/configurationGeneration"
REVISION_LABEL = f"{DOMAIN}/revision"
ROUTING_STATE_LABEL = f"{DOMAIN}/routingState"
_DEFAULT_PORT = 8080
_LAST_APPLIED = "kubectl.kubernetes.io/last-applied-configuration"


def _metadata(ksvc: Json) -> Json:
    metadata = ksvc["metadata"]
    annotations = {
        name: text for name, text in (metadata.get("annotations") or {}).items() if name != _LAST_APPLIED
    }
    return {
        "name": metadata["name"],
        "namespace": metadata["namespace"],
        "labels": {
            **(metadata.get("labels") or {}),
            SERVICE_LABEL: metadata["name"],
            f"{DOMAIN}/serviceUID": metadata["uid"],
        },
        "annotations": annotations,
        "ownerReferences": [owner_reference(ksvc)],
    }


def configuration_of(ksvc: Json) -> Json:
    """Return the desired Configuration of a Service."""
    return {"metadata": _metadata(ksvc), "spec": {"template": ksvc["spec"]["template"]}}


def route_of(ksvc: Json) -> Json:
    """Return the desired Route of a Service. By default all traffic goes to the latest revision."""
    traffic = copy.deepcopy(ksvc["spec"].get("traffic")) or [{"latestRevision": True, "percent": 100}]
    for target in traffic:
        if not target.get("revisionName"):
            target |= {"latestRevision": True, "configurationName": ksvc["metadata"]["name"]}
    return {"metadata": _metadata(ksvc), "spec": {"traffic": traffic}}


def revision_name(configuration: Json) -> str:
    """Return the revision name for a Configuration's current generation."""
    template = configuration["spec"]["template"].get("metadata") or {}
    metadata = configuration["metadata"]
    return str(template.get("name") or f"{metadata['name']}-{metadata['generation']:05d}")


def revision_of(configuration: Json) -> Json:
    """Return the Revision of a Configuration's current generation."""
    metadata, template = configuration["metadata"], configuration["spec"]["template"]
    template_metadata = template.get("metadata") or {}
    return {
        "metadata": {
            "name": revision_name(configuration),
            "namespace": metadata["namespace"],
            "labels": {
                **(template_metadata.get("labels") or {}),
                SERVICE_LABEL: metadata["labels"][SERVICE_LABEL],
                f"{DOMAIN}/serviceUID": metadata["labels"][f"{DOMAIN}/serviceUID"],
                CONFIGURATION_LABEL: metadata["name"],
                f"{DOMAIN}/configurationUID": metadata["uid"],
                GENERATION_LABEL: str(metadata["generation"]),
                ROUTING_STATE_LABEL: "active",
            },
            "annotations": template_metadata.get("annotations") or {},
            "ownerReferences": [owner_reference(configuration)],
        },
        "spec": _revision_spec(template["spec"]),
    }


def _revision_spec(spec: Json) -> Json:
    result = copy.deepcopy(spec)
    for index, container in enumerate(result["containers"]):
        container.setdefault("name", f"user-container-{index}")
    port = serving_port(result)
    probe = serving_container(result)["readinessProbe"]
    action = probe.get("httpGet") or probe.get("tcpSocket")
    if action is not None and not action.get("port"):
        action["port"] = port
    return result


def serving_container(spec: Json) -> Json:
    """Return the container that serves requests: the one with a port, or the only one."""
    containers: list[Json] = spec["containers"]
    return next((container for container in containers if container.get("ports")), containers[0])


def serving_port(spec: Json) -> int:
    """Return the port that requests go to."""
    ports = serving_container(spec).get("ports") or [{}]
    return int(ports[0].get("containerPort") or _DEFAULT_PORT)


def pod_of(revision: Json, digests: Mapping[str, str]) -> Json:
    """Return a new pod of a revision; `digests` are the resolved images by container name."""
    metadata = revision["metadata"]
    labels = metadata["labels"]
    return {
        "metadata": {
            # generateName would truncate long names, and log readers parse the revision from the pod name.
            "name": f"{metadata['name']}-deployment-{random_suffix()}",
            "namespace": metadata["namespace"],
            "labels": {
                **labels,
                "app": metadata["name"],
                REVISION_LABEL: metadata["name"],
                f"{DOMAIN}/revisionUID": metadata["uid"],
            },
            "annotations": metadata.get("annotations") or {},
            "ownerReferences": [owner_reference(revision)],
        },
        "spec": _pod_spec(revision, digests),
    }


def _pod_spec(revision: Json, digests: Mapping[str, str]) -> Json:
    spec = copy.deepcopy(revision["spec"])
    for serving_only in ("containerConcurrency", "responseStartTimeoutSeconds", "idleTimeoutSeconds"):
        spec.pop(serving_only, None)
    timeout = spec.pop("timeoutSeconds")
    spec["terminationGracePeriodSeconds"] = timeout
    spec["restartPolicy"] = "Always"
    port = serving_port(spec)
    serving = serving_container(spec)
    serving["ports"] = [{"name": "user-port", "containerPort": port, "protocol": "TCP"}]
    knative_variables = {
        "PORT": str(port),
        "K_REVISION": revision["metadata"]["name"],
        "K_CONFIGURATION": revision["metadata"]["labels"][CONFIGURATION_LABEL],
        "K_SERVICE": revision["metadata"]["labels"][SERVICE_LABEL],
    }
    knative_env = [{"name": name, "value": value} for name, value in knative_variables.items()]
    for container in spec["containers"]:
        container.setdefault("terminationMessagePolicy", "FallbackToLogsOnError")
        container["image"] = digests.get(container["name"], container["image"])
        user_env = [entry for entry in container.get("env", ()) if entry["name"] not in knative_variables]
        container["env"] = [*user_env, *knative_env]
    return dict(spec)
