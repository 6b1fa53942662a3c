"""Black-box tests of the build monitor: its event, log and exit status."""

import itertools
import json
import logging
import os
import runpy
import select
import signal
import subprocess
import time
import uuid
from signal import SIGTERM

import pytest

from components.manifests.scan import SCRIPT
from monitor import caller
from tests.automation.tables import cases
from tests.monitor.build_pod import DIGEST, RUNNING, ApiServer, Broker, Monitor, pod, terminated_state
from tests.monitor.trivy_report import SBOM, install_fake_trivy, report, vulnerability
from tests.support.certificates import Certificate
from tests.support.tinyserver import Response, TinyServer
from tests.support.virtual_clock import VirtualClock

IMAGE = "registry.example/knative-lambdas:acme-p1-12345678"
BUILT, FAILED = (
    pod(terminated=terminated_state(0, message=DIGEST + "\n")),
    pod(terminated=terminated_state(2)),
)
PUSHED = json.dumps({"name": IMAGE, "digest": DIGEST})
SOON, UNPULLED = "0.000001", pod(waiting={"reason": "ErrImagePull"})
KILLED_SCANNER = pod(
    other_containers=[{"name": "scanner", "state": {"terminated": terminated_state(137, reason="OOM")}}]
)


class MonitorHarness:
    """Runs the monitor in this process, on the virtual clock."""

    def __init__(self, folder, monkeypatch, capsys):
        self.api, self.broker, self.meanwhile = ApiServer(), Broker(), lambda: None
        self.folder, self.monkeypatch, self.capsys = folder, monkeypatch, capsys
        (folder / "token").write_text("secret-1\n")
        self.variables = {
            "BUILD_JOB_NAME": "kaniko-build-acme-p1",
            "THIRD_PARTY_ID": "acme",
            "PARSER_ID": "p1",
            "IMAGE_URI": IMAGE,
            "BUILD_ID": "b-1",
            "CONTENT_HASH": "c" * 64,
            "CORRELATION_ID": "corr-1",
            "BROKER_URL": f"{self.broker.url}/namespace/broker",
            "POD_NAME": "kaniko-build-acme-p1-x",
            "POD_NAMESPACE": "knative-lambda-local",
            "KUBE_TOKEN_FILE": str(folder / "token"),
            "KUBERNETES_API_URL": self.api.url,
        }

    def pause(self, seconds):
        """Replace the monitor's `select`, whose timeout the kernel measures."""
        time.sleep(seconds)
        self.meanwhile()

    def run(self, *steps, **variables):
        """Run the monitor against these API server steps, and return its exit status."""
        self.api.steps = list(steps)
        with VirtualClock().install(), self.monkeypatch.context() as patch:
            patch.setattr(os, "environ", self.variables | variables)
            patch.setattr(select, "select", lambda read, write, errors, seconds: self.pause(seconds))
            started_at = time.monotonic()
            with pytest.raises(SystemExit) as end:
                runpy.run_module("monitor", run_name="__main__")
            self.seconds = time.monotonic() - started_at
        self.log = [json.loads(line) for line in self.capsys.readouterr().out.splitlines()]
        return end.value.code

    def reported_data(self, *steps, **variables):
        """Run the monitor, which must exit with 0, and return its event's data."""
        assert self.run(*steps, **variables) == 0
        return self.broker.requests[-1].body


@pytest.fixture
def world(tmp_path, monkeypatch, capsys):
    monkeypatch.setattr(logging.root, "handlers", [])
    handlers = {number: signal.getsignal(number) for number in (SIGTERM, signal.SIGINT)}
    level = logging.root.level
    yield (harness := MonitorHarness(tmp_path, monkeypatch, capsys))
    harness.api.close()
    harness.broker.close()
    logging.root.setLevel(level)
    signal.set_wakeup_fd(-1)
    for number, handler in handlers.items():
        signal.signal(number, handler)


