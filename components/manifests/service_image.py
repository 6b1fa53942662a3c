"""The Job that builds the control plane's image, and the ConfigMaps with its sources.

The Job needs nothing but the API server and a registry, because it runs before the platform exists. Its
containers run in order: one unpacks the sources, Kaniko builds and pushes, and the last writes the image's
digest and architecture into annotations of the Job. The platform's pods use that digest. Tenants' builds may
be able to push to the same registry, so a tag could be overwritten.
"""

import base64
import functools
from collections.abc import Sequence
from dataclasses import dataclass
from typing import TYPE_CHECKING, Final
from urllib.parse import urlsplit

from components.manifests import build_monitor, kaniko
from components.manifests.build_args import EXECUTOR_COMPUTE
from components.manifests.containers import (
    NO_API_ACCESS,
    Compute,
    compute_resources,
    literal,
    read_only,
    restricted,
    secret_volume,
    variables,
)
from components.manifests.inputs import derive
from components.manifests.metadata import NO_EVICTION, Manifest, manifest_of, platform_labels, platform_meta
from components.manifests.network_policies import IMAGE_BUILD
from components.manifests.placement import ANYWHERE
from components.manifests.rbac import SERVICE_ACCOUNT

if TYPE_CHECKING:
    import pulumi

BASE_IMAGE: Final = "public.ecr.aws/docker/library/python:3.13-slim"
"""The default of the Dockerfile's BASE_IMAGE, from a registry without daily pull limits."""

_PART_BYTES: Final = 700_000
"""A ConfigMap holds at most 1 MiB."""
_PART: Final = "part"
_PARTS: Final = "/parts"
_WORK: Final = {"name": "work", "mountPath": "/kaniko/work"}
"""Kaniko leaves /kaniko out of images, and does not delete it between stages."""
_CONTEXT: Final = f"{_WORK['mountPath']}/context"
_DIGEST_FILE: Final = f"{_WORK['mountPath']}/digest"
_STEP_COMPUTE: Final = Compute(cpu_requests=10, memory_requests=64, cpu_limits=1000, memory_limits=256)
_EXTRA_WAIT_SECONDS: Final = 60
"""`up` waits longer than the Job's deadline, so that it can report why the Job failed."""


@dataclass(frozen=True, kw_only=True)
class ServiceImageArgs:
    """The image's destination, and the build's images, credentials and limits."""

    namespace: "pulumi.Input[str]"
    repository: "pulumi.Input[str]"
    """Registry and repository of the image."""
    target: str
    """Target of the Dockerfile, one of ENGINES."""
    base_image: str
    executor_image: str
    push_registry: str = ""
    """Registry host and port for pods, if nodes use another name."""
    insecure_registry: bool = False
    insecure_hosts: tuple[str, ...] = ()
    """Other registries that use plain HTTP, as host[:port]."""
    push_secret: str = ""
    """Secret with the executor's Docker config.json. Optional."""
    packages_secret: str = ""
    """Secret with pip's configuration. Optional."""
    python_index_url: str = ""
    region: str = ""
    """AWS region, for ECR."""
    architecture: str = ""
    executor: Compute = EXECUTOR_COMPUTE
    deadline_seconds: int = 1800


def name_build(source_hash: str) -> str:
    """Return the Job's name."""
    return f"knative-lambda-image-{source_hash[:16]}"


def config_maps(args: ServiceImageArgs, name: str, archive: bytes) -> list[Manifest]:
    """Return the ConfigMaps that hold the archive's parts, in order."""
    parts = [archive[start : start + _PART_BYTES] for start in range(0, len(archive), _PART_BYTES)]
    return [
        manifest_of(
            "v1",
            "ConfigMap",
            platform_meta(f"{name}-{number}", args.namespace, IMAGE_BUILD),
            immutable=True,
            binaryData={_PART: base64.b64encode(part).decode()},
        )
        for number, part in enumerate(parts)
    ]


