"""Dry runs: events that return the plan of their changes and make none, and approvals of plans."""

import datetime

import pytest

from automation.errors import PlanOutdated, SourceNotFound
from automation.events.configuration import Configuration, Schedule
from automation.events.model import Notice
from automation.plans.code_changes import FileContent, diff_files, read_files
from automation.source.build_context import pack
from tests.automation.conftest import CODE, OTHER_DIGEST
from tests.automation.factories import approving, dry
from tests.automation.tables import cases, expect_error

NEWER, KINDS = CODE + b"# newer\n", ["ConfigMap", "Job", "Service", "ServiceAccount", "Trigger"]


def plan_of(world, event):
    before, plan = world.snapshot_all(), world.do(dry(event))
    assert (plan.status, world.snapshot_all()) == ("planned", before)
    return plan


def steps(plan):
    return {step["type"].rpartition(":")[2]: step for step in plan.fields["steps"]}


def test_first_build_plan_matches_result(world):
    plan = plan_of(world, world.build_start("e0"))
    fields = plan.fields
    job = steps(plan)["Job"]
    (planned,) = steps(plan)["Service"]["after"]["spec"]["template"]["spec"]["containers"]
    assert (plan.kind, fields["changes"]) == ("plan", {"create": 5})
    assert (fields["phase_before"], fields["phase_after"]) == ("absent", "building")
    assert (fields["steps"][0], job["op"], job["after"]["spec"]["backoffLimit"]) == (job, "create", 1)
    assert fields["reply"]["status"] == "started"
    assert job["id"] == f"knative-lambda-local/{fields['reply']['job_name']}"
    started = world.start("e0")
    world.complete(started)
    assert (started.fields["job_name"], sorted(steps(plan))) == (fields["reply"]["job_name"], KINDS)
    assert planned == world.container() | {"image": fields["reply"]["image_uri"]}


def test_plan_has_reasons_diffs_and_cost(world):
    done = world.roll_out()
    deletion = plan_of(world, world.delete())
    assert (deletion.fields["changes"], sorted(steps(deletion))) == ({"delete": 5}, KINDS)
    ten_pods = {"cores": 1.25, "gib": 1.875, "monthly_usd": 43.12}
    assert deletion.fields["demand"] == {"before": ten_pods, "after": None}
    world.put(NEWER)
    build = steps(plan_of(world, world.build_start()))
    assert [(kind, step["op"]) for kind, step in build.items()] == [("Job", "replace"), ("Service", "update")]
    assert build["Job"]["reason"] == "spec, metadata.name cannot be changed in place"
    result = world.build_complete(world.start(), image_digest=OTHER_DIGEST)
    (service,) = steps(plan_of(world, result)).values()
    (image,) = (
        difference
        for difference in service["differences"]
        if difference["path"].endswith("containers[0].image")
    )
    assert service["op"] == "update"
    assert image["before"] == done.fields["image_uri"]
    assert image["after"].endswith(OTHER_DIGEST)


async def test_notices_and_late_events_have_empty_plans(world):
    world.start(time=world.clock.now)
    before, event = world.snapshot_all(), world.build_start(time=world.clock.ago(minutes=5))
    late = (await world.send(dry(event))).fields
    assert (late["reply"]["status"], late["summary"], late["revision_after"]) == ("skipped", [], None)
    notice = await world.send(dry(Notice(meta=world.meta("job.start"), kind="job.start")))
    assert (notice.status, steps(notice)) == ("planned", {})
    with pytest.raises(SourceNotFound):
        world.do(dry(world.build_start(source_prefix="third-party/tp1/parser/p1/nowhere/")))
    assert world.snapshot_all() == before


@cases({}, {"build_limit": 5, "third_party_build_limit": 3})
def test_equal_events_share_plan_id(limits, make_world):
    world = make_world(**limits)
    plan, same = [plan_of(world, world.build_start()) for _ in range(2)]
    world.clock.forward(seconds=30)
    approval = approving(world.build_start(), plan)
    assert same.fields["plan_id"] == plan.fields["plan_id"]
    assert [world.do(approval).status for _ in range(2)] == ["started", "skipped"]
    assert world.cluster.kinds() == ["Job"]


