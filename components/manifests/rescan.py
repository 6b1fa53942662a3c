"""The Job that rescans running images with the build scanner, one image at a time.

Its container comes from `manifests.scan`. It needs the same access to the registry and the vulnerability
database as a build, so its pod has a build's labels and service account. For each image, the log has a line
`image {name}`, followed by Trivy's JSON report or a line `error {message}`. Report lines start with a space
or a brace, so image content cannot forge another kind of line.
"""

from dataclasses import dataclass
from typing import Final

from components.manifests import aws_regions, scan
from components.manifests.containers import NO_API_ACCESS, variable, variables
from components.manifests.kaniko import LOGIN, SERVICE_ACCOUNT, registry_login
from components.manifests.metadata import NO_EVICTION, Manifest, manifest_of, platform_labels, platform_meta
from components.manifests.scan import ScanArgs

NAME: Final = "knative-lambda-scan"
"""Name of the Job. Only one runs at a time."""
STACKS: Final = "build.notifi.network/stacks"
"""Annotation of the pod with the stacks of the functions whose images it scans, separated by spaces."""
IMAGE: Final = "image "
ERROR: Final = "error "

_START_SECONDS: Final = 600
"""Time allowed to schedule the pod and pull the scanner image."""

SCRIPT: Final = f"""\
cd "$SCAN_FOLDER"
{scan.SHELL_FUNCTIONS}mkdir -p cache tmp
for image in $IMAGES; do
  echo "{IMAGE}$image"
  if download && scan "$image" --format json --output report.json; then
    cat report.json
    echo
  else
    grep . error | tail -n 1 | sed 's/^/{ERROR}/'
  fi
done
"""
"""Script for `sh -c`. `echo` ends a report's last line, so that the next `image` starts a line."""


@dataclass(frozen=True, kw_only=True)
class RescanArgs:
    """Images, scanner and access to the registry."""

    namespace: str
    stacks: tuple[str, ...]
    """Stacks of the functions that run the images."""
    images: tuple[str, ...]
    """Image references, with the registry host name that pods use."""
    scan: ScanArgs
    severities: tuple[str, ...]
    """Severities of findings to report."""
    ignore_unfixed: bool
    """Whether findings without a fix are left out."""
    region: str
    """AWS region. It is also set for registries outside AWS."""
    push_secret: str = ""
    """Secret with Docker's config.json. Optional."""
    insecure_hosts: tuple[str, ...] = ()
    """Registries that use plain HTTP, including the platform's if it does."""


def job(args: RescanArgs) -> Manifest:
    """Return the Job."""
    spec = {
        "backoffLimit": 0,
        "activeDeadlineSeconds": _START_SECONDS + len(args.images) * args.scan.timeout_seconds,
        "ttlSecondsAfterFinished": 3600,
        "template": {
            "metadata": {
                "labels": platform_labels("build"),
                "annotations": {**NO_EVICTION, STACKS: " ".join(args.stacks)},
            },
            "spec": _pod(args),
        },
    }
    return manifest_of("batch/v1", "Job", platform_meta(NAME, args.namespace, "scan"), spec=spec)


def _pod(args: RescanArgs) -> Manifest:
    return {
        "restartPolicy": "Never",
        "serviceAccountName": SERVICE_ACCOUNT,
        **NO_API_ACCESS,
        "securityContext": {"fsGroup": 1000, "seccompProfile": {"type": "RuntimeDefault"}},
        "containers": [_scanner(args)],
        "volumes": [scan.volume(), *registry_login(args.push_secret)],
    }


def _scanner(args: RescanArgs) -> Manifest:
    ecr = aws_regions.cloud_from_registry_host(args.images[0].partition("/")[0])
    region = [variable("AWS_REGION", ecr.region if ecr else args.region)]
    login = LOGIN if args.push_secret else ""
    container = scan.container(args.scan, insecure_hosts=args.insecure_hosts, login=login, region=region)
    values = {
        "IMAGES": " ".join(args.images),
        "TRIVY_SEVERITY": ",".join(args.severities),
        "TRIVY_IGNORE_UNFIXED": str(args.ignore_unfixed).lower(),
        "TRIVY_LIST_ALL_PKGS": "false",
    }
    return {**container, "command": ["sh", "-c", SCRIPT], "env": [*container["env"], *variables(values)]}