def job(args: ServiceImageArgs, name: str, image: "pulumi.Input[str]", parts: Sequence[str]) -> Manifest:
    """Return the Job. `parts` are the names of the ConfigMaps.

    It uses the control plane's account, because the builds' account must not be able to push this image.
    """
    sources = [
        {"configMap": {"name": part, "items": [{"key": _PART, "path": f"{number:03}"}]}}
        for number, part in enumerate(parts)
    ]
    pod = {
        "restartPolicy": "Never",
        **ANYWHERE.pod_fields(args.architecture),
        "serviceAccountName": SERVICE_ACCOUNT,
        **NO_API_ACCESS,
        "securityContext": {"fsGroup": build_monitor.USER, "seccompProfile": {"type": "RuntimeDefault"}},
        "initContainers": [_unpacker(args), derive(functools.partial(_executor, args), image)],
        "containers": [_recorder(args, name)],
        "volumes": [
            {"name": "parts", "projected": {"sources": sources}},
            {"name": _WORK["name"], "emptyDir": {}},
            build_monitor.api_volume(),
            *kaniko.registry_login(args.push_secret),
            *([secret_volume(kaniko.PACKAGES["name"], args.packages_secret)] if args.packages_secret else []),
        ],
    }
    spec = {
        # No podFailurePolicy: Pulumi's plugin keeps waiting for a Job that such a policy has failed. Retries
        # also help a first pod that started before its IAM role was usable.
        "backoffLimit": 2,
        "activeDeadlineSeconds": args.deadline_seconds,
        "template": {
            "metadata": {"labels": platform_labels(IMAGE_BUILD), "annotations": NO_EVICTION},
            "spec": pod,
        },
    }
    annotations = {
        "pulumi.com/replaceUnready": "true",  # the next update repeats a build that did not finish
        "pulumi.com/timeoutSeconds": str(args.deadline_seconds + _EXTRA_WAIT_SECONDS),
    }
    return manifest_of(
        "batch/v1", "Job", platform_meta(name, args.namespace, IMAGE_BUILD, annotations), spec=spec
    )


def _step(name: str, args: ServiceImageArgs, *mounts: Manifest, **fields: object) -> Manifest:
    return {
        "name": name,
        "image": args.base_image,
        **fields,
        "volumeMounts": [_WORK, *mounts],
        "resources": compute_resources(_STEP_COMPUTE),
        "securityContext": restricted(build_monitor.USER),
        "terminationMessagePolicy": "FallbackToLogsOnError",
    }


def _unpacker(args: ServiceImageArgs) -> Manifest:
    archive = f"{_CONTEXT}.tar.bz2"
    script = f"cat {_PARTS}/0* > {archive} && python -W ignore -m tarfile --extract {archive} {_CONTEXT}"
    return _step("unpack", args, read_only("parts", _PARTS), command=["sh", "-c", script])


def _recorder(args: ServiceImageArgs, job_name: str) -> Manifest:
    return _step(
        "record",
        args,
        build_monitor.API_MOUNT,
        command=["python", "-m", "monitor.job_annotation", job_name, _DIGEST_FILE],
        workingDir=_CONTEXT,
        env=[*variables(build_monitor.API_VARIABLES), build_monitor.pod_namespace_variable()],
    )


def _executor(args: ServiceImageArgs, image: str) -> Manifest:
    insecure_hosts = kaniko.list_insecure_hosts(
        image, args.push_registry, args.insecure_registry, args.insecure_hosts
    )
    options = [
        f"--context=dir://{_CONTEXT}",
        "--dockerfile=Dockerfile",
        f"--target={args.target}",
        f"--destination={kaniko.in_cluster_reference(image, args.push_registry)}",
        f"--digest-file={_DIGEST_FILE}",
        # No layer cache: tenants' builds can write to it.
        *kaniko.COMMON_OPTIONS,
        *(f"--build-arg={name}={value}" for name, value in _build_arguments(args).items() if value),
        *kaniko.insecure_options(insecure_hosts),
    ]
    return {
        "name": kaniko.EXECUTOR,
        "image": args.executor_image,
        "args": [literal(option) for option in options],
        "env": variables({"AWS_REGION": args.region} if args.region else {}),
        "volumeMounts": [
            _WORK,
            *([kaniko.DOCKER_CONFIG] if args.push_secret else []),
            *([kaniko.PACKAGES] if args.packages_secret else []),
        ],
        "resources": compute_resources(args.executor),
        "securityContext": kaniko.EXECUTOR_SECURITY_CONTEXT,
        "terminationMessagePolicy": "FallbackToLogsOnError",
    }


def _build_arguments(args: ServiceImageArgs) -> dict[str, str]:
    index = urlsplit(args.python_index_url)
    credentials = {
        name: f"{kaniko.PACKAGES['mountPath']}/{file}" for name, file in kaniko.PACKAGE_FILES.items()
    }
    return {
        "BASE_IMAGE": args.base_image,
        "PIP_INDEX_URL": args.python_index_url,
        "PIP_TRUSTED_HOST": index.netloc if index.scheme == "http" else "",
        **(credentials if args.packages_secret else {}),
    }