def test_success_event_is_complete_with_stable_id(world):
    trace = "00-0af7651916cd43dd8448eb211c80319c-b7ad6b7169203331-01"
    world.api.log = b"INFO[0003] Using caching version of cmd: RUN a\n" * 2 + b"No cached layer found for cmd"
    assert world.reported_data(BUILT) == world.reported_data(TRACEPARENT=trace, TRACESTATE="a=1")

    first, event = world.broker.requests
    assert (event.path, event.headers["content-type"]) == ("/namespace/broker", "application/json")
    assert uuid.UUID(first.headers["ce-id"]).version == 5
    assert {name[3:]: value for name, value in event.headers.items() if name.startswith("ce-")} == {
        "specversion": "1.0",
        "id": first.headers["ce-id"],
        "type": "network.notifi.lambda.build.complete",
        "source": "network.notifi.acme",
        "subject": "p1",
        "time": "2026-01-02T03:04:47.000Z",
        "correlationid": "corr-1",
        "dataschema": "io.knative.lambda:/schemas/network.notifi.lambda.build.complete/v1.0",
        "traceparent": trace,
        "tracestate": "a=1",
    }
    assert event.body == {
        "third_party_id": "acme",
        "parser_id": "p1",
        "status": "success",
        "image_uri": IMAGE,
        "image_digest": DIGEST,
        "content_hash": "c" * 64,
        "build_id": "b-1",
        "job_name": "kaniko-build-acme-p1",
        "started_at": "2026-01-02T03:04:05.000Z",
        "completed_at": "2026-01-02T03:04:47.000Z",
        "duration_ms": 42000,
        "cache_hits": 2,
        "correlation_id": "corr-1",
    }
    ids = {(record["level"], record["third_party_id"], record["correlation_id"]) for record in world.log}
    assert ids == {("info", "acme", "corr-1")}


@cases("", "sha256:short", f"pushed {DIGEST}", DIGEST.upper())
def test_success_omits_invalid_digest(message, world):
    data = world.reported_data(pod(terminated=terminated_state(0, message=message)))
    assert (data["status"], "image_digest" in data) == ("success", False)


@cases(
    ("ERROR: No matching distribution found for nope==1", "dependency_install", True),
    ("dockerfile parse error line 1: unknown instruction: X", "dockerfile", False),
)
def test_failure_event_has_reason_message_and_log(line, reason, retryable, world):
    world.api.log = f"\x1b[36mINFO\x1b[0m[0001] RUN a\n{line}\n".encode()
    data, message = world.reported_data(FAILED), f"the build failed with exit code 2: {line}"

    assert world.broker.requests[0].headers["ce-type"] == "network.notifi.lambda.build.failed"
    assert data.items() >= {"status": "failed", "reason": reason, "message": message, "exit_code": 2}.items()
    assert (data["pod_name"], data["log_tail"]) == ("kaniko-build-acme-p1-x", f"INFO[0001] RUN a\n{line}")
    error = {"type": reason, "message": message, "code": "BUILD_FAILED", "retryable": retryable}
    assert data["error"] == error
    assert [request.query for request in world.api.requests] == [
        {},
        {"container": "kaniko", "tailLines": "1000"},
    ]


@cases(
    ([FAILED], {}, ("error", "BUILD_FAILED", 2)),
    ([UNPULLED], {"IMAGE_PULL_GRACE_SECONDS": SOON}, ("image_pull", "BUILD_FAILED", None)),
    ([pod(waiting={})], {"START_GRACE_SECONDS": SOON}, ("never_scheduled", "BUILD_FAILED", None)),
    ([pod(running=RUNNING, age=1799), SIGTERM], {}, ("deadline", "BUILD_TIMEOUT", None)),
)
def test_reports_failure_without_log(steps, variables, told, world):
    world.api.log = None
    data = world.reported_data(*steps, **variables)
    assert (data["reason"], data["error"]["code"], data["exit_code"], data["log_tail"]) == (*told, "")


@cases(
    ([SIGTERM, pod(deleted=True, terminated=terminated_state(143))], 0, "nothing to report"),
    ([None, 404], 0, "nothing to report"),
    ([SIGTERM], 1, "stopped while the build was running"),
    ([503, SIGTERM, *[503] * 100], 1, "stopped while the build was running"),
)
def test_cancelled_or_running_build_has_no_event(steps, status, last_words, world):
    assert (world.run(*steps), world.broker.requests) == (status, [])
    assert world.log[-1]["msg"].startswith(last_words)
    assert world.seconds < 3


def test_polls_through_errors_and_token_rotation(world):
    def renew():
        world.api.token = "secret-2"
        (world.folder / "token").write_text("secret-2")

    times = []
    assert world.reported_data(
        500, 503, 403, 429, renew, *[lambda: times.append(time.monotonic())] * 20, BUILT
    )
    assert max(later - earlier for earlier, later in itertools.pairwise(times)) < 0.5


