"""Builds: queue order, results and rescans."""

from dataclasses import replace

from automation.events.configuration import Configuration
from automation.events.model import FunctionId
from automation.events.scan_policy import Finding
from automation.functions.build_forecast import after_build
from automation.functions.build_queue import BuildJob, BuildQueue
from automation.functions.inputs import EventInput, ImageScanned
from automation.functions.state import BuildStatus
from automation.functions.state_machine import decide
from automation.settings import BuildLimits
from components.settings.scan import ScanSettings
from tests.automation import factories
from tests.automation.factories import DIGEST, NOW, REPOSITORY, at, deploy
from tests.automation.functions.rollouts import healthy_state
from tests.automation.functions.scenarios import OTHER, Function, built, configure, failed, image, start
from tests.automation.tables import cases

LIMITS, NO_LIMITS = (
    BuildLimits(running=5, third_party=3, waiting=10),
    BuildLimits(running=0, third_party=0, waiting=0),
)
LOG = "x" * 9000 + "the end"
PRIORITIES = ("low", "normal", "urgent", "high")


def job(name, since=0, priority="normal", waits=True):
    """Returns a build whose tenant is the first letter of its name."""
    function = FunctionId(name[0], name)
    return BuildJob(name=name, function=function, since=at(since), priority=priority, waits=waits)


def many(tenant, count):
    return [job(f"{tenant}{number}", number) for number in range(count)]


def queue(running, waiting, limits=LIMITS):
    """Returns a queue. `running` has one tenant letter per running build."""
    runs = [job(f"{tenant}-runs-{number}", waits=False) for number, tenant in enumerate(running)]
    return BuildQueue(jobs=(*runs, *waiting), limits=limits)


def names(jobs):
    return " ".join(build.name for build in jobs)


@cases(
    by_arrival_not_by_name=(queue("", [job("a1", 2), job("a2", 1)]), "a2 a1"),
    up_to_the_limit=(queue("aabb", many("c", 4)), "c0"),
    up_to_a_third_partys_limit=(queue("", many("a", 9)), "a0 a1 a2"),
    a_crowd_delays_no_other=(queue("aacc", [*many("a", 500), job("b0", 1000)]), "b0"),
    an_hour_beats_urgency=(queue("aa", [job("a-urgent", 3700, "urgent"), job("a-old")]), "a-old"),
    without_limits=(queue("", many("a", 50), NO_LIMITS), names(many("a", 50))),
    by_priority=(queue("", [job(f"a{one}", 0, one) for one in PRIORITIES]), "aurgent ahigh anormal"),
)
def test_queue_admits_builds_in_order_up_to_limits(line, begin):
    assert names(line.admissible()) == begin
    assert (line.position(begin.split()[0])["position"], line.position("a-runs-0")) == (1, None)


@cases(("low", -15), ("normal", 0), ("high", 15), ("urgent", 60))
def test_priority_overtakes_by_fixed_minutes(priority, minutes):
    for seconds, order in ((60 * minutes - 1, "a2 a1"), (60 * minutes + 1, "a1 a2")):
        assert names(queue("", [job("a1"), job("a2", seconds, priority)]).order) == order


@cases(
    a_free_slot=(queue("aabb", []), "d", False, True),
    another_waits_for_it=(queue("aabb", many("c", 1)), "d", False, False),
    full=(queue("aaabb", many("c", 1)), "c", False, False),
    small_ones_pass=(queue("aaabb", many("c", 1)), "c", True, True),
    up_to_twice_their_own_limit=(queue("aaaaaabb", many("c", 1)), "a", True, False),
    up_to_twice_the_limit=(queue("aaabbcccdd", many("c", 1)), "e", True, False),
)
def test_new_build_needs_free_slot_unless_small(line, whose, small, room):
    assert line.has_capacity(whose, small=small) is room


def in_preview(jobs):
    return [replace(one, name=f"pr-{one.name}", function=FunctionId("a..pr-1", one.name)) for one in jobs]


