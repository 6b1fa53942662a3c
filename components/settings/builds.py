"""Images, resources and limits of builds."""

import re
from dataclasses import dataclass
from typing import ClassVar, Final

from components import naming
from components.manifests.containers import Compute
from components.manifests.kaniko import EXECUTOR_COMPUTE as EXECUTOR
from components.settings import values
from components.settings.fields import Group, setting

BY_JOB: Final = "job"
BY_SERVICE: Final = "service"
NEVER: Final = "never"
REUSES: Final = (BY_JOB, BY_SERVICE, NEVER)
"""Who makes the image of a function whose code alone has changed, of the one before; NEVER: it is built."""

EXECUTOR_IMAGE: Final = (
    "ghcr.io/osscontainertools/kaniko:v1.29.1"
    "@sha256:e7cba1f7e70c01c8ee1cbe622d07990c04dea550430c4c81319d26679226cd37"
)
"""The maintained fork of Kaniko, since Google archived its own.

The digest is that of the image's index. Three public repositories that are independent of each other pin it
for this tag: kubevela/kubevela.github.io, ai-lab-tech/triton-control and hitmakers-games/aof-agent.
docs/builds.md shows how to verify its signature.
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


_index_url: Final = values.accepted(INDEX_URL.fullmatch, f"{_INDEX_URL_ALLOWED}, or leave it out")


_go_proxy: Final = values.accepted(
    GO_PROXY.fullmatch,
    f"{_INDEX_URL_ALLOWED}, `direct` or `off`, or several of them separated by ',' or '|', or leave it out",
)


@dataclass(frozen=True, kw_only=True)
class BuildSettings(Group):
    """Build images, package indexes, resources and limits. Empty: the service's default."""

    PREFIX: ClassVar[str] = "build"

    executor_image: str = setting(values.image, EXECUTOR_IMAGE, variable="KANIKO_IMAGE")
    """Kaniko's executor, or a compatible image."""
    python_image: str = setting(values.image, "", variable="PYTHON_BASE_IMAGE")
    """Base image of Python functions."""
    nodejs_image: str = setting(values.image, "", variable="NODE_BASE_IMAGE")
    """Base image of Node.js functions."""
    go_image: str = setting(values.image, "", variable="GO_BASE_IMAGE")
    """Image that compiles Go functions."""
    go_run_image: str = setting(values.image, "", variable="GO_RUN_IMAGE")
    """Base image of compiled Go functions."""
    python_index_url: str = setting(_index_url, "", variable="PYTHON_INDEX_URL")
    """Index URL for pip in builds."""
    npm_registry_url: str = setting(_index_url, "", variable="NPM_REGISTRY_URL")
    go_proxy: str = setting(_go_proxy, "", variable="GO_PROXY")
    """GOPROXY in builds."""
    packages_secret: str = setting(values.label, "", variable="BUILD_PACKAGES_SECRET")
    """Secret with the credentials of package managers. Empty: none."""
    reuse: str = setting(values.choice(*REUSES), BY_JOB, variable="BUILD_REUSE")
    """Who makes an image that differs from an earlier one in its code alone, one of REUSES."""
    deadline_seconds: int = setting(values.within(1, 86_400), 1800, variable="BUILD_DEADLINE_SECONDS")
    """Maximum duration of a build, in seconds."""
    start_grace_seconds: int = setting(values.within(1, 86_400), 300, variable="BUILD_START_GRACE_SECONDS")
    """Maximum time for a build pod to be scheduled and pull its images, in seconds; then the build fails."""
    requests_millicores: int = setting(_COMPUTE, EXECUTOR.cpu_requests, variable="BUILD_REQUESTS_MILLICORES")
    """The executor's CPU request, in millicores."""
    requests_mib: int = setting(_COMPUTE, EXECUTOR.memory_requests, variable="BUILD_REQUESTS_MIB")
    """The executor's memory request, in MiB."""
    limits_millicores: int = setting(_COMPUTE, EXECUTOR.cpu_limits, variable="BUILD_LIMITS_MILLICORES")
    """The executor's CPU limit, in millicores."""
    limits_mib: int = setting(_COMPUTE, EXECUTOR.memory_limits, variable="BUILD_LIMITS_MIB")
    """The executor's memory limit, in MiB."""
    third_party_limit: int | None = setting(
        values.within(0, 10_000), None, variable="THIRD_PARTY_MAX_CONCURRENT_JOBS"
    )
    """Concurrent builds of one third party, out of `quotaBuilds`. None: the service's default."""
    waiting_limit: int | None = setting(values.within(0, 10_000), None, variable="MAX_WAITING_JOBS")
    """Maximum number of queued builds. None: the service's default."""

    max_files: int | None = setting(values.count, None, variable="SOURCE_MAX_FILES")
    """Maximum number of files of a parser. None: the service's default."""
    source_place: str = setting(values.choice(*naming.SOURCE_PLACES), "", variable="SOURCE_PLACE")
    """Places of parsers' code in the source bucket, one of SOURCE_PLACES. Empty: `shared`."""
    max_file_mib: int = setting(values.count, 0)
    """Maximum size of a parser's file, in MiB. 0: the service's default."""
    max_total_mib: int = setting(values.count, 0)
    """Maximum total size of a parser's files, in MiB. 0: the service's default."""

    @property
    def package_indexes(self) -> tuple[str, ...]:
        """URLs where builds get packages. Go takes a list, in which some words are no URL."""
        named = [self.python_index_url, self.npm_registry_url, *re.split("[,|]", self.go_proxy)]
        return tuple(url for url in named if "://" in url)

    @property
    def by_service(self) -> bool:
        """Whether the service pushes images, and so needs the right to."""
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
        found = []
        if self.packages_secret.startswith("function-"):
            found.append(
                f"buildPackagesSecret is {self.packages_secret!r}, and functions may read Secrets whose names"
                " begin with function-: give it another name"
            )
        return found + [
            f"buildRequests{unit} is {least} and buildLimits{unit} is {most}:"
            " requests cannot exceed limits; raise the limits or lower the requests"
            for unit, least, most in (
                ("Millicores", self.requests_millicores, self.limits_millicores),
                ("Mib", self.requests_mib, self.limits_mib),
            )
            if least > most
        ]

    def variables(self) -> dict[str, str]:
        """Return the service's environment variables; it counts files in bytes."""
        return {
            **super().variables(),
            "SOURCE_MAX_FILE_BYTES": str(self.max_file_mib * _MIB or ""),
            "SOURCE_MAX_TOTAL_BYTES": str(self.max_total_mib * _MIB or ""),
        }