def test_trusts_only_mounted_ca(world):
    trusted, other = Certificate(world.folder, "localhost"), Certificate(world.folder, "other")
    world.api.close()
    world.api = ApiServer(trusted.server())
    assert world.reported_data(BUILT, KUBERNETES_API_URL=world.api.url, KUBE_CA_FILE=str(trusted.file))

    world.meanwhile = lambda: signal.raise_signal(SIGTERM)
    assert world.run(KUBERNETES_API_URL=world.api.url, KUBE_CA_FILE=str(other.file)) == 1
    assert world.log[1]["error"].startswith("SSLCertVerificationError")
    assert world.run(KUBE_TOKEN_FILE="") == 1, "the first server is gone"
    assert world.log[1]["error"].startswith("ConnectionRefusedError")


def test_reports_push_before_pod_status(world):
    file = world.folder / "images"
    file.write_text(PUSHED.replace(IMAGE, "registry.example/cache:1"))
    data = world.reported_data(
        None, None, lambda: file.write_text(PUSHED), 500, 500, PUSHED_IMAGES_FILE=str(file)
    )

    assert data["image_digest"] == DIGEST
    assert data["started_at"] == "2026-01-02T03:04:05.000Z"
    assert world.api.steps == []
    assert world.reported_data(None, FAILED, PUSHED_IMAGES_FILE=str(file))["status"] == "failed"


def test_retries_event_until_accepted(world):
    slower = Response(429, headers={"Retry-After": "9"})
    world.broker.failures = [Response(503), slower, Response(404), Response(400, "no")]
    assert world.reported_data(BUILT)

    pauses = [round(later - earlier, 2) for earlier, later in itertools.pairwise(world.broker.tries)]
    assert (pauses[0] <= 0.25, pauses[1], pauses[2] <= 1, pauses[3] >= 15) == (True, 9, True, True)
    assert [(record["status"], record["error"]) for record in world.log if record["level"] == "error"] == [
        (400, '"no"')
    ]
    assert world.log[-1]["tries"] == 5


@pytest.mark.long
@cases((1, 0), (2, 1))
def test_memory_limit_and_last_attempt_on_sigterm(failures, status, world):
    world.api.pod, world.api.log = FAILED, b"x" * (50 << 20) * status
    world.broker.failures = [Response(503, headers={"Retry-After": "30"})] * failures
    with Monitor(world.variables) as monitor:
        world.broker.wait_for_tries(1)
        memory = monitor.peak_memory_mib()
        monitor.terminate()
        assert (monitor.exit_status(), len(world.broker.tries), memory < 40) == (status, 2, True)


@cases("0", "-1", "nan", "86401", "soon")
def test_reports_all_invalid_settings(seconds, world):
    wrong = {"THIRD_PARTY_ID": "", "POD_NAME": "", "BROKER_URL": "nope", "KUBERNETES_API_URL": ""}
    wrong |= {"BUILD_DEADLINE_SECONDS": seconds, "SCAN_TIMEOUT_SECONDS": seconds}
    assert world.run(**wrong) == 1
    assert all(name in world.log[-1]["msg"] for name in wrong)


def run_with_scanner(world, build, code=0):
    """Run the monitor with the scanner's script, and return the event data and the script's log."""
    install_fake_trivy(world.folder, report(vulnerability("CVE-1")), code)
    env, outputs = {"PATH": f"{world.folder}:{os.environ['PATH']}", "SCAN_FOLDER": str(world.folder)}, []
    world.meanwhile = lambda: outputs.append(
        subprocess.check_output(["sh", "-c", SCRIPT], env=env, text=True)
    )
    data = world.reported_data(build, SCAN_FOLDER=str(world.folder))
    if not outputs:
        world.meanwhile()
    return data, outputs[0]


def test_scans_by_digest_and_logs_sbom(world):
    data, log = run_with_scanner(world, BUILT)
    assert (data["status"], data["scan"]["status"], json.loads(log)) == ("success", "complete", SBOM)
    assert [finding["id"] for finding in data["scan"]["findings"]] == ["CVE-1"]
    scan_image = f"image --skip-db-update registry.example/knative-lambdas@{DIGEST}"
    assert (world.folder / "calls").read_text().splitlines() == [
        "image --download-db-only",
        f"{scan_image} --format json --output report.json",
        f"{scan_image} --format cyclonedx --output sbom.json",
    ]


def test_scanner_failure_does_not_fail_build(world):
    data, log = run_with_scanner(world, BUILT, 1)
    assert (data["status"], data["scan"]["status"]) == ("success", "failed")
    assert log == "FATAL unable to find the image\n"
    assert data["scan"]["message"] == "the scanner exited with code 1: FATAL unable to find the image"


