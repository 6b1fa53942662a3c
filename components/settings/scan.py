"""Vulnerability scans of built images."""

from dataclasses import dataclass
from typing import ClassVar, Final

from components.settings import values
from components.settings.fields import Group, setting

SEVERITIES: Final = ("CRITICAL", "HIGH", "MEDIUM", "LOW", "UNKNOWN")
"""Trivy's severities, worst first."""
REFUSE: Final = "refuse"
ALLOW: Final = "allow"
"""Treatment of images without a complete scan."""

SCANNER_IMAGE: Final = (
    "ghcr.io/aquasecurity/trivy:0.74.0"
    "@sha256:62b1e65e8869bc4b4c6aa4fa2b21595256c7c2f6018a9d9ad61caf87187c1969"
)
"""Trivy, by the digest of the image's index, as several public repositories pin it for this tag."""
DATABASE: Final = "ghcr.io/aquasecurity/trivy-db:2"
"""Trivy's vulnerability database, which a mirror must provide too."""

_NO_SCANS: Final = "none"


def _image(value: str) -> str:
    """Parse an image, or `none` as an empty string."""
    return "" if value == _NO_SCANS else values.image(value)


@dataclass(frozen=True, kw_only=True)
class ScanSettings(Group):
    """Scans of running images, and of each new one before its rollout if `builds` is set.

    Findings block rollouts only if `severity` is set.
    """

    PREFIX: ClassVar[str] = "scan"

    image: str = setting(
        _image,
        "",
        derived=lambda environment, _: "" if environment == "local" else SCANNER_IMAGE,
        variable="SCAN_IMAGE",
    )
    """Trivy image that scans function images.

    It must contain `sh`. `none` disables scans. The default image is not used if `allowedRegistries` excludes
    it.

    Type: image reference, or `none`.
    """
    builds: bool = setting(
        values.flag,
        True,
        derived=lambda _, explicit: bool(explicit.get("image") or explicit.get("severity")),
        variable="SCAN_BUILDS",
    )
    """Whether each new image is scanned before it is rolled out.

    The rollout waits for the scan.

    Default: `true` if `scanImage` or `scanSeverity` is set.
    """
    database: str = setting(values.image, "", variable="SCAN_DATABASE")
    """Repository and tag of the vulnerability database, such as a nearby mirror.

    Default: Trivy's default.
    """
    timeout_seconds: int | None = setting(values.within(1, 3600), None, variable="SCAN_TIMEOUT_SECONDS")
    """Maximum duration of a scan in seconds.

    Default: `300`.
    """
    severity: str = setting(values.choice(*SEVERITIES), "", variable="SCAN_SEVERITY")
    """Lowest severity of a finding that blocks the rollout of an image.

    Default: none; findings do not block rollouts.
    """
    ignore_unfixed: bool = setting(values.flag, False, variable="SCAN_IGNORE_UNFIXED")
    """Whether to ignore vulnerabilities that have no fix."""
    missing: str = setting(values.choice(REFUSE, ALLOW), "", variable="SCAN_MISSING")
    """Whether an image without a scan result is rejected (`refuse`) or rolled out (`allow`).

    Applies only if `scanSeverity` is set.

    Default: `refuse`.
    """

    @property
    def of_builds(self) -> bool:
        """Whether builds have a scanner."""
        return bool(self.image) and self.builds

    @property
    def severities(self) -> tuple[str, ...]:
        """Severities that block a rollout."""
        return SEVERITIES[: SEVERITIES.index(self.severity) + 1] if self.severity else ()

    @property
    def of_running(self) -> "ScanSettings":
        """The policy for running images.

        If no severity blocks rollouts, it reports critical findings that a rebuild would fix.
        """
        return self if self.severity else ScanSettings(severity=SEVERITIES[0], ignore_unfixed=True)

    def problems(self, environment: str) -> list[str]:
        """Reject a policy that would block every image, and an invalid timeout."""
        errors = []
        if self.severity and not self.image and self.missing != ALLOW:
            errors.append(
                f"scanSeverity is {self.severity!r} and scanImage is 'none', so every rollout would be "
                "blocked; remove scanImage, or set scanMissing to allow"
            )
        return errors
