"""Plans: the approval rules that they match, their IDs, their summaries and who may approve them."""

from dataclasses import replace

from automation.events.configuration import Configuration, FailureLimit, RolloutPolicy
from automation.events.job_limits import JobLimits
from automation.events.model import FunctionId
from automation.functions import plan_model, plan_permissions
from automation.functions.approval_policy import is_same_person, matching_rules
from automation.functions.plan_ids import plan_contents, plan_id
from automation.functions.plan_model import CodeChange, Demand, FileChange, Plan, Step
from automation.functions.plan_summary import summarize_plan
from automation.functions.state import Author, BuildStatus, HandledEvent, Rollout
from components.manifests.function_connections import labels
from components.settings.approval_rules import parse
from tests.automation import factories
from tests.automation.factories import NOW
from tests.automation.tables import cases


def step(op="replace", kind="Service", before=None, after=None):
    return Step(op=op, type=f"kubernetes:v1:{kind}", name="n", id="i", before=before or {}, after=after or {})


def service(max_scale=1, cpu="1", memory="1Gi", least=0, containers=1, reaches=(), **container):
    """Return the Knative Service of a function with so many pods."""
    scale = {
        "autoscaling.knative.dev/min-scale": str(least),
        "autoscaling.knative.dev/max-scale": str(max_scale),
    }
    container["resources"] = {"requests": {"cpu": cpu, "memory": memory}}
    spec = {"containers": [container] * containers}
    template = {"metadata": {"annotations": scale, "labels": labels(reaches)}, "spec": spec}
    return {"apiVersion": "serving.knative.dev/v1", "kind": "Service", "spec": {"template": template}}


def plan(*steps, **fields):
    return Plan(version="1", steps=steps, **fields)


def updating(before, after):
    return plan(step("update", before=before, after=after))


def with_jobs(before, after, *steps):
    """Return a plan that changes the limits of ten Jobs at once, beside instances with two cores."""
    return plan(*steps, jobs=(before, after), jobs_at_once=10, running=Demand(cores=2, gib=1))


ROLE = {"eks.amazonaws.com/role-arn": "arn:aws:iam::1:role/r"}
BOUND = {"kind": "ServiceAccount", "metadata": {"name": "a", "annotations": ROLE}}
ONE, FOUR = JobLimits(), JobLimits(cpu="4", memory="8Gi", devices=(("nvidia.com/gpu", 1),))
NOTHING, TWO_STEPS, MORE_JOBS = plan(), plan(step(), step("create", "Job")), with_jobs(ONE, FOUR)


@cases(
    ('"steps": ["replace"]', plan(step()), True),
    ('"steps": ["replace"]', plan(step("update")), False),
    ('"steps": ["replace"], "kinds": ["Service"]', plan(step(kind="Job"), step("update")), False),
    ('"kinds": ["Service"]', plan(step("create")), True),
    ('"kinds": ["Service"]', NOTHING, False),
    ('"more_than": 1.0', plan(step()), False),
    ('"more_than": 1', TWO_STEPS, True),
    ('"more_than": 1, "kinds": ["Job"]', TWO_STEPS, False),
    ('"rights": "widened"', plan(step(after=BOUND)), True),
    ('"rights": "widened"', plan(step(before=BOUND)), False),
    ('"rights": "widened"', updating(BOUND, BOUND), False),
    ('"rights": "widened", "steps": ["delete"]', plan(step(after=BOUND)), False),
    ('"cores_above": 1', plan(step("create", after=service(5, "250m"))), True),
    ('"gib_above": 1', plan(step("create", after=service(containers=2))), True),
    ('"cores_above": 1.25', plan(step("create", after=service(5, "225m"))), False),
    ('"cores_above": 1', updating(service(9), service(9)), False),
    ('"cores_above": 1', plan(step("delete", before=service(9))), False),
    ('"cores_above": 1', plan(step(after=BOUND)), False),
    ('"gib_above": 2', updating(service(2), service(3)), True),
    ('"gib_above": 2, "cores_above": 9', updating(service(2), service(3)), False),
    ('"monthly_usd_above": 100', plan(step("create", after=service(4))), True),
    ('"monthly_usd_above": 200', plan(step("create", after=service(4))), False),
    ('"runs_above": 1', plan(step(), runs={2: 1}), False),
    ('"runs_above": 1', plan(step(), runs={2: 1, 3: 1}), True),
    ('"cores_above": 41', MORE_JOBS, True),
    ('"cores_above": 42', MORE_JOBS, False),
    ('"gib_above": 80', with_jobs(None, FOUR), True),
    ('"monthly_usd_above": 1000', with_jobs(None, FOUR), True),
    ('"cores_above": 1', with_jobs(FOUR, ONE), False),
    ('"cores_above": 1', with_jobs(FOUR, FOUR), False),
    ('"cores_above": 41', with_jobs(FOUR, FOUR, *updating(service(1, "100m"), service(2)).steps), True),
    ('"more_than": 0', MORE_JOBS, True),
    ('"kinds": ["Job"]', MORE_JOBS, False),
    ('"steps": ["delete"]', MORE_JOBS, False),
)
def test_rule_matches_when_all_conditions_hold(when, planned, trips):
    assert matching_rules(parse(f'[{{"name": "r", "when": {{{when}}}}}]'), planned) == ("r",) * trips


