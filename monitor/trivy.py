"""Reads and summarises Trivy's JSON report.

The report is the output of `trivy image --format json`, with SchemaVersion 2. It has a list of `Results`,
each with a list of `Vulnerabilities`. A vulnerability has `VulnerabilityID`, `PkgName`, `InstalledVersion`,
`Severity` and `FixedVersion`, which is absent or empty if there is no fix. See the Report, Result and
DetectedVulnerability types in github.com/aquasecurity/trivy/pkg/types, and docs/configuration/reporting on
trivy.dev.
"""

import json
from collections import Counter
from collections.abc import Iterator, Mapping
from pathlib import Path
from typing import Any

MAX_REPORT_BYTES = 10 * 1024 * 1024
"""Maximum size of a report in bytes.

Parsing takes several times as much memory, and the monitor has only 128 MiB.
"""
SCHEMA_VERSION = 2
SEVERITIES = ("CRITICAL", "HIGH", "MEDIUM", "LOW", "UNKNOWN")
"""Trivy's severities, highest first."""
MAX_FINDINGS = 20
MAX_CHARACTERS = 128
"""Maximum length of each string in a finding."""

_FINDING = {
    "id": "VulnerabilityID",
    "package": "PkgName",
    "installed": "InstalledVersion",
    "fixed": "FixedVersion",
}


class UnreadableReport(Exception):
    """The report is too large or has an unsupported format."""


def read(path: Path) -> bytes:
    """Return the report in a file. Raises UnreadableReport if it is too big."""
    with path.open("rb") as file:
        report = file.read(MAX_REPORT_BYTES + 1)
    if len(report) > MAX_REPORT_BYTES:
        raise UnreadableReport(
            f"the scanner's report is larger than {MAX_REPORT_BYTES} bytes; use a smaller base image"
        )
    return report


def summary(report: bytes) -> dict[str, Any]:
    """Return the number of findings by severity, the number with a fix, and the most severe findings.

    A vulnerability of a package counts once, even if it is found in several places. Raises UnreadableReport.
    """
    vulnerabilities = {
        _identity(vulnerability): vulnerability for vulnerability in _vulnerabilities(_parse_report(report))
    }.values()
    by_severity = sorted(vulnerabilities, key=_order)
    return {
        "scanner": "trivy",
        "status": "complete",
        "counts": _counts(vulnerabilities),
        "fixable": _counts(
            vulnerability for vulnerability in vulnerabilities if vulnerability.get("FixedVersion")
        ),
        "findings": [_finding(vulnerability) for vulnerability in by_severity[:MAX_FINDINGS]],
    }


def _parse_report(report: bytes) -> Mapping[str, Any]:
    try:
        data = json.loads(report)
    except (ValueError, RecursionError) as error:
        raise UnreadableReport(f"the scanner's report is not JSON: {str(error)[:200]}") from error
    version = data.get("SchemaVersion") if isinstance(data, dict) else None
    if not isinstance(data, dict) or version != SCHEMA_VERSION:
        raise UnreadableReport(
            f"the scanner's report has SchemaVersion {version}; only {SCHEMA_VERSION} is supported"
        )
    return data


def _vulnerabilities(report: Mapping[str, Any]) -> Iterator[Mapping[str, Any]]:
    try:
        for result in report.get("Results") or ():
            yield from result.get("Vulnerabilities") or ()
    except (AttributeError, TypeError) as error:
        raise UnreadableReport(f"the scanner's report does not match its schema: {error}") from error


def _identity(vulnerability: Mapping[str, Any]) -> tuple[Any, ...]:
    if not isinstance(vulnerability, dict):
        raise UnreadableReport("the scanner's report has a vulnerability that is not an object")
    return tuple(str(vulnerability.get(name)) for name in ("VulnerabilityID", "PkgName", "InstalledVersion"))


def _severity(vulnerability: Mapping[str, Any]) -> str:
    severity = str(vulnerability.get("Severity") or "").upper()
    return severity if severity in SEVERITIES else "UNKNOWN"


def _order(vulnerability: Mapping[str, Any]) -> tuple[int, bool, tuple[Any, ...]]:
    """Sort by severity, then findings with a fix first."""
    return (
        SEVERITIES.index(_severity(vulnerability)),
        not vulnerability.get("FixedVersion"),
        _identity(vulnerability),
    )


def _counts(vulnerabilities: Any) -> dict[str, int]:
    counted = Counter(map(_severity, vulnerabilities))
    return {severity: counted[severity] for severity in SEVERITIES}


def _finding(vulnerability: Mapping[str, Any]) -> dict[str, str]:
    fields = {name: _sanitize(vulnerability.get(key)) for name, key in _FINDING.items()}
    required = {name: fields.pop(name) or "unknown" for name in ("id", "package")}
    return {
        **required,
        "severity": _severity(vulnerability),
        **{name: value for name, value in fields.items() if value},
    }


def _sanitize(value: Any) -> str:
    """Sanitize a string from the report, because the image's files can influence it."""
    text = "".join(character if character.isprintable() else "?" for character in str(value or ""))
    return text.encode("utf-8", "replace").decode()[:MAX_CHARACTERS]
