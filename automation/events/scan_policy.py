"""Image scans, and the policy that blocks images with vulnerabilities."""

import datetime
from collections.abc import Iterable, Mapping
from dataclasses import dataclass, field
from typing import Final

from automation.api_types.builds import FindingJson, ScanJson
from components.settings.scan import ALLOW, ScanSettings

COMPLETE: Final = "complete"
FAILED: Final = "failed"
STATUSES: Final = (COMPLETE, FAILED)

MAX_FINDINGS: Final = 20
"""Maximum number of findings in an event."""
MAX_STORED_FINDINGS: Final = 10
"""Maximum number of findings in a function's record. The most severe are retained."""

VULNERABILITIES: Final = "vulnerabilities"
NOT_SCANNED: Final = "not_scanned"
"""Reasons for a rejection, which are also used as build failure categories."""


@dataclass(frozen=True, kw_only=True)
class Finding:
    """One vulnerability of one package."""

    id: str
    package: str
    severity: str
    """One of SEVERITIES."""
    installed: str = ""
    fixed: str = ""
    """First version with a fix. Empty if there is no fix."""

    def __str__(self) -> str:
        remedy = f"fixed in {self.fixed}" if self.fixed else "no fix available"
        return f"{self.id} in {' '.join(filter(None, (self.package, self.installed)))} ({remedy})"

    def as_json(self) -> FindingJson:
        """Return the finding as JSON for the REST API."""
        return {
            "id": self.id,
            "package": self.package,
            "severity": self.severity,
            "installed": self.installed,
            "fixed": self.fixed,
        }


@dataclass(frozen=True, kw_only=True)
class Scan:
    """A scan of one image."""

    status: str
    """One of STATUSES."""
    scanner: str = ""
    message: str = ""
    """Message of a failed scan."""
    counts: Mapping[str, int] = field(default_factory=dict)
    """Number of findings by severity. A missing severity means zero. Empty if not reported."""
    fixable: Mapping[str, int] = field(default_factory=dict)
    """Number of findings with a fix, by severity."""
    findings: tuple[Finding, ...] = ()
    """The most severe findings, in descending order of severity."""

    def as_json(self) -> ScanJson:
        """Return the scan as JSON for the builds API."""
        return {
            "status": self.status,
            "scanner": self.scanner,
            "message": self.message,
            "counts": dict(self.counts),
            "fixable": dict(self.fixable),
            "findings": [finding.as_json() for finding in self.findings],
        }


@dataclass(frozen=True, kw_only=True)
class Exposure:
    """Findings in a running image that would block its rollout today."""

    image: str
    found_at: datetime.datetime
    """Time when the first of them was found."""
    findings: tuple[Finding, ...]
    """The most severe findings, in descending order of severity."""


ALLOW_ALL: Final = ScanSettings()
"""The policy that blocks no image."""


@dataclass(frozen=True)
class ScanRejection:
    """Reason why an image is not rolled out."""

    reason: str
    """VULNERABILITIES or NOT_SCANNED."""
    message: str


def blocking_findings(policy: ScanSettings, findings: Iterable[Finding]) -> tuple[Finding, ...]:
    """Return the findings that prevent a rollout."""
    severe = (finding for finding in findings if finding.severity in policy.severities)
    return tuple(finding for finding in severe if finding.fixed or not policy.ignore_unfixed)


def check_scan(policy: ScanSettings, scan: Scan | None) -> ScanRejection | None:
    """Return why the policy blocks an image with this scan, or None if it allows the image."""
    if not policy.severity:
        return None
    if scan is None or scan.status != COMPLETE:
        return _unscanned_rejection(scan) if policy.missing != ALLOW else None
    counts = scan.fixable if policy.ignore_unfixed else scan.counts
    blocking = {severity: counts[severity] for severity in policy.severities if counts.get(severity)}
    if not blocking:
        return None
    summary = ", ".join(f"{count} {severity}" for severity, count in blocking.items())
    kind = "findings that have a fix" if policy.ignore_unfixed else "findings"
    worst = next(iter(blocking_findings(policy, scan.findings)), None)
    example = f", such as {worst}" if worst else ""
    return ScanRejection(
        VULNERABILITIES, f"{summary}: the scan policy blocks images with {policy.severity} {kind}{example}"
    )


def _unscanned_rejection(scan: Scan | None) -> ScanRejection:
    reason = (scan.message or "the scan failed") if scan else "no scan result was received"
    return ScanRejection(NOT_SCANNED, f"the scan policy blocks unscanned images: {reason}")