def test_previews_do_not_use_up_the_slots_of_production():
    running = in_preview(job(f"a-runs-{number}", waits=False) for number in range(3))
    full = queue("", running)
    assert (full.has_capacity("a"), full.has_capacity("a..pr-2")) == (True, False)
    assert not queue("aaa", []).has_capacity("a..pr-2")

    line = queue("", [*running, *in_preview(many("a", 3)), job("a-late", 600)])
    assert (names(line.admissible()), line.position("a-late")["position"]) == ("a-late", 1)
    assert line.rejection_reason("a") is None
    assert "queued builds in stages of tenant a: 3 (limit 3)" in line.rejection_reason("a..pr-2")


def test_queue_limits_per_tenant_and_total():
    half, full = queue("aaa", many("a", 5)), queue("", [one for whose in "abcde" for one in many(whose, 2)])
    assert half.rejection_reason("b") is None
    assert "queued builds of tenant a: 5 (limit 5); running builds: 3 (limit 5)" in half.rejection_reason("a")
    assert "queued builds: 10 (limit 10); running builds: 0 (limit 5)" in full.rejection_reason("z")


@cases(
    never_another_repository=([start(), built(image_uri="elsewhere.test/evil:1")], f"{REPOSITORY}@{DIGEST}"),
    with_a_port_and_no_tag=([built(image_uri="r.test:5000/lambdas")], f"r.test:5000/lambdas@{DIGEST}"),
)
def test_image_is_deployed_by_digest(steps, name):
    assert Function().after(steps).revision.image == name


@cases(
    a_first_image=(factories.absent(), image(), "skipped", OTHER),
    a_newer_image=(healthy_state(), image(), "skipped", OTHER),
    other_settings=(healthy_state(), configure(min_scale=1), "service_created", f"{REPOSITORY}@{DIGEST}"),
)
def test_late_success_keeps_newer_image(before, since, status, runs):
    after = Function(before).after(start(), 2200, failed(reason="lost"), 2300, since, built(time=at(100)))
    assert (after.reply.status, after.revision.image) == (status, runs)


@cases(
    equal_ids=([start("v1", build_id="nightly"), start("v2", build_id="nightly")], False),
    before_the_deadline=([start(), 2099, start()], True),
    after_the_deadline=([start(), 2100, start()], False),
    a_retry=([start(), start(retry=True)], True),
)
def test_request_joins_matching_build_until_lost(steps, joins):
    first, second = Function().after(steps).replies
    assert (second.status, second.fields["job_name"] == first.fields["job_name"]) == ("started", joins)


def test_failed_build_is_recorded_until_reverted():
    broken = Function().after(start("v1"), built(), start("bad"), failed(exit_code=137, log_tail=LOG))
    build = broken.state.build
    assert (build.reason, build.exit_code, build.has_job, build.log_tail) == ("oom", 137, False, LOG[-4096:])
    after = broken.after(start("v1"))
    assert after.reply.status == "skipped"
    assert (after.state.build.status, after.revision.number) == ("superseded", 1)


@cases(factories.absent(), factories.running(), factories.updating(), factories.broken())
def test_forecast_matches_build_result(before):
    request = factories.ready(deploy(configuration=Configuration(max_scale=50), canary=(10, 50)), "v2")
    state, _ = decide(before, request, NOW)
    strict_policy = ScanSettings(severity="critical", missing="refuse")
    forecast = after_build(state, replace(request, scan_policy=strict_policy), NOW)
    real, then = Function(state).after(60, built()).state, forecast.deployment
    assert replace(real.deployment, image=state.build.image, deployed_at=NOW, cause=then.cause) == then
    assert replace(real.rollout, began_at=NOW) == forecast.rollout
    assert (forecast.configuration.max_scale, forecast.build.status) == (50, BuildStatus.SUCCEEDED)
    for other in (factories.delete(), factories.cancel(), factories.rollback()):
        assert after_build(state, EventInput(event=other), NOW) is state


def test_findings_keep_first_detection_time():
    def scan(count, name=f"{REPOSITORY}@{DIGEST}"):
        findings = (
            Finding(id=f"CVE-{number}", package="openssl", severity="HIGH") for number in range(count)
        )
        return ImageScanned(image=name, findings=tuple(findings))

    exposed = Function(factories.running()).after(scan(1))
    more = exposed.after(60, scan(2)).state.exposure
    assert exposed.after(60, scan(1), scan(2, "another")).state == exposed.state
    assert (more.found_at, len(more.findings)) == (NOW, 2)
    assert exposed.after(90, scan(0)).state.exposure is None
