"""Deployed images are rescanned daily, and each new finding alerts once."""

import json
import os
import subprocess
from dataclasses import replace

import pytest

from automation.assembly.tasks import create_image_scanner
from automation.events.model import FunctionId
from automation.events.outbox_events import Kind
from automation.provenance import image_scanner
from automation.provenance.image_scanner import parse_reports
from components.manifests import rescan
from components.manifests.containers import plain_values
from components.settings.registry import RegistrySettings
from components.settings.scan import ALLOW, ScanSettings
from tests.automation.fakes import JobCluster
from tests.automation.outbox_harness import EmittingWorld, validated_data
from tests.automation.tables import cases
from tests.monitor.trivy_report import install_fake_trivy, report, vulnerability

OPENSSL, CURL = vulnerability("CVE-1", "CRITICAL", "3.0.2"), vulnerability("CVE-2", "HIGH", package="curl")
FIXED, UNFIXED = "CVE-1 in openssl 3.0.1 (fixed in 3.0.2)", "CVE-2 in curl 3.0.1 (no fix available)"
IMAGE, OTHER = ("registry.test/mine@sha256:" + digit * 64 for digit in "12")


class Jobs(JobCluster):
    """The pod of the scanner's Job has the status that a test gives it."""

    def pod(self, name):
        job = self.all.get(name)
        return job and job["spec"]["template"] | {"status": job["status"] or {"phase": "Running"}}


class ScannerHarness(EmittingWorld):
    """Rejects findings of severity HIGH and above. Each round runs on a new replica."""

    def __init__(self, folder, **scans):
        scans = ScanSettings(**{"image": "trivy", "severity": "HIGH", "missing": ALLOW, **scans})
        super().__init__(folder / "state", frozenset({Kind.ALERTS}), scans=scans)
        self.jobs, self.folder, self.seen = Jobs(), folder, 0

    def run(self, image=IMAGE, parser="p1", is_ready=True):
        function = FunctionId("tp1", parser)
        self.automation.updates.process_event(self.function_deploy(function=function, image=image))
        if is_ready:
            self.ready(function)

    def round(self, hours=0):
        self.clock.forward(hours=hours)
        return create_image_scanner(self.connect(), self.automation.updates.process_observation).run_once()

    @property
    def scanner(self):
        return self.jobs.all[rescan.NAME]["spec"]["template"]["spec"]["containers"][0]

    def finish(self, *findings, code=0):
        """Run the Job's script with a scanner that finds this; return the alerts that follow."""
        self.calls = install_fake_trivy(self.folder, report(*findings), code)
        env = plain_values(self.scanner) | {"SCAN_FOLDER": str(self.folder)}
        env["PATH"] = f"{self.folder}:{os.environ['PATH']}"
        ran = subprocess.run(self.scanner["command"], env=env, capture_output=True, check=False)
        self.logs.scans[rescan.NAME] = ran.stdout
        self.jobs.all[rescan.NAME]["status"] = {"phase": "Succeeded"}
        self.round()
        return self.alerts()

    def scan(self, *findings, code=0):
        assert self.round(hours=24) == 1
        return self.finish(*findings, code=code)

    def alerts(self):
        self.flush_events()
        new, self.seen = self.broker.events[self.seen :], len(self.broker.events)
        return [(event["type"].rpartition(".")[2], validated_data(event)["description"]) for event in new]


@pytest.fixture
def world(make_world):
    (world := make_world(ScannerHarness)).run()
    return world


def both(text):
    return [("warning", text), ("critical", text)]


async def test_new_finding_alerts_once_until_resolved(world):
    assert (world.scan(), world.scan(OPENSSL)) == ([], both(FIXED))
    warning, critical = (event["data"] for event in world.broker.events)
    assert (warning["alertName"], critical) == ("ImageVulnerable", {**warning, "severity": "critical"})
    assert (world.scan(OPENSSL), world.scan(OPENSSL, CURL)) == ([], both(UNFIXED))
    assert (world.scan(CURL), world.scan()) == ([], [("info", UNFIXED)])
    assert world.scan(OPENSSL) == both(FIXED)
    world.run(OTHER)
    assert world.alerts() == [("info", FIXED)]


