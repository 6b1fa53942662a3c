"""Images, resources and limits of builds."""

import re
from dataclasses import dataclass
from typing import ClassVar, Final

from components import naming
from components.manifests.build_args import EXECUTOR_COMPUTE as EXECUTOR
from components.manifests.containers import Compute
from components.manifests.control_plane_variables import ControlPlaneVariables
from components.settings import values
from components.settings.fields import Group, setting
from kn_common.variables import to_variables

BY_JOB: Final = "job"
BY_SERVICE: Final = "service"
NEVER: Final = "never"
REUSES: Final = (BY_JOB, BY_SERVICE, NEVER)
"""What derives a new image from the previous one if only the code changed. NEVER: a full build."""

EXECUTOR_IMAGE: Final = (
    "ghcr.io/osscontainertools/kaniko:v1.29.4-debug"
    "@sha256:7530b84d61662a85932d563bfc100cfa81918ec50d3ec6c779b87c30caa660df"
)
"""The maintained fork of Kaniko, since Google archived its own.

The digest is the one that the maintainers pin for all platforms in osscontainertools/kaniko-action. They pin
only the variant `debug`, which is the same executor with BusyBox beside it.
docs/operations/build-security.md shows how to verify its signature.
"""

INDEX_URL: Final = re.compile(r"https?://[A-Za-z0-9][A-Za-z0-9.-]*(?::[0-9]{1,5})?(?:/[A-Za-z0-9._~+-]*)*")
"""URLs of package indexes.

They become part of Dockerfiles and images, so they have neither characters that need quoting nor credentials.
"""
GO_PROXY: Final = re.compile(
    rf"(?:direct|off|{INDEX_URL.pattern})(?:[,|](?:direct|off|{INDEX_URL.pattern}))*"
)
_INDEX_URL_ALLOWED: Final = (
    "an http or https URL of letters, digits and ._~+-/ without credentials, query or spaces"
)

_MIB: Final = 1024 * 1024
_COMPUTE: Final = values.within(1, 1_000_000)


_index_url: Final = values.accepted(INDEX_URL.fullmatch, f"{_INDEX_URL_ALLOWED}")


_go_proxy: Final = values.accepted(
    GO_PROXY.fullmatch,
    f"{_INDEX_URL_ALLOWED}, `direct` or `off`, or a list of these separated by ',' or '|'",
)


