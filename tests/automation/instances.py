"""Pods and Revisions of one function, as Kubernetes and Knative report them."""

from automation.adapters.kubernetes.pod_watch import trim
from automation.functions.pod_status import REVISION_LABEL
from components.manifests.metadata import function_labels
from tests.automation.factories import FUNCTION

DIGEST = "sha256:" + "a" * 64
NO_NODE = "0/2 nodes are available: 2 Insufficient cpu"
QUOTA = "operators-own, requested: pods=1, used: pods=7, limited: pods=7"
REJECTION = f'pods "fn-1-x" is forbidden: exceeded quota: {QUOTA}'
LABELS = function_labels(FUNCTION.third_party_id, FUNCTION.parser_id, "function") | {
    "serving.knative.dev/service": FUNCTION.name
}


def define_pod(*containers, image=f"registry.test:5000/fn@{DIGEST}", metadata=(), **status):
    container = {"name": "function", "image": image, "resources": {"limits": {"memory": "512Mi"}}}
    return trim(
        {
            "metadata": {"name": "pod", "labels": LABELS | {REVISION_LABEL: "fn-1"}, **dict(metadata)},
            "spec": {"containers": [container]},
            "status": {"phase": "Running", "containerStatuses": containers, **status},
        }
    )


def define_revision(reason="FailedCreate", message=REJECTION):
    available = {"type": "ResourcesAvailable", "status": "False", "reason": reason, "message": message}
    return {"metadata": {"name": "fn-1", "labels": LABELS}, "status": {"conditions": [available]}}


_UNSCHEDULABLE = {"status": "False", "reason": "Unschedulable", "message": f"{NO_NODE}. preemption: no."}
PENDING = define_pod(phase="Pending", conditions=[{"type": "PodScheduled", **_UNSCHEDULABLE}])
READY = define_pod({"name": "function", "ready": True, "state": {"running": {}}})
