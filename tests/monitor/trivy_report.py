"""Reports in the format of `trivy image`, and a fake `trivy` program.

Fields: pkg.go.dev, github.com/aquasecurity/trivy/pkg/types (Report, Result, DetectedVulnerability), and
trivy.dev, docs/supply-chain/sbom (CycloneDX).
"""

import json
from pathlib import Path

from tests.support.on_the_path import PYTHON_SHEBANG


def vulnerability(id="CVE-2024-0001", severity="HIGH", fixed="", package="openssl", installed="3.0.1"):
    fix = {"FixedVersion": fixed, "Status": "fixed"} if fixed else {"Status": "affected"}
    found_in = {"PkgName": package, "InstalledVersion": installed}
    return {"VulnerabilityID": id, "Severity": severity, **found_in, **fix}


def report(*vulnerabilities):
    system = {"Target": "app (debian 12.5)", "Class": "os-pkgs", "Vulnerabilities": list(vulnerabilities)}
    without_any = {"Target": "Python", "Class": "lang-pkgs", "Type": "python-pkg"}
    return {"SchemaVersion": 2, "ArtifactType": "container_image", "Results": [system, without_any]}


SBOM = {"bomFormat": "CycloneDX", "components": [{"type": "library", "name": "semver"}]}


_PROGRAM = """\
{shebang}
import sys
arguments = dict(zip(sys.argv, sys.argv[1:]))
open({log!r}, "a").write(" ".join(sys.argv[1:]) + "\\n")
if "--download-db-only" in sys.argv:
    sys.exit()
if {code}:
    print("FATAL unable to find the image", file=sys.stderr)
    sys.exit({code})
open(arguments["--output"], "w").write({reports!r}[arguments["--format"]])
"""


def install_fake_trivy(folder: Path, scan_report: dict, code: int = 0) -> Path:
    """Install a fake `trivy` that writes these reports, and return the path of its call log."""
    reports = {"json": json.dumps(scan_report), "cyclonedx": json.dumps(SBOM)}
    calls, program = folder / "calls", folder / "trivy"
    program.write_text(_PROGRAM.format(shebang=PYTHON_SHEBANG, log=str(calls), reports=reports, code=code))
    program.chmod(0o755)
    return calls
