"""The monitor container of a build pod, which watches the executor and reports the result."""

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
from kn_common.monitor_variables import Build, MonitorVariables, Rules
from kn_common.variables import to_variables, variable_name

MONITOR: Final = "cloudevents-sidecar"
MONITOR_COMPUTE: Final = Compute(cpu_requests=100, memory_requests=128, cpu_limits=100, memory_limits=128)
"""Resources of a build's monitor."""
_API_VOLUME: Final = "api-access"
_API_PATH: Final = "/var/run/secrets/knative-lambda/api"
API_MOUNT: Final = read_only(_API_VOLUME, _API_PATH)
API_VARIABLES: Final = to_variables(
    MonitorVariables, token_file=f"{_API_PATH}/token", ca_file=f"{_API_PATH}/ca.crt"
)
CREDENTIAL: Final = {"name": "result-credential", "mountPath": "/var/run/secrets/knative-lambda/result"}
CREDENTIAL_FILE: Final = f"{CREDENTIAL['mountPath']}/credential"
"""File with the credential of an isolated build, see `monitor.credential`."""
_TOKEN_SECONDS: Final = 3600
USER: Final = 1000
"""User and group ID of the monitor. The group makes the projected token readable without root."""


def container(
    args: BuildArgs, *, watched: str, pushed_image: str, output: Manifest, cpu_limit: int = 0
) -> Manifest:
    """Return the monitor's container.

    `watched` is the name of the build container, and `output` is the mount of its results. `pushed_image` is
    the image's name as seen from pods, if it differs. `cpu_limit` raises the default.
    """
    compute = MONITOR_COMPUTE.raise_cpu_limit(max(cpu_limit, args.helper_millicores))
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
    values = to_variables(
        Build,
        MonitorVariables,
        Rules,
        job_name=args.job_name,
        third_party_id=args.third_party_id,
        parser_id=args.parser_id,
        image_uri=args.image,
        pushed_image=pushed_image or None,
        build_id=args.build_id,
        content_hash=args.content_hash,
        correlation_id=args.correlation_id,
        traceparent=args.traceparent or None,
        tracestate=args.tracestate or None,
        broker_url=args.isolation.results_url if args.isolation else args.broker_url,
        credential_file=CREDENTIAL_FILE if args.isolation else None,
        is_pushed_file_trusted=args.has_proxy,
        container=watched,
        pushed_file=f"{output['mountPath']}/images",
        deadline=args.deadline_seconds,
        start_grace=args.start_grace_seconds,
        pull_grace=min(args.start_grace_seconds, Rules.pull_grace.seconds),
    )
    values |= API_VARIABLES | (scan.monitor_variables(args.scan) if args.scan else {})
    pod_name = from_field(variable_name(MonitorVariables, "pod_name"), "metadata.name")
    return [*variables(values), pod_name, pod_namespace_variable()]


def pod_namespace_variable() -> Manifest:
    """Return the variable with the pod's namespace."""
    return from_field(variable_name(MonitorVariables, "pod_namespace"), "metadata.namespace")


def api_volume() -> Manifest:
    """Return the monitor's API access: an expiring token, the CA and the namespace."""
    namespace = [{"path": "namespace", "fieldRef": {"apiVersion": "v1", "fieldPath": "metadata.namespace"}}]
    sources = [
        {"serviceAccountToken": {"path": "token", "expirationSeconds": _TOKEN_SECONDS}},
        {"configMap": {"name": "kube-root-ca.crt", "items": [{"key": "ca.crt", "path": "ca.crt"}]}},
        {"downwardAPI": {"items": namespace}},
    ]
    return {"name": _API_VOLUME, "projected": {"defaultMode": 0o440, "sources": sources}}