def test_failed_build_skips_scan(world):
    data, _ = run_with_scanner(world, FAILED)
    assert ("scan" in data, (world.folder / "calls").exists()) == (False, False)


@cases(
    (KILLED_SCANNER, "exited with code 137 (OOM)"),
    (SIGTERM, "the build's deadline passed before the scan finished"),
    (503, "no result within 61 s"),
)
def test_scan_without_result_reports_reason(step, message, world):
    data = world.reported_data(BUILT, step, SCAN_FOLDER=str(world.folder), SCAN_TIMEOUT_SECONDS="1")
    assert (data["status"], data["scan"]["message"].endswith(message)) == ("success", True)


@cases((200, 0), (400, 1))
def test_caller_publishes_and_logs_response(status, code, world, capsys):
    event = {"specversion": "1.0", "id": "e1", "source": "shop", "type": "t", "data": "ü"}
    with TinyServer() as function:
        function.handler = lambda _: Response(status, [1], {"ce-type": "answer", "ce-id": str(uuid.uuid4())})
        call = {"CALL": json.dumps(event), "TIMEOUT_SECONDS": "5", "PORT": str(function.port)}
        variables = world.variables | call | {"CALL_REVISION": "3"}
        assert [caller.main(variables), caller.main(variables)] == [code, code]

    first, second = world.broker.requests
    log = [json.loads(line) for line in capsys.readouterr().out.splitlines()]
    assert (function.requests[0].body, first.body, first.headers["ce-type"]) == (event, [1], "answer")
    assert first.headers["ce-id"] == second.headers["ce-id"]
    assert first.headers["ce-revision"] == "3"
    assert [record["status"] for record in log if record["msg"] == "the function answered"] == [
        status,
        status,
    ]
    assert caller.main(variables) == 2, "the function is gone"


def test_caller_leaves_a_retryable_failure_to_the_control_plane(world):
    with TinyServer() as function:
        function.handler = lambda _: Response(500, {}, {"ce-type": "answer"})
        call = {"CALL": "{}", "TIMEOUT_SECONDS": "5", "PORT": str(function.port)}
        assert (caller.main(world.variables | call), len(world.broker.requests)) == (1, 0)


@cases((0, False), (1, True))
def test_caller_marks_a_truncated_response(excess, is_cut, world, capsys):
    with TinyServer() as function:
        function.answers.append(Response(200, "a" * (caller.MAX_BODY_BYTES - len('""') + excess)))
        caller.main(world.variables | {"CALL": "{}", "TIMEOUT_SECONDS": "5", "PORT": str(function.port)})

    (record,) = map(json.loads, capsys.readouterr().out.splitlines())
    assert (len(record["body"]), record["cut"]) == (caller.MAX_BODY_BYTES, is_cut)


def test_caller_ends_if_the_response_cannot_be_published(world):
    event = {"specversion": "1.0", "id": "e1", "source": "shop", "type": "t"}
    world.broker.answers.append(Response(403))
    with TinyServer() as function:
        function.answers += [Response(200, [1], {"ce-type": "forbidden"}), Response(200, "not an event")]
        call = {"CALL": json.dumps(event), "TIMEOUT_SECONDS": "5", "PORT": str(function.port)}
        assert [caller.main(world.variables | call) for _ in range(2)] == [0, 0]

    assert [request.headers["ce-type"] for request in world.broker.requests] == ["forbidden"]


@cases((PUSHED, "complete", DIGEST), ("", "failed", None))
def test_isolated_build_reports_what_the_proxy_pushed(pushed, outcome, digest, world, tmp_path):
    (tmp_path / "images").write_text(pushed)
    (tmp_path / "credential").write_text("own")
    files = {"PUSHED_IMAGES_FILE": str(tmp_path / "images"), "CREDENTIAL_FILE": str(tmp_path / "credential")}
    forged = pod(terminated=terminated_state(0, message="sha256:" + "f" * 64))

    assert world.run(forged, PUSHED_IMAGES_TRUSTED="true", **files) == 0

    (request,) = world.broker.requests
    assert request.headers["ce-type"].endswith(outcome)
    assert request.body.get("image_digest") == digest
    assert request.headers["authorization"] == "Bearer own"
    assert request.headers["knative-lambda-pod"] == "kaniko-build-acme-p1-x"