def test_approval_uses_time_of_plan_check(world, monkeypatch):
    """A build may count as lost a moment later: then another would be started, which the plan did not say."""
    started, plan = world.start(), plan_of(world, world.build_start())
    passing, late = iter([world.clock.now] * 2), world.clock.now + datetime.timedelta(days=1)
    monkeypatch.setattr(type(world.clock), "__call__", lambda clock: next(passing, late))
    assert world.do(approving(world.build_start(), plan)).fields["job_name"] == started.fields["job_name"]


@cases(False, True)
def test_plan_approves_only_identical_change(runs, world):
    def event(id, mode="safe", code=NEWER, **more):
        configuration = Configuration(env=(("MODE", mode),), **more)
        return world.function_deploy(id, code={"parser.py": code}, configuration=configuration)

    def is_rejected(other, plan):
        before = world.snapshot_all()
        with expect_error(
            "send the event with dryrun to review the current plan, then approve it", PlanOutdated
        ):
            world.do(approving(other, plan))
        return world.snapshot_all() == before

    if runs:
        world.roll_out()
    plan, data = plan_of(world, event("a")), {"HANDLER_EVENT": "data"}
    before = {"env": data} if runs else {}
    assert plan.fields["configuration"] == {"before": before, "after": {"env": data | {"MODE": "safe"}}}
    schedules = (Schedule(name="s", cron="@daily"),)
    for other in ({"mode": "risky"}, {"max_scale": 50}, {"schedules": schedules}, {"code": CODE + b"#"}):
        assert is_rejected(event("a", **other), plan)
    assert is_rejected(event("c", "c"), plan_of(world, event("b", "b"))), "values that equal ids count"
    assert world.do(approving(event("d"), plan)).status == "started"
    assert is_rejected(event("a"), plan)


TEXT = b"one\ntwo\nthree\n"


def compared(before, after):
    def context(data, dockerfile):
        files = {"Dockerfile": dockerfile, **({} if data is None else {"code/a": data})}
        with pack((path, len(data), [data]) for path, data in files.items())[1] as archive:
            return read_files(archive, "parser.handler")

    return diff_files(context(before, b"FROM x"), context(after, b"FROM y"))


@cases(
    (TEXT, TEXT, []),
    (TEXT, None, [("removed", 0, 3)]),
    (None, TEXT, [("new", 3, 0)]),
    (TEXT, b"one\nthree\nfour\n", [("changed", 1, 1)]),
    (TEXT, TEXT.replace(b"\n", b"\r\n"), [("changed", 0, 0)]),
    (b"\x89PNG\xff", b"\x89PNG\xfe", [("changed", None, None)]),
    long=(TEXT, b"x" * 2**20, [("changed", None, None)]),
)
def test_lists_changed_files_with_line_counts(before, after, changes):
    assert [(change.change, change.added, change.removed) for change in compared(before, after)] == changes


def test_regenerated_file_is_not_compared_and_does_not_hide_other_edits():
    def files(word):
        generated = "".join(f"{number}\n{word}{number}\n" for number in range(2500))
        edited = "".join(f"{number}\n" for number in range(9000)) + word
        return {"a": FileContent(word, generated), "b": FileContent(word, edited)}

    assert [change.added for change in diff_files(files("old"), files("new"))] == [None, 1]


def test_plan_says_what_is_served_and_flags_a_change(world):
    def serves_lines(command):
        files = {"shop.py": b"app = Flask('a')\nadmin = Flask('b')\n"}
        event = world.function_deploy(code=files, handler=f"web: gunicorn {command}")
        lines = [line for line in plan_of(world, event).fields["summary"] if line["about"] == "serves"]
        return event, [(line["text"], line.get("attention", False)) for line in lines]

    event, lines = serves_lines("shop:app")
    assert lines == [("shop:app, which spec.runtime.command names", False)]
    world.complete(world.do(event))
    assert serves_lines("shop:app")[1] == []
    assert serves_lines("shop:admin")[1] == [("shop:admin, which spec.runtime.command names", True)]
