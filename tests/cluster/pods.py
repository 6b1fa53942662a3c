"""The pods that Knative and the Job controller would create from the platform's manifests."""

import copy
from collections.abc import Callable
from dataclasses import replace

from components.build import BuildArgs
from components.function import FunctionArgs
from components.manifests import function, kaniko, rescan, schedule
from components.manifests.scan import ScanArgs
from tests.cluster.server import Manifest

REGISTRIES = ("registry.test",)


def function_args(namespace: str) -> FunctionArgs:
    return FunctionArgs(
        function_name="lambda-tp-p",
        namespace=namespace,
        third_party_id="tp",
        parser_id="p",
        image="registry.test/knative-lambdas@sha256:" + "a" * 64,
        broker="broker",
        broker_url="http://broker",
    )


def schedule_objects(namespace: str) -> tuple[Manifest, Manifest]:
    """A schedule's CronJob, and the pod of one of its Jobs."""
    schedules = (("mornings", "30 0 7 ? * mon-fri", "Europe/Berlin", "null"),)
    args = replace(
        function_args(namespace), trigger=False, schedules=schedules, schedule_image="registry.test/monitor:1"
    )
    (cron_job,) = schedule.schedule_objects(args).values()
    template = cron_job["spec"]["jobTemplate"]["spec"]["template"]
    return cron_job, pod(namespace, "schedule", template["metadata"]["labels"], template["spec"])


def function_objects(namespace: str) -> tuple[Manifest, Manifest]:
    """A function's Knative Service, and the pod that Knative would make of its template."""
    service = function.knative_service(function_args(namespace))
    template = service["spec"]["template"]
    keep = {
        "serviceAccountName",
        "automountServiceAccountToken",
        "enableServiceLinks",
        "containers",
        "volumes",
    }
    spec = {key: value for key, value in template["spec"].items() if key in keep}
    spec["containers"] = [*spec["containers"], queue_proxy()]
    return service, pod(namespace, "function", template["metadata"]["labels"], spec)


def queue_proxy() -> Manifest:
    """Return Knative's sidecar, which sets no limits.

    See pkg/reconciler/revision/resources/queue.go in Knative Serving.
    """
    return {
        "name": "queue-proxy",
        "image": "gcr.io/knative-releases/knative.dev/serving/cmd/queue@sha256:" + "b" * 64,
        "ports": [{"name": "queue-port", "containerPort": 8012}],
        "resources": {"requests": {"cpu": "25m"}},
        "securityContext": {
            "allowPrivilegeEscalation": False,
            "readOnlyRootFilesystem": True,
            "runAsNonRoot": True,
            "capabilities": {"drop": ["ALL"]},
            "seccompProfile": {"type": "RuntimeDefault"},
        },
    }


def build_objects(namespace: str) -> tuple[Manifest, Manifest]:
    """A build's Job, and the pod that the Job controller would make of its template."""
    args = BuildArgs(
        job_name="kaniko-build-tp-p-00000000",
        namespace=namespace,
        third_party_id="tp",
        parser_id="p",
        build_id="b",
        content_hash="c" * 64,
        context_bucket="bucket",
        context_key="key",
        image="registry.test/i:1",
        cache_repository="registry.test/cache",
        executor_image="registry.test/kaniko:1",
        monitor_image="registry.test/monitor:1",
        broker_url="http://broker",
        region="us-west-2",
        correlation_id="c",
    )
    job = kaniko.job(args)
    template = job["spec"]["template"]
    return job, pod(namespace, "build", template["metadata"]["labels"], template["spec"])


def rescan_objects(namespace: str) -> tuple[Manifest, Manifest]:
    """The Job that scans images that run, and its pod."""
    args = rescan.RescanArgs(
        namespace=namespace,
        stacks=("fn-tp-p",),
        images=("registry.test/i:1",),
        scan=ScanArgs(image="registry.test/trivy:1"),
        severities=("CRITICAL",),
        ignore_unfixed=False,
        region="us-west-2",
        push_secret="login",
    )
    job = rescan.job(args)
    template = job["spec"]["template"]
    return job, pod(namespace, "scan", template["metadata"]["labels"], template["spec"])


def pod(namespace: str, name: str, labels: dict[str, str], spec: Manifest) -> Manifest:
    metadata = {"name": name, "namespace": namespace, "labels": labels}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": spec}


def changed(manifest: Manifest, change: Callable[[Manifest], object]) -> Manifest:
    """Return a copy of a pod with a changed spec and limits on every container."""
    copied = copy.deepcopy(manifest)
    for container in copied["spec"]["containers"]:
        container["resources"].setdefault("limits", {"cpu": "100m", "memory": "128Mi"})
    change(copied["spec"])
    return copied


def relabelled(manifest: Manifest, component: str) -> Manifest:
    copied = copy.deepcopy(manifest)
    copied["spec"]["template"]["metadata"]["labels"]["app.kubernetes.io/component"] = component
    return copied


def with_linkerd(manifest: Manifest) -> Manifest:
    """Return a pod after Linkerd injection with the CNI plugin (charts/patch, charts/partials)."""
    image, limits = "cr.l5d.io/linkerd/proxy:edge-26.8.3", {"cpu": "500m", "memory": "128Mi"}
    security = {
        "allowPrivilegeEscalation": False,
        "capabilities": {"drop": ["ALL"]},
        "readOnlyRootFilesystem": True,
        "runAsNonRoot": True,
        "seccompProfile": {"type": "RuntimeDefault"},
    }
    validator = {
        "name": "linkerd-network-validator",
        "image": image,
        "command": ["/usr/lib/linkerd/linkerd2-network-validator"],
        "securityContext": {**security, "runAsUser": 65534, "runAsGroup": 65534},
    }
    proxy = {
        "name": "linkerd-proxy",
        "image": image,
        "restartPolicy": "Always",
        "ports": [{"name": "linkerd-proxy", "containerPort": 4143}],
        "securityContext": {**security, "runAsUser": 2102},
        "volumeMounts": [
            {"name": "linkerd-identity-end-entity", "mountPath": "/var/run/linkerd/identity/end-entity"},
            {"name": "linkerd-identity-token", "mountPath": "/var/run/secrets/tokens"},
        ],
    }
    token = {"path": "linkerd-identity-token", "expirationSeconds": 86400, "audience": "identity.l5d.io"}
    volumes = [
        {"name": "linkerd-identity-end-entity", "emptyDir": {"medium": "Memory"}},
        {"name": "linkerd-identity-token", "projected": {"sources": [{"serviceAccountToken": token}]}},
    ]

    def inject(spec: Manifest) -> None:
        # The LimitRange gives them limits.
        added = [{**one, "resources": {"limits": limits}} for one in (validator, proxy)]
        spec["initContainers"] = [*added, *spec.get("initContainers", ())]
        spec["volumes"] = [*volumes, *spec.get("volumes", ())]

    return changed(manifest, inject)
