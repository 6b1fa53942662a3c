"""Tests vulnerability scans with real pods: reports, SBOMs and blocked rollouts."""

import urllib.request
from collections.abc import Iterator

import pytest

from tests.node.conftest import FUNCTIONS, REGISTRY, Make
from tests.node.environment import TOKEN, Environment
from tests.node.fake_serving import serving
from tests.node.images import Images
from tests.support.waiting import eventually

CODE = "def handler(event):\n    return 1\n"
VULNERABLE = f"{CODE}# vulnerable\n"
SERVING = "/apis/serving.knative.dev/v1/namespaces/{}/services"


@pytest.fixture(scope="module")
def scanning(make: Make, images: Images) -> Iterator[Environment]:
    """An environment that scans its builds and blocks critical findings."""
    with make(scanImage=images.scanner, scanSeverity="CRITICAL", scanTimeoutSeconds="120") as environment:
        yield environment


def body(environment: Environment, path: str) -> str:
    request = urllib.request.Request(
        environment.relay.target + path, headers={"Authorization": f"Bearer {TOKEN}"}
    )
    with urllib.request.urlopen(request, timeout=10) as response:
        return response.read().decode()


def test_pushed_images_are_scanned_rolled_out_and_attested(
    scanning: Environment,
) -> None:
    scanning.put_code("clean", parser_py=CODE)
    started = scanning.send("build.start", "clean")
    reported = eventually(lambda: scanning.reported("build.complete", "clean"), seconds=180)

    assert reported.status == 200
    assert reported.data["scan"]["status"] == "complete"
    assert scanning.exists(f"{SERVING}/{started['service_name']}")
    build = f"/builds/{started['build_id']}"
    assert scanning.read(build)["scan"]["counts"]["CRITICAL"] == 0
    assert '"bomFormat": "CycloneDX"' in body(scanning, f"{build}/sbom")
    digest = reported.data["image_digest"]
    attested = scanning.read(f"{build}/attestation")
    assert attested["subject"] == [
        {"name": started["image_uri"], "digest": {"sha256": digest.removeprefix("sha256:")}}
    ]
    (chain,) = scanning.read(f"/provenance?digest={digest}")["revisions"]
    assert chain == scanning.read("/functions/tp/clean/revisions/1/provenance")
    assert chain["job"]["name"] == started["job_name"]
    assert chain["image"]["uri"] == f"{REGISTRY}/{FUNCTIONS}@{digest}"


def test_critical_finding_blocks_rollout(scanning: Environment) -> None:
    scanning.put_code("vulnerable", parser_py=VULNERABLE)
    started = scanning.send("build.start", "vulnerable", force_rebuild=True)
    reported = eventually(lambda: scanning.reported("build.complete", "vulnerable"), seconds=180)

    assert reported.data["scan"]["findings"][0]["id"] == "CVE-2026-0001"
    assert not scanning.exists(f"{SERVING}/{started['service_name']}")
    function = scanning.read("/functions/tp/vulnerable")
    assert (function["phase"], function["build"]["reason"]) == ("failed", "vulnerabilities")
    assert "CVE-2026-0001 in parser 1.0 (fixed in 1.1)" in function["build"]["message"]
    assert '"bomFormat": "CycloneDX"' in body(scanning, f"/builds/{started['build_id']}/sbom")


def test_scanner_ends_with_failed_build(scanning: Environment) -> None:
    scanning.put_code("broken", parser_py=CODE, requirements_txt="there-is-no-such-package-here==0\n")
    scanning.send("build.start", "broken")
    reported = eventually(lambda: scanning.reported("build.failed", "broken"), seconds=120)

    assert "scan" not in reported.data
    eventually(lambda: not scanning.pods("build", "broken"))


@pytest.fixture
def served(scanning: Environment, names: None) -> Iterator[None]:
    """Gives functions pods and DNS names. A revision is ready only after it passes a health check."""
    with serving(scanning):
        yield


@pytest.mark.usefixtures("served")
def test_finding_in_running_image_raises_alert(scanning: Environment) -> None:
    scanning.put_code("later", parser_py=f"{CODE}# found later\n")
    scanning.send("build.start", "later")
    eventually(lambda: scanning.reported("build.complete", "later"), seconds=180)
    eventually(lambda: scanning.read("/functions/tp/later")["revisions"][0]["ready_at"], seconds=120)

    scanning.server.delete(f"/api/v1/namespaces/{scanning.namespace}/configmaps/knative-lambda-scans")
    exposure = eventually(lambda: scanning.read("/functions/tp/later")["exposure"], seconds=240)

    assert [finding["id"] for finding in exposure["findings"]] == ["CVE-2026-0001"]
    critical = "io.knative.lambda.notification.alert.critical"
    eventually(
        lambda: any(
            event.type == critical and event.data["subject"] == "tp/later"
            for event in scanning.relay.delivered
        )
    )
