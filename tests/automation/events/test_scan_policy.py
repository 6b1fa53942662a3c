"""Images that an environment rolls out or refuses, by the findings of their scan."""

from dataclasses import replace

from automation.events.scan_policy import Finding, Scan, check_scan
from components.settings.scan import ALLOW, ScanSettings
from tests.automation import worlds
from tests.automation.functions.stories import Function, built, rollback, start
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
def test_a_function_stays_at_its_revision_when_the_policy_refuses_its_new_image(policy, scan, reason):
    after = Function(worlds.updating()).after(built(scan=scan), scan_policy=policy)
    build, is_refused = after.state.build, bool(reason)
    assert (build.reason, after.reply.fields.get("reason", "")) == (reason, reason)
    assert (build.scan, build.digest) == (scan, worlds.DIGEST)
    assert (after.reply.status == "refused", "keeps running" in after.reply.message) == (is_refused,) * 2
    assert (after.revision == worlds.deployment(), build.status == "failed") == (is_refused,) * 2


def test_a_refusal_has_counts_and_the_worst_finding_with_its_remedy_or_says_why_there_is_no_scan():
    told = check_scan(HIGH, replace(BAD, findings=(replace(CVE, fixed="3.1"),))).message
    assert told.startswith("1 CRITICAL, 2 HIGH: the scan policy blocks images with HIGH findings")
    assert told.endswith("such as CVE-1 in openssl 3.0 (fixed in 3.1)")
    assert check_scan(HIGH, BAD).message.endswith("openssl 3.0 (no fix available)")
    assert "no database" in check_scan(HIGH, BROKEN).message


def test_the_ten_worst_findings_stay_until_another_build_and_a_rollback_needs_no_scan():
    many = tuple(replace(CVE, id=f"CVE-{number}") for number in range(20))
    refused = Function().after(start(), built(scan=replace(BAD, findings=many)), built(), scan_policy=LENIENT)
    assert (refused.revision, refused.state.build.scan.findings) == (None, many[:10])
    assert refused.after(start(), built(scan=CLEAN), scan_policy=HIGH).reply.status == "service_created"
    assert Function(worlds.grown()).after(rollback(), scan_policy=HIGH).reply.status == "rolled_back"
