"""The scanner's scripts with Trivy itself, images of the tests' own and a database of two vulnerabilities."""

import gzip
import json
import os
import subprocess

import pytest

from automation.background.image_scanner import parse_reports
from components.manifests import rescan, scan
from components.manifests.containers import plain_values
from components.settings.scan import ScanSettings
from monitor import trivy
from tests.image_registry import digest_of, serving
from tests.monitor.trivy_database import MEDIA_TYPE, archive, packed
from tests.on_the_path import needs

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
        registry.keep("database", json.dumps(manifest).encode())
        yield registry


def image(registry, **packages):
    """Serve an image with packages of PyPI; return its name."""
    file, about = "usr/lib/python3/site-packages/{}-{}.dist-info/METADATA", "Name: {}\nVersion: {}\n"
    layer = packed({file.format(*one): about.format(*one).encode() for one in packages.items()})
    config = {"os": "linux", "rootfs": {"type": "layers", "diff_ids": [digest_of(layer)]}}
    return f"{registry.address}/functions@{registry.add([gzip.compress(layer)], config, 'latest')}"


def run(container, folder, **variables):
    """Run a container's command as in its pod, where the folder is mounted at another place."""
    given = {name: value.replace(scan.FOLDER, str(folder)) for name, value in plain_values(container).items()}
    env = {"PATH": os.environ["PATH"], **given, **variables}
    return subprocess.run(container["command"], env=env, capture_output=True, text=True, timeout=300)


def scanner(registry):
    return scan.ScanArgs(image="trivy", database=f"{registry.address}/functions:database")


def test_trivys_report_of_a_built_image_is_read_and_its_sbom_is_the_log(registry, tmp_path):
    container = scan.container(scanner(registry), insecure=True, login="", region=[])
    (tmp_path / "image").write_text(image(registry, greeting="1.0.0", parting="3.1", other="1"))

    ended = run(container, tmp_path)

    assert (tmp_path / "status").read_text() == "0\n", ended.stdout + ended.stderr
    found = trivy.summary((tmp_path / "report.json").read_bytes())
    assert found["counts"] == {"CRITICAL": 1, "HIGH": 1, "MEDIUM": 0, "LOW": 0, "UNKNOWN": 0}
    assert found["fixable"] == {"CRITICAL": 1, "HIGH": 0, "MEDIUM": 0, "LOW": 0, "UNKNOWN": 0}
    assert found["findings"][0] == WORST
    sbom = json.loads(ended.stdout)
    assert sbom["bomFormat"] == "CycloneDX"
    assert {"greeting", "parting", "other"} <= {one["name"] for one in sbom["components"]}


def test_trivys_reports_of_images_that_run_are_told_apart_and_hold_what_the_policy_counts(registry, tmp_path):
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
        insecure_registry=True,
    )
    (container,) = rescan.job(args)["spec"]["template"]["spec"]["containers"]

    found = parse_reports(run(container, tmp_path).stdout)

    assert [one.id for one in found[old].findings] == ["CVE-2026-0001"]
    assert (found[new].status, found[new].findings) == ("complete", ())
    assert found[lost].status == "failed"
    assert "404" in found[lost].message, found[lost].message
