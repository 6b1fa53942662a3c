"""The scanner in a build pod: Trivy in its own container, started and stopped by the monitor.

The monitor and the scanner share a folder. The executor runs tenant code and cannot access that folder. The
monitor writes `image` after the executor has pushed, or `end` if there is nothing to scan. The scanner writes
its report, and then `status` with Trivy's exit code. It always exits with 0, so that only the build
determines the Job's result. Its log contains the SBOM or Trivy's error.

Each Trivy flag can be set by a variable named `TRIVY_` plus the flag's name (trivy.dev, docs/configuration).
Versions that lack a flag ignore its variable.
"""

from collections.abc import Sequence
from dataclasses import dataclass
from typing import Final

from components.manifests.containers import Compute, compute_resources, read_only, restricted, variable
from components.manifests.metadata import Manifest
from kn_common.monitor_variables import ScanSettings
from kn_common.variables import to_variables

SCANNER: Final = "scanner"
FOLDER: Final = "/scan"

_VOLUME: Final = "scan"
_VOLUME_SIZE: Final = "6Gi"
"""Disk space for the vulnerability database, the image's layers and unpacked files."""
_LOGIN: Final = f"{FOLDER}-login"
COMPUTE: Final = Compute(cpu_requests=250, memory_requests=512, cpu_limits=1000, memory_limits=2048)
"""Resources of the scanner."""

SHELL_FUNCTIONS: Final = """\
trivy_from() {
  case " $INSECURE_HOSTS " in *" ${1%%/*} "*) insecure=true ;; *) insecure=false ;; esac
  shift
  TRIVY_INSECURE=$insecure TRIVY_NON_SSL=$insecure trivy image "$@" 2>error
}
download() { trivy_from "${TRIVY_DB_REPOSITORY:-default}" --download-db-only; }
scan() { trivy_from "$1" --skip-db-update "$@"; }
"""
"""`download` fetches the database unless it is current, and `scan IMAGE FLAGS` scans an image.

`TRIVY_INSECURE` switches off TLS verification for all hosts. The database and the image therefore get
separate runs, and each has that variable only if its own registry uses plain HTTP.
"""

SCRIPT: Final = f"""\
trap 'exit 0' TERM
cd "$SCAN_FOLDER"
{SHELL_FUNCTIONS}until [ -e image ]; do
  if [ -e end ]; then exit 0; fi
  sleep 1
done
mkdir -p cache tmp
image=$(cat image)
if download && scan "$image" --format json --output report.json &&
  scan "$image" --format cyclonedx --output sbom.json; then
  code=0
  cat sbom.json
else
  code=$?
  cat error
fi
echo "$code" >status.part
mv status.part status
"""
"""Script for `sh -c`. The second scan reuses the layers that the first one cached."""


@dataclass(frozen=True, kw_only=True)
class ScanArgs:
    """Trivy's image, database and timeout."""

    image: str
    """Trivy's image. It must contain `sh`, as the official one does."""
    database: str = ""
    """Repository of the vulnerability database. If empty, Trivy's default is used."""
    timeout_seconds: int = 300
    """Maximum duration of a scan, in seconds."""


def container(
    args: ScanArgs, *, insecure_hosts: Sequence[str], login: str, region: list[Manifest]
) -> Manifest:
    """Return the scanner container.

    `login` is the volume with the registry credentials. `region` contains the AWS region variable.
    """
    values = {
        **to_variables(ScanSettings, folder=FOLDER),
        "TMPDIR": f"{FOLDER}/tmp",  # noqa: S108 - inside the container
        "HOME": FOLDER,
        "DOCKER_CONFIG": _LOGIN if login else "",
        "TRIVY_CACHE_DIR": f"{FOLDER}/cache",
        "TRIVY_SCANNERS": "vuln",
        "TRIVY_NO_PROGRESS": "true",
        "TRIVY_DISABLE_TELEMETRY": "true",
        "TRIVY_SKIP_VERSION_CHECK": "true",
        "TRIVY_TIMEOUT": f"{args.timeout_seconds}s",
        "TRIVY_DB_REPOSITORY": args.database,
        "INSECURE_HOSTS": " ".join(insecure_hosts),
    }
    return {
        "name": SCANNER,
        "image": args.image,
        "command": ["sh", "-c", SCRIPT],
        "env": [*region, *(variable(name, value) for name, value in values.items() if value)],
        "resources": compute_resources(COMPUTE),
        "securityContext": restricted(),
        "volumeMounts": [mount(), *([read_only(login, _LOGIN)] if login else [])],
    }


def mount() -> Manifest:
    """Return the volume mount of the shared folder."""
    return {"name": _VOLUME, "mountPath": FOLDER}


def volume() -> Manifest:
    """Return the volume of the shared folder."""
    return {"name": _VOLUME, "emptyDir": {"sizeLimit": _VOLUME_SIZE}}


def monitor_variables(args: ScanArgs) -> dict[str, str]:
    """Return the monitor's environment variables."""
    return to_variables(ScanSettings, folder=FOLDER, container=SCANNER, timeout=args.timeout_seconds)