def test_demand_covers_all_containers_at_max_scale():
    demand = plan_model.service_demand(service(4, "250m", "512Mi", least=1, containers=2))
    assert (demand.cores, demand.gib, demand.always) == (2.1, 4.25, 0.25)
    assert demand.as_json()["monthly_usd"] == round(demand.monthly_usd, 2) > 0
    assert plan_model.service_demand({"apiVersion": "v1", "kind": "Service", "spec": {}}) is None


READS = {"rules": [{"verbs": ["get", "list"], "resources": ["pods"]}]}
SECRET = {"apiGroups": [""], "resources": ["secrets"], "verbs": ["get"], "resourceNames": ["s"]}
METRICS = {"nonResourceURLs": ["/metrics"], "verbs": ["get"]}
ACCOUNT = {"kind": "ServiceAccount", "name": "f", "namespace": "ns"}
BINDS = {"roleRef": {"kind": "Role", "name": "admin"}, "subjects": [ACCOUNT]}


@cases(
    ("Role", READS, ["Role ns/reader: get pods", "Role ns/reader: list pods"]),
    ("RoleBinding", BINDS, ["ServiceAccount ns/f: has Role admin by RoleBinding ns/reader"]),
    ("ClusterRole", {"rules": [METRICS]}, ["ClusterRole ns/reader: get /metrics"]),
    ("ServiceAccount", BOUND, ["ServiceAccount a: takes on arn:aws:iam::1:role/r"]),
    ("Role", {"rules": [SECRET | {"apiGroups": ["a"]}]}, ["Role ns/reader: get secrets.a named s"]),
    ("ConfigMap", {}, []),
)
def test_permissions_are_listed_by_holder(kind, fields, rights):
    manifest = {"kind": kind, "metadata": {"name": "reader", "namespace": "ns"}, **fields}
    assert list(map(str, plan_permissions.granted_permissions(manifest))) == rights


def test_plan_lists_gained_and_lost_permissions():
    shown = updating(service(reaches=["mail"]), service(reaches=["orders-db"])).as_json()
    assert shown["rights_gained"] == ["Service : reach orders-db"]
    assert shown["rights_lost"] == ["Service : reach mail"]


def test_code_diff_is_size_limited():
    changes = (("@@", "+" + "x" * 200_000), ("@@", "+1"), None)
    code = CodeChange(since=3, files=tuple(FileChange(path="a", change="new", lines=one) for one in changes))
    shown = [(one["lines"], one["added"]) for one in code.as_json()["files"]]
    assert shown == [(None, 1), (["@@", "+1"], 1), (None, None)]


GROWN = factories.with_three_revisions()
REFUSED = HandledEvent(source="s", id="e", type="t", at=NOW, status="rejected")


def id_of(before=GROWN, after=GROWN, planned=NOTHING, code=None, canary=()):
    return plan_id(before.function, plan_contents(before, after, planned, code, canary))


def test_plan_id_depends_only_on_visible_changes():
    ids = [
        id_of(),
        id_of(after=factories.with_spec(GROWN, configuration=Configuration(max_scale=9))),
        id_of(after=replace(GROWN, rollout=Rollout(policy=RolloutPolicy(), percent=40, began_at=NOW))),
        id_of(before=replace(GROWN, build=factories.build("v2"))),
        id_of(before=replace(GROWN, handled=(REFUSED,))),
        id_of(planned=updating(service(), service(cpu="2"))),
        id_of(code=["digest"]),
        id_of(*[replace(GROWN, function=FunctionId("other", "p1"))] * 2),
        id_of(canary=(10,)),
        id_of(canary=(10, 50)),
    ]
    assert len(set(ids)) == len(ids)
    assert id_of(planned=updating(service(), service(readinessProbe={"periodSeconds": 1}))) == id_of()


def fourth(rollout=None, **fields):
    """Return the state with a fourth revision."""
    rollout = Rollout(**{"policy": RolloutPolicy(), "stable": 3, "began_at": NOW, **(rollout or {})})
    newest = replace(GROWN.deployment, number=4, **fields)
    return replace(GROWN, deployment=newest, previous=GROWN.deployments, rollout=rollout)


def summary_lines(after=GROWN, before=GROWN, planned=NOTHING, code=None):
    """Return the lines of a summary; those that ask for attention end with an exclamation mark."""
    lines = summarize_plan(before, after, after, planned, code)
    return [f"{line.about}: {line.text}{'!' * line.attention}" for line in lines]


