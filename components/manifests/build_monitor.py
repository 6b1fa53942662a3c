"""The monitor container of a build pod, which watches the executor and reports the result."""

import dataclasses
from typing import Final

from components.manifests import scan
from components.manifests.build_args import BuildArgs
from components.manifests.containers import (
    TMP,
    Compute,
    compute_resources,
    from_field,
    read_only,
    restricted,
    variables,
)
from components.manifests.metadata import Manifest

MONITOR: Final = "cloudevents-sidecar"
MONITOR_COMPUTE: Final = Compute(cpu_requests=100, memory_requests=128, cpu_limits=100, memory_limits=128)
"""Resources of a build's monitor."""
_API_VOLUME: Final = "api-access"
_API_PATH: Final = "/var/run/secrets/knative-lambda/api"
API_MOUNT: Final = read_only(_API_VOLUME, _API_PATH)
API_VARIABLES: Final = {"KUBE_TOKEN_FILE": f"{_API_PATH}/token", "KUBE_CA_FILE": f"{_API_PATH}/ca.crt"}
CREDENTIAL: Final = {"name": "result-credential", "mountPath": "/var/run/secrets/knative-lambda/result"}
CREDENTIAL_FILE: Final = f"{CREDENTIAL['mountPath']}/credential"
"""File with the credential of an isolated build, see `monitor.credential`."""
_TOKEN_SECONDS: Final = 3600
_PULL_GRACE_SECONDS: Final = 120
"""Grace period for image pulls, in seconds.

It is shorter than the grace period for scheduling, because most pulls fail on missing images.
"""
USER: Final = 1000
"""User and group ID of the monitor. The group makes the projected token readable without root."""


def container(
    args: BuildArgs, *, watched: str, pushed_image: str, output: Manifest, cpu_limit: int = 0
) -> Manifest:
    """Return the monitor's container.

    `watched` is the name of the build container, and `output` is the mount of its results. `pushed_image` is
    the image's name as seen from pods, if it differs. `cpu_limit` overrides the default.
    """
    compute = dataclasses.replace(MONITOR_COMPUTE, cpu_limits=cpu_limit or MONITOR_COMPUTE.cpu_limits)
    scan_mounts = [scan.mount()] if args.scan else []
    # The container that compiles a tenant's code writes to the pod's /tmp.
    private_mount = {**CREDENTIAL, "readOnly": True} if args.isolation else TMP
    return {
        "name": MONITOR,
        "image": args.monitor_image,
        "command": ["python", "-m", "monitor"],
        "env": _environment(args, watched, pushed_image, output),
        "resources": compute_resources(compute),
        "securityContext": restricted(USER),
        "volumeMounts": [API_MOUNT, private_mount, {**output, "readOnly": True}, *scan_mounts],
    }


def _environment(args: BuildArgs, watched: str, pushed_image: str, output: Manifest) -> list[Manifest]:
    values = {
        "BUILD_JOB_NAME": args.job_name,
        "THIRD_PARTY_ID": args.third_party_id,
        "PARSER_ID": args.parser_id,
        "IMAGE_URI": args.image,
        **({"PUSHED_IMAGE_URI": pushed_image} if pushed_image else {}),
        "BUILD_ID": args.build_id,
        "CONTENT_HASH": args.content_hash,
        "CORRELATION_ID": args.correlation_id,
        **({"TRACEPARENT": args.traceparent} if args.traceparent else {}),
        **({"TRACESTATE": args.tracestate} if args.tracestate else {}),
        "BROKER_URL": args.isolation.results_url if args.isolation else args.broker_url,
        **({"CREDENTIAL_FILE": CREDENTIAL_FILE} if args.isolation else {}),
        **({"PUSHED_IMAGES_TRUSTED": "true"} if args.has_proxy else {}),
        "BUILD_CONTAINER": watched,
        "PUSHED_IMAGES_FILE": f"{output['mountPath']}/images",
        "BUILD_DEADLINE_SECONDS": str(args.deadline_seconds),
        "START_GRACE_SECONDS": str(args.start_grace_seconds),
        "IMAGE_PULL_GRACE_SECONDS": str(min(args.start_grace_seconds, _PULL_GRACE_SECONDS)),
        **API_VARIABLES,
        **(scan.monitor_variables(args.scan) if args.scan else {}),
    }
    pod_fields = [from_field("POD_NAME", "metadata.name"), from_field("POD_NAMESPACE", "metadata.namespace")]
    return [*variables(values), *pod_fields]


def api_volume() -> Manifest:
    """Return the monitor's API access: an expiring token, the CA and the namespace."""
    namespace = [{"path": "namespace", "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}}]
    sources = [
        {"serviceAccountToken": {"path": "token", "expirationSeconds": _TOKEN_SECONDS}},
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
        {"downwardAPI": {"items": namespace}},
    ]
    return {"name": _API_VOLUME, "projected": {"defaultMode": 0o440, "sources": sources}}
