"""The scan policy allows or blocks images by their findings."""

from dataclasses import replace

from automation.events.scan_policy import Finding, Scan, check_scan
from components.settings.scan import ALLOW, ScanSettings
from tests.automation import factories
from tests.automation.functions.scenarios import Function, built, rollback, start
from tests.automation.tables import cases

HIGH, LENIENT = ScanSettings(severity="HIGH"), ScanSettings(severity="HIGH", missing=ALLOW)
CVE = Finding(id="CVE-1", package="openssl", severity="CRITICAL", installed="3.0")
BAD = Scan(status="complete", counts={"CRITICAL": 1, "HIGH": 2}, fixable={"HIGH": 2}, findings=(CVE,))
CLEAN, BROKEN = Scan(status="complete", counts={"MEDIUM": 9}), Scan(status="failed", message="no database")


@cases(
    (ScanSettings(), BAD, ""),
    (HIGH, BAD, "vulnerabilities"),
    (HIGH, CLEAN, ""),
    (HIGH, Scan(status="complete", counts={"CRITICAL": 1}), "vulnerabilities"),
    (HIGH, None, "not_scanned"),
    (HIGH, BROKEN, "not_scanned"),
    (LENIENT, None, ""),
    (LENIENT, BAD, "vulnerabilities"),
    (ScanSettings(severity="CRITICAL", ignore_unfixed=True), BAD, ""),
    (ScanSettings(severity="HIGH", ignore_unfixed=True), BAD, "vulnerabilities"),
)
def test_blocked_image_keeps_current_revision(policy, scan, reason):
    after = Function(factories.updating()).after(built(scan=scan), scan_policy=policy)
    build, is_refused = after.state.build, bool(reason)
    assert (build.reason, after.reply.fields.get("reason", "")) == (reason, reason)
    assert (build.scan, build.digest) == (scan, factories.DIGEST)
    assert (after.reply.status == "refused", "keeps running" in after.reply.message) == (is_refused,) * 2
    assert (after.revision == factories.deployment(), build.status == "failed") == (is_refused,) * 2


def test_rejection_summarizes_findings():
    message = check_scan(HIGH, replace(BAD, findings=(replace(CVE, fixed="3.1"),))).message
    assert message.startswith("1 CRITICAL, 2 HIGH: the scan policy blocks images with HIGH findings")
    assert message.endswith("such as CVE-1 in openssl 3.0 (fixed in 3.1)")
    assert check_scan(HIGH, BAD).message.endswith("openssl 3.0 (no fix available)")
    assert "no database" in check_scan(HIGH, BROKEN).message


def test_keeps_worst_findings_and_allows_rollback():
    many = tuple(replace(CVE, id=f"CVE-{number}") for number in range(20))
    rejected = Function().after(
        start(), built(scan=replace(BAD, findings=many)), built(), scan_policy=LENIENT
    )
    assert (rejected.revision, rejected.state.build.scan.findings) == (None, many[:10])
    assert rejected.after(start(), built(scan=CLEAN), scan_policy=HIGH).reply.status == "service_created"
    assert (
        Function(factories.with_three_revisions()).after(rollback(), scan_policy=HIGH).reply.status
        == "rolled_back"
    )
