"""Tests the monitor's pure logic: verdicts, settings, backoff and scan summaries."""

import json
import os
from datetime import UTC, datetime, timedelta

import pytest

from kn_common.retry_after import parse_retry_after
from monitor import trivy
from monitor.event_sender import DeliveryResult, delay_seconds
from monitor.kaniko import pushed_digest
from monitor.pod_status import Cancelled, evaluate, result_for_missing_pod, track_waiting
from monitor.settings import settings_from
from tests.automation.tables import cases
from tests.monitor.build_pod import DIGEST, RUNNING, pod, terminated_state
from tests.monitor.trivy_report import report, vulnerability

NAMES = ["BUILD_JOB_NAME", "THIRD_PARTY_ID", "PARSER_ID", "IMAGE_URI", "POD_NAME", "POD_NAMESPACE"]
NEEDED = dict.fromkeys(NAMES, "x") | {"BROKER_URL": "http://broker", "KUBERNETES_SERVICE_HOST": "10.0.0.1"}
NOW, RULES = datetime.now(UTC), settings_from(NEEDED).rules
DRAINED = {"conditions": [{"type": "DisruptionTarget", "status": "True"}]}
UNSCHEDULABLE = {"type": "PodScheduled", "status": "False", "reason": "Unschedulable", "message": "0/3"}
NO_CONTEXT = "getting the build context s3://b/k failed"
NOT_PULLED = "the builder image cannot be pulled"
RESULTS = b'{"SchemaVersion": 2, "Results": %s}'
PUSHED = json.dumps({"name": "image", "digest": DIGEST})


def pod_with_init_exits(*codes):
    states = [{"terminated": terminated_state(code, message=NO_CONTEXT)} for code in codes]
    return pod(waiting={}, status={"initContainerStatuses": [{"state": state} for state in states]})


def describe_verdict(result):
    if result is None or isinstance(result, Cancelled):
        return "called off" if result else "goes on"
    return f"{result.diagnosis.reason}: {result.diagnosis.message}" if result.diagnosis else "succeeded"


@cases(
    ({"metadata": {}}, False, "goes on"),
    (pod(), False, "goes on"),
    (pod(running=RUNNING), True, "goes on"),
    (pod(terminated=terminated_state(0), deleted=True, age=5000), True, "succeeded"),
    (pod(terminated=terminated_state(1), age=1801), False, "error"),
    (
        pod(terminated=terminated_state(137)),
        False,
        "oom: the build was killed with exit code 137: out of memory",
    ),
    (pod(terminated=terminated_state(1, reason="OOMKilled")), False, "oom"),
    (pod(terminated=terminated_state(137, reason="OOMKilled"), age=1801), False, "oom"),
    (pod(terminated=terminated_state(137), deleted=True), False, "called off"),
    (pod(terminated=terminated_state(143), status=DRAINED), True, "called off"),
    (pod(running=RUNNING, age=1790, deleted=True), True, "called off"),
    (pod(running=RUNNING, age=1796, deleted=True), False, "deadline"),
    (pod(running=RUNNING, age=1801), False, "goes on"),
    (pod(running=RUNNING, age=1801), True, "deadline"),
    (pod(terminated=terminated_state(143), age=1801), False, "deadline"),
    (pod(terminated=terminated_state(137), age=1801), False, "deadline"),
    (pod(running=RUNNING, status={"reason": "DeadlineExceeded"}), False, "deadline"),
    (pod(running=RUNNING, status={"reason": "Evicted"}), False, "evicted"),
    (pod_with_init_exits(0, 0), False, "goes on"),
    (pod_with_init_exits(0, 1), False, "s3_access"),
)
def test_first_matching_rule_gives_verdict(found, stopping, expected):
    assert describe_verdict(evaluate(found, NOW, RULES, stopping=stopping)).startswith(expected)


@cases(
    ("ErrImagePull", "ErrImagePull", 119, "goes on"),
    ("ErrImagePull", "ImagePullBackOff", 120, f"image_pull: {NOT_PULLED}: ImagePullBackOff"),
    ("Creating", "ErrImagePull", 300, "goes on"),
    ("Creating", "Creating", 299, "goes on"),
    ("Creating", "Creating", 300, "never_scheduled: the build container did not start: Creating"),
    ("", "", 300, "never_scheduled: the build container did not start: Unschedulable: 0/3"),
)
def test_waiting_build_fails_after_grace_period(first, then, seconds, expected):
    began = track_waiting(pod(waiting={"reason": first}), NOW - timedelta(seconds=seconds), RULES, None)
    current = pod(waiting={"reason": then}, status={"conditions": [UNSCHEDULABLE]})
    assert (
        describe_verdict(evaluate(current, NOW, RULES, wait=track_waiting(current, NOW, RULES, began)))
        == expected
    )