async def test_one_job_reports_each_image(world):
    world.run(OTHER, "p2")
    assert world.round() == 2
    assert world.finish(OPENSSL) == both(FIXED) * 2


async def test_only_the_own_registry_gets_its_address_for_pods(world):
    options = RegistrySettings(push_address="images.svc", insecure=True, insecure_hosts=("mirror.test",))
    world.settings = replace(world.settings, registry="registry.test", registry_options=options)
    world.run(foreign := OTHER.replace("registry.test", "other.test"), "p2")
    world.round()
    values = plain_values(world.scanner)
    assert values["IMAGES"].split() == [IMAGE.replace("registry.test", "images.svc"), foreign]
    assert values["INSECURE_HOSTS"] == "registry.test images.svc mirror.test"


@cases(({"ignore_unfixed": True}, [], []), ({"severity": ""}, [OPENSSL], both(FIXED)))
async def test_findings_are_filtered_by_policy(scans, more, alerts, make_world):
    (world := make_world(ScannerHarness, **scans)).run()
    others = vulnerability("CVE-3", "CRITICAL"), vulnerability(severity="LOW", fixed="2")
    assert world.scan(CURL, *others, *more) == alerts


async def test_scans_only_images_with_traffic(world):
    world.run(OTHER, is_ready=False)
    world.run(OTHER, "p2", is_ready=False)
    assert (world.round(), plain_values(world.scanner)["IMAGES"]) == (1, IMAGE)
    assert plain_values(world.scanner)["TRIVY_SEVERITY"] == "CRITICAL,HIGH"
    world.finish()
    download, call = world.calls.read_text().splitlines()
    assert ("--download-db-only" in download, IMAGE in call) == (True, True)
    await world.send(world.delete())
    assert (world.round(hours=24), world.jobs.all) == (0, {})


async def test_scanner_failure_is_logged_and_retried(world, caplog):
    world.round()
    waiting = {"reason": "ImagePullBackOff", "message": 'Back-off pulling image "trivy": not found'}
    container = {"name": "scanner", "image": "trivy", "state": {"waiting": waiting}}
    world.jobs.all[rescan.NAME]["status"] = {"phase": "Pending", "containerStatuses": [container]}
    assert (world.round(), world.jobs.all, world.round()) == (0, {}, 0)
    assert (world.scan(code=1), world.scan(OPENSSL)) == ([], both(FIXED))
    logged = {record.message: getattr(record, "kl_error", "") for record in caplog.records}
    assert logged["daily scan of deployed images skipped"] == "the image trivy cannot be pulled: not found"
    assert logged["deployed image was not scanned"] == "FATAL unable to find the image"


async def test_scans_daily_one_job_at_a_time(world, monkeypatch):
    monkeypatch.setattr(image_scanner, "MAX_FUNCTIONS_PER_JOB", 2)
    world.run(parser="p2")
    world.run(parser="p3")
    assert (world.round(), world.round(), world.finish(), world.round()) == (2, 0, [], 1)
    assert (world.finish(), world.round(), world.round(hours=23), world.round(hours=1)) == ([], 0, 0, 2)


async def test_unscanned_images_are_scanned_within_hour(make_world):
    world = make_world(ScannerHarness, severity="", builds=False)
    assert world.round() == 0, "the pass of this day, without functions"
    world.run()
    assert (world.round(hours=1), world.finish(OPENSSL)) == (1, both(FIXED))
    assert [world.round(hours=1) for _ in range(23)] == [0] * 22 + [1]


def test_package_names_cannot_forge_reports():
    forged = vulnerability(package="a\u0085image registry.test/other\u2028image x\nimage y")
    text = json.dumps(report(forged), indent=2, ensure_ascii=False)
    parsed = parse_reports(f"image registry.test/one\n{text}\nimage registry.test/two\nerror image z\n")
    assert list(parsed) == ["registry.test/one", "registry.test/two"]
    assert parsed["registry.test/two"].message == "image z"