@dataclass(frozen=True, kw_only=True)
class BuildSettings(Group):
    """Build images, package indexes, resources and limits.

    An empty value selects the control plane's default.
    """

    PREFIX: ClassVar[str] = "build"

    executor_image: str = setting(values.image, EXECUTOR_IMAGE, variable="KANIKO_IMAGE")
    """Image of the Kaniko executor, or a compatible replacement."""
    python_image: str = setting(values.image, "", variable="PYTHON_BASE_IMAGE")
    """Base image of Python functions that do not specify a version.

    Default: `public.ecr.aws/docker/library/python:3.14-slim`.
    """
    nodejs_image: str = setting(values.image, "", variable="NODE_BASE_IMAGE")
    """Base image of Node.js functions that do not specify a version.

    Default: `public.ecr.aws/docker/library/node:24-slim`.
    """
    go_image: str = setting(values.image, "", variable="GO_BASE_IMAGE")
    """Image that compiles Go functions.

    A function's go.mod selects the Go version.

    Default: `public.ecr.aws/docker/library/golang:1.27-alpine`.
    """
    go_run_image: str = setting(values.image, "", variable="GO_RUN_IMAGE")
    """Base image of compiled Go functions.

    It provides their CA certificates.

    Default: `public.ecr.aws/docker/library/alpine:3.23`.
    """
    image_mirror: str = setting(values.registry_prefix, "", variable="BASE_IMAGE_MIRROR")
    """Mirror of the default base images, which has each as `{buildImageMirror}/{original reference}`.

    Default: the value of `imageMirror`.
    """
    python_index_url: str = setting(_index_url, "", variable="PYTHON_INDEX_URL")
    """Package index for pip.

    The URL must not contain credentials, because images would retain them.

    Type: HTTP(S) URL.
    Default: the base image's setting.
    """
    npm_registry_url: str = setting(_index_url, "", variable="NPM_REGISTRY_URL")
    """Package registry for npm.

    The URL must not contain credentials, because images would retain them.

    Type: HTTP(S) URL.
    Default: the base image's setting.
    """
    go_proxy: str = setting(_go_proxy, "", variable="GO_PROXY")
    """Value of `GOPROXY`.

    Separate several entries with commas or vertical bars. URLs must not contain credentials, because images
    would retain them.

    Type: HTTP(S) URLs, `direct` or `off`.
    Default: the base image's setting.
    """
    packages_secret: str = setting(values.label, "", variable="BUILD_PACKAGES_SECRET")
    """Name of a Secret with the credentials for private packages."""
    reuse: str = setting(values.choice(*REUSES), BY_JOB, variable="BUILD_REUSE")
    """How the image is produced when only the code has changed.

    `job` uses a small Job. `service` uses the control plane, which is faster but gives it permission to push
    images. `never` always runs a full build.
    """
    deadline_seconds: int = setting(values.within(1, 86_400), 1800, variable="BUILD_DEADLINE_SECONDS")
    """Maximum duration of a build in seconds."""
    start_grace_seconds: int = setting(values.within(1, 86_400), 300, variable="BUILD_START_GRACE_SECONDS")
    """Maximum time in seconds that a build pod may wait for a node and its images before the build fails.

    The wait for images is limited to 120 seconds.
    """
    requests_millicores: int = setting(
        _COMPUTE,
        EXECUTOR.cpu_requests,
        # With this, `dev` fits two nodes with two CPUs each, together with one build.
        derived=lambda environment, _: 100 if environment == "dev" else EXECUTOR.cpu_requests,
        variable="BUILD_REQUESTS_MILLICORES",
    )
    """CPU request of a build's executor in millicores. The namespace quota is adjusted to match."""
    requests_mib: int = setting(_COMPUTE, EXECUTOR.memory_requests, variable="BUILD_REQUESTS_MIB")
    """Memory request of a build's executor in MiB. The namespace quota is adjusted to match."""
    limits_millicores: int = setting(_COMPUTE, EXECUTOR.cpu_limits, variable="BUILD_LIMITS_MILLICORES")
    """CPU limit of a build's executor in millicores.

    The namespace quota and the maximum container size are adjusted to match.
    """
    limits_mib: int = setting(_COMPUTE, EXECUTOR.memory_limits, variable="BUILD_LIMITS_MIB")
    """Memory limit of a build's executor in MiB.

    The namespace quota and the maximum container size are adjusted to match.
    """
    third_party_limit: int | None = setting(
        values.within(0, 10_000), None, variable="THIRD_PARTY_MAX_CONCURRENT_JOBS"
    )
    """Maximum number of concurrent builds per tenant, unless `tenantQuotas` sets `builds`.

    Default: half of `quotaBuilds`.
    """
    waiting_limit: int | None = setting(values.within(0, 10_000), None, variable="MAX_WAITING_JOBS")
    """Maximum number of queued builds.

    One tenant can queue half as many. Beyond the limit, `build.start` is rejected with status 429.

    Default: `100`.
    """

    max_files: int | None = setting(values.count, None, variable="SOURCE_MAX_FILES")
    """Maximum number of source files of a function.

    Default: `10000`.
    """
    source_place: str = setting(
        values.choice(*naming.SOURCE_PLACES), naming.OWN_FIRST, variable="SOURCE_PLACE"
    )
    """Location of function code in the source bucket.

    `own` uses only `third-party/{tenant}/parser/{parser}/`. `own-first` falls back to
    `global/parser/{parser}/`, which all tenants share. With `tenantIsolation`, only an operator's
    `build.start` reads that location.
    """
    max_file_mib: int = setting(values.count, 0)
    """Maximum size of one source file in MiB.

    Type: integer, 1 to 1024.
    Default: `100`.
    """
    max_total_mib: int = setting(values.count, 0)
    """Maximum total size of a function's source files in MiB.

    Type: integer, 1 to 1024.
    Default: `256`.
    """

    @property
    def package_indexes(self) -> tuple[str, ...]:
        """The URLs from which builds download packages. GOPROXY is a list that may contain keywords."""
        urls = [self.python_index_url, self.npm_registry_url, *re.split("[,|]", self.go_proxy)]
        return tuple(url for url in urls if "://" in url)

    @property
    def by_service(self) -> bool:
        """Whether the control plane pushes images, and therefore needs push permission."""
        return self.reuse == BY_SERVICE

    @property
    def executor(self) -> Compute:
        """The executor's requests and limits."""
        return Compute(
            cpu_requests=self.requests_millicores,
            memory_requests=self.requests_mib,
            cpu_limits=self.limits_millicores,
            memory_limits=self.limits_mib,
        )

    def problems(self, environment: str) -> list[str]:
        """Reject requests above the limits, and a Secret that functions may read."""
        errors = []
        if self.packages_secret.startswith("function-"):
            errors.append(
                f"buildPackagesSecret is {self.packages_secret!r}, but functions can read Secrets whose "
                "names start with function-; use another name"
            )
        return errors + [
            f"buildRequests{unit} is {request} and buildLimits{unit} is {limit}:"
            " requests cannot exceed limits; raise the limits or lower the requests"
            for unit, request, limit in (
                ("Millicores", self.requests_millicores, self.limits_millicores),
                ("Mib", self.requests_mib, self.limits_mib),
            )
            if request > limit
        ]

    def variables(self) -> dict[str, str]:
        """Return the control plane's environment variables, with sizes in bytes."""
        return super().variables() | to_variables(
            ControlPlaneVariables,
            source_max_file_bytes=self.max_file_mib * _MIB or "",
            source_max_total_bytes=self.max_total_mib * _MIB or "",
        )