def test_missing_pod_fails_only_after_deadline():
    verdicts = [
        describe_verdict(result_for_missing_pod(created, NOW, RULES))
        for created in (None, NOW, NOW - RULES.deadline)
    ]
    assert verdicts == ["called off", "called off", "deadline: the build did not finish within 1800 s"]


@cases(
    ({}, "https://10.0.0.1:443"),
    ({"KUBERNETES_SERVICE_HOST": "fd00::1", "KUBERNETES_SERVICE_PORT": "6443"}, "https://[fd00::1]:6443"),
    ({"KUBERNETES_API_URL": "http://api:8001/"}, "http://api:8001"),
)
def test_api_url_falls_back_to_service_variables(variables, url):
    assert settings_from(NEEDED | variables).api_url == url


def test_push_requires_complete_line_in_regular_file(tmp_path):
    for content in ("", "{", "[]", "[" * 50_000, "\0\xff", PUSHED.replace(DIGEST, "sha256:1"), PUSHED):
        (tmp_path / "file").write_text(content)
        assert pushed_digest(tmp_path / "file", "image") == (DIGEST if content == PUSHED else None)
    (tmp_path / "link").symlink_to("file")
    os.mkfifo(tmp_path / "pipe")
    assert {pushed_digest(tmp_path / name, "image") for name in ("link", "pipe", "absent", ".")} == {None}


def test_backoff_is_capped_with_jitter():
    pauses = [delay_seconds(tries, DeliveryResult(503, ""), 0) for tries in range(1, 10)]
    assert pauses == [0.25, 0.5, 1, 2, 4, 8, 16, 30, 30]
    assert (delay_seconds(4, DeliveryResult(503, ""), 1), delay_seconds(1, DeliveryResult(400, ""), 0)) == (
        1,
        30,
    )
    assert (
        delay_seconds(10**6, DeliveryResult(None, ""), 0)
        == delay_seconds(1, DeliveryResult(429, "", 1e9), 1)
        == 30
    )


def test_retry_after_is_seconds_or_a_date():
    dates = {"Thu, 01 Jan 1970 00:01:40 GMT": 50, "Thu, 01 Jan 1970 00:00:01 GMT": 0}
    expected = {**dict.fromkeys([None, "", "soon", "-1", "²", "9" * 400]), "7": 7, **dates}
    assert {header: parse_retry_after(header, now=50) for header in expected} == expected


def test_summary_deduplicates_and_keeps_20_worst():
    many = [vulnerability("CVE-a", "LOW", installed=str(number % 50)) for number in range(60)]
    worst = vulnerability("CVE-b", "CRITICAL"), vulnerability("CVE-c", "CRITICAL", "9", "\n\x1b" + "b" * 999)
    summary = trivy.summary(json.dumps(report(*many, *worst)).encode())

    assert [finding["id"] for finding in summary["findings"]] == ["CVE-c", "CVE-b", *["CVE-a"] * 18]
    assert summary["counts"] == {"CRITICAL": 2, "HIGH": 0, "MEDIUM": 0, "LOW": 50, "UNKNOWN": 0}
    assert summary["fixable"] == summary["counts"] | {"CRITICAL": 1, "LOW": 0}
    first = {"id": "CVE-c", "severity": "CRITICAL", "installed": "3.0.1", "fixed": "9"}
    assert summary["findings"][0] == first | {"package": "??" + "b" * 126}
    assert trivy.summary(b'{"SchemaVersion": 2}')["status"] == "complete"


def test_rejects_malformed_or_oversized_report(tmp_path):
    results = b"[1]", b"7", b'[{"Vulnerabilities": [1]}]'
    for text in (b"", b"[]", b"{}", b'{"SchemaVersion": 3}', *(RESULTS % result for result in results)):
        with pytest.raises(trivy.UnreadableReport):
            trivy.summary(text)
    (tmp_path / "report").write_bytes(bytes(10 << 20))
    assert len(trivy.read(tmp_path / "report")) == 10 << 20
    os.truncate(tmp_path / "report", (10 << 20) + 1)
    with pytest.raises(trivy.UnreadableReport, match="larger than"):
        trivy.read(tmp_path / "report")
