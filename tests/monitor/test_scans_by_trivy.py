"""Tests the scanner scripts with real Trivy, test images and a two-entry database."""

import gzip
import json
import os
import subprocess

import pytest

from automation.provenance.image_scanner import parse_reports
from components.manifests import rescan, scan
from components.manifests.containers import plain_values
from components.settings.scan import ScanSettings
from monitor import trivy
from tests.monitor.trivy_database import MEDIA_TYPE, archive, tar_archive
from tests.support.image_registry import digest_of, serving
from tests.support.on_the_path import needs

pytestmark = needs("trivy")  # 0.70 or newer

KNOWN = (("CVE-2026-0001", "greeting", "1.2.0", "CRITICAL"), ("CVE-2026-0002", "parting", "", "HIGH"))
WORST = {"id": "CVE-2026-0001", "package": "greeting", "severity": "CRITICAL"}
WORST |= {"installed": "1.0.0", "fixed": "1.2.0"}


@pytest.fixture(scope="module")
def registry():
    with serving() as registry:
        manifest = json.loads(registry.manifests[registry.add([archive(*KNOWN)], {}, "database")])
        file = {"org.opencontainers.image.title": "db.tar.gz"}
        manifest["layers"][0] |= {"mediaType": MEDIA_TYPE, "annotations": file}
        registry.store_manifest("database", json.dumps(manifest).encode())
        yield registry


def image(registry, **packages):
    """Serve an image with packages of PyPI; return its name."""
    file, about = "usr/lib/python3/site-packages/{}-{}.dist-info/METADATA", "Name: {}\nVersion: {}\n"
    layer = tar_archive(
        {file.format(*package): about.format(*package).encode() for package in packages.items()}
    )
    config = {"os": "linux", "rootfs": {"type": "layers", "diff_ids": [digest_of(layer)]}}
    return f"{registry.address}/functions@{registry.add([gzip.compress(layer)], config, 'latest')}"


def run(container, folder, **variables):
    """Run a container's command with its scan folder mapped to `folder`."""
    declared = {
        name: value.replace(scan.FOLDER, str(folder)) for name, value in plain_values(container).items()
    }
    env = {"PATH": os.environ["PATH"], **declared, **variables}
    return subprocess.run(container["command"], env=env, capture_output=True, text=True, timeout=300)


def scanner(registry):
    return scan.ScanArgs(image="trivy", database=f"{registry.address}/functions:database")


def test_reads_report_and_logs_sbom(registry, tmp_path):
    container = scan.container(scanner(registry), insecure_hosts=[registry.address], login="", region=[])
    (tmp_path / "image").write_text(image(registry, greeting="1.0.0", parting="3.1", other="1"))

    process = run(container, tmp_path)

    assert (tmp_path / "status").read_text() == "0\n", process.stdout + process.stderr
    summary = trivy.summary((tmp_path / "report.json").read_bytes())
    assert summary["counts"] == {"CRITICAL": 1, "HIGH": 1, "MEDIUM": 0, "LOW": 0, "UNKNOWN": 0}
    assert summary["fixable"] == {"CRITICAL": 1, "HIGH": 0, "MEDIUM": 0, "LOW": 0, "UNKNOWN": 0}
    assert summary["findings"][0] == WORST
    sbom = json.loads(process.stdout)
    assert sbom["bomFormat"] == "CycloneDX"
    assert {"greeting", "parting", "other"} <= {component["name"] for component in sbom["components"]}


def test_rescan_reports_per_image_by_policy(registry, tmp_path):
    policy = ScanSettings().of_running
    old, new = image(registry, greeting="1.0.0", parting="3.1"), image(registry, greeting="1.2.0")
    lost = f"{registry.address}/functions@sha256:{'0' * 64}"
    args = rescan.RescanArgs(
        namespace="n",
        stacks=("one",),
        images=(old, lost, new),
        scan=scanner(registry),
        severities=policy.severities,
        ignore_unfixed=policy.ignore_unfixed,
        region="us-west-2",
        insecure_hosts=(registry.address,),
    )
    (container,) = rescan.job(args)["spec"]["template"]["spec"]["containers"]

    by_image = parse_reports(run(container, tmp_path).stdout)

    assert [finding.id for finding in by_image[old].findings] == ["CVE-2026-0001"]
    assert (by_image[new].status, by_image[new].findings) == ("complete", ())
    assert by_image[lost].status == "failed"
    assert "404" in by_image[lost].message, by_image[lost].message