POLICY = RolloutPolicy(steps=(10, 50), pause_seconds=600, failures=FailureLimit(percent=5))
ALL, TENTH = (f"traffic: revision 4 receives {one} traffic in place of revision" for one in ("all", "10% of"))
IN_STEPS = (
    "then 50%, then 100%, 10 minutes per step; it is rolled back automatically if too many invocations fail"
)
DELETES, CANCELS = "deletes: the function (revision 3)", "queued runs are cancelled, and running ones finish"
FIRST, BUILDING = replace(GROWN, deployment=GROWN.previous[0]), replace(GROWN, build=factories.build("v4"))
RUNS, CONFIG = plan(runs={2: 40, 1: 1}), plan(step("update", "ConfigMap"))
CONTINUED = "runs: durable runs finish on the revision they started on: 1 on revision 1, 40 on revision 2"
ABORTED = "replaces: build build-1, which is aborted"
BACK = "back to: revision 1, deployed 2026-01-31 11:56 UTC by Ada (ticket 42)"
EXPLAINED = replace(GROWN.previous[0], reason="ticket 42")
ADAS = replace(GROWN, previous=(EXPLAINED,), authors=(Author(revision=1, name="Ada"),))
NEWER, ENDED = factories.build("v5", job="another"), factories.build("v4", BuildStatus.SUCCEEDED)


@cases(
    ({"after": fourth()}, [f"{ALL} 3"]),
    ({"after": fourth({"percent": 10, "steps": (50,), "policy": POLICY})}, [f"{TENTH} 3, {IN_STEPS}"]),
    ({"after": fourth({"percent": 10})}, [f"{TENTH} 3, then 100%, promoted manually"]),
    ({"after": fourth({"stable": 2})}, [f"{ALL} 2", "traffic: revision 3 receives no more traffic"]),
    ({"after": fourth(restored=1), "before": ADAS}, [f"{ALL} 3", BACK]),
    (
        {"after": FIRST, "before": factories.absent()},
        ["traffic: revision 1 (the first revision) receives all traffic"],
    ),
    ({"after": factories.deleted()}, [DELETES]),
    (
        {"after": factories.deleted(), "before": factories.with_spec(GROWN, jobs=ONE)},
        [f"{DELETES}; {CANCELS}"],
    ),
    ({"after": factories.deleted(), "planned": RUNS}, [DELETES, "runs: 41 durable runs are stopped"]),
    ({"planned": RUNS}, [CONTINUED]),
    ({"after": replace(GROWN, build=NEWER), "before": BUILDING}, [ABORTED]),
    ({"after": replace(GROWN, build=ENDED), "before": BUILDING}, []),
    ({"planned": plan(step(kind="Job"))}, ["objects: Job i: reapplied by the platform"]),
    ({"planned": CONFIG}, ["objects: ConfigMap i: reapplied by the platform"]),
)
def test_summary_covers_traffic_builds_runs_and_objects(change, lines):
    assert [line.rstrip("!") for line in summary_lines(**change)] == lines


EDITED = FileChange(path="a.py", change="changed", lines=("@@", "+1", "+2", "-1"))
BINARY = FileChange(path="b.bin", change="new", lines=None)


@cases(
    ({"files": (EDITED, BINARY)}, "2 files, +2 \N{MINUS SIGN}1: a.py, b.bin (new, lines not compared)"),
    ({"files": (EDITED,) * 7}, "7 files, +14 \N{MINUS SIGN}7: a.py, a.py, a.py, a.py, a.py and 2 more"),
    ({"unknown": "it is gone"}, "cannot compare: it is gone"),
    ({}, "unchanged"),
)
def test_summary_counts_code_changes(change, line):
    assert summary_lines(fourth(), code=CodeChange(since=3, **change))[1] == f"code: {line}"


def reading(secret):
    reference = {"secretKeyRef": {"name": secret, "key": "token"}}
    return service(env=[{"name": "KEY", "valueFrom": reference}, {"name": "MODE", "value": "fast"}])


SAME, READ = "at most $33.79 per month, unchanged", "permission to read key token of Secret {}".format


@cases(
    (reading("old"), reading("new"), [f"gains {READ('new')}!", f"loses {READ('old')}", SAME]),
    (service(), service(reaches=["orders-db"]), ["gains permission to reach orders-db!", SAME]),
    (service(), service(cpu="2"), ["at most $63.36 per month, $29.57 more than now!"]),
    (service(), service(least=1), ["at least $33.79 per month, $33.79 more than now!", SAME]),
    (service(least=1), service(), ["at least $0.00 per month, $33.79 less than now", SAME]),
)
def test_increased_permissions_and_cost_are_flagged(before, after, lines):
    assert [line.partition(": ")[2] for line in summary_lines(planned=updating(before, after))] == lines


@cases(
    case=(["Ann.Lee@example.com"], ["ann.lee@example.com"], True),
    spaces=([" ann "], ["ann"], True),
    an_accent_of_its_own=(["Jose\u0301"], ["jos\u00e9"], True),
    case_with_other_letters=(["stra\u00dfe"], ["STRASSE"], True),
    one_of_several=(["user-1", "ann@example.com"], ["ann@example.com"], True),
    others=(["ann"], ["bob", "eve"], False),
    a_part=(["ann"], ["ann@example.com"], False),
    no_name=([""], ["", "ann"], False),
)
def test_person_names_are_normalized(some, others, are_one):
    assert (is_same_person(some, others), is_same_person(others, some)) == (are_one, are_one)
