"""Tests which changes get a replay test, and how the verdict decides the rollout."""

import dataclasses
import json

import pytest

from automation.assembly.tasks import create_replay_test_watcher
from automation.errors import InvalidEvent
from automation.events.configuration import Configuration, Durable
from automation.events.model import FunctionPromote, Sender
from automation.functions.inputs import ReplayTestEnded
from automation.functions.replay_verdicts import Verdict, group_findings
from automation.functions.status import status_of
from automation.functions.texts import describe_intent
from automation.runs.invocation_records import InvocationRecord
from automation.runs.record import TriggeringEvent, milliseconds
from components.settings.approval_rules import GateSettings
from tests.automation.conftest import World
from tests.automation.factories import dry
from tests.automation.tables import cases

NEW_CODE = b"def handler(event):\n    return 2\n"
IMAGE = "registry.test/knative-lambda-tenants-local/tp1/other:1"
OTHER_DIGEST = "sha256:" + "b" * 64
GATE = json.dumps([{"name": "answers", "when": {"calls_differ_above": 1}}])
SAME, DIFFERS = ("same", ""), ("differs", "total")
VERDICTS = {
    "same": Verdict(groups=group_findings([SAME, ("mended", "KeyError")])),
    "one differs": Verdict(groups=group_findings([SAME, DIFFERS])),
    "two are harmed": Verdict(
        groups=group_findings([DIFFERS, ("fails", "KeyError: 'vat' in parser.py, line 8")])
    ),
    "one is not judged": Verdict(groups=group_findings([SAME, ("unjudged", "needs a database")])),
    "slower": Verdict(groups=group_findings([SAME]), slower="40 ms instead of 1 ms"),
    "no calls": Verdict(unjudged="no recorded invocation includes its event"),
    "does not start": Verdict(failure="the new code does not start: No module named 'cgi'"),
}


class ReplayTestWorld(World):
    """A function whose first revision is running."""

    async def begin(self, rules=""):
        self.put()
        await self.deploy()
        self.ready()
        self.parts.gates.__init__(GateSettings(rules=rules), self.parts.plans)
        return self

    async def change(self, **fields):
        """Build different code, and return the reply to the build's completion event."""
        self.put(NEW_CODE)
        started = await self.send(self.function_deploy(source_prefix="third-party/tp1/parser/p1/", **fields))
        return await self.send(self.build_complete(started, image_digest=OTHER_DIGEST))

    def end(self, verdict):
        self.automation.updates.process_observation(
            self.function, ReplayTestEnded(id=self.describe()["trial"]["id"], verdict=verdict)
        )

    def promotion(self, replay_test="", by="ann"):
        meta = dataclasses.replace(self.meta("function.promote"), sender=Sender(name=by))
        return FunctionPromote(
            meta=meta, function=self.function, replay_test=replay_test or self.describe()["trial"]["id"]
        )

    @property
    def stands(self):
        description = self.describe()
        return description["revision"], (description["trial"] or {}).get("status")


@pytest.fixture
async def world(tmp_path):
    world = ReplayTestWorld(tmp_path)
    yield world
    await world.automation.close(5)


@pytest.mark.parametrize(
    ("verdict", "if_asked", "at_a_gate"),
    [
        ("same", 2, 2),
        ("one differs", 1, 2),
        ("two are harmed", 1, 1),
        ("one is not judged", 1, 1),
        ("slower", 1, 2),
        ("no calls", 1, 1),
        ("does not start", 1, 1),
    ],
)
@pytest.mark.parametrize("is_asked", [True, False])
async def test_verdict_decides_which_revision_runs(world, is_asked, verdict, if_asked, at_a_gate):
    await world.begin("" if is_asked else GATE)
    assert (await world.change(tries=is_asked)).status == "held"
    assert (world.stands, len(world.jobs.all)) == ((1, "running"), 1)
    world.end(VERDICTS[verdict])
    revision = if_asked if is_asked else at_a_gate
    assert world.stands == (revision, "waiting" if revision == 1 else "rolled_out")


@cases(
    ({"image": IMAGE}, "held", (1, "running")),
    ({"has_source": False, "configuration": Configuration(env=(("A", "1"),))}, "held", (1, "running")),
    ({"has_source": False, "configuration": Configuration(max_scale=3)}, "updated", (2, None)),
    ({"image": IMAGE, "configuration": Configuration(durable=Durable())}, "held", (1, "waiting")),
)
async def test_replay_tests_changes_that_can_affect_responses(fields, status, stands, world):
    await world.begin()
    assert (await world.send(world.function_deploy(tries=True, **fields))).status == status
    assert world.stands == stands


@cases(
    ({"image": IMAGE}, True),
    ({"has_source": False, "configuration": Configuration(max_scale=3)}, False),
    ({"image": IMAGE, "configuration": Configuration(durable=Durable())}, False),
)
async def test_plan_reports_whether_replay_test_applies(fields, can_be_tried, world):
    await world.begin()
    assert (await world.send(dry(world.function_deploy(**fields)))).fields["can_be_tried"] is can_be_tried


async def test_hint_for_durable_function_names_it(world):
    await world.begin()
    durable = Configuration(durable=Durable())
    await world.send(world.function_deploy(tries=True, image=IMAGE, configuration=durable))
    (condition,) = status_of(world.describe()).conditions
    assert f"`kn-lambda runs check {world.function}` replays their runs" in condition.line


async def test_replay_test_requires_request_and_running_revision(world):
    assert (await world.change(tries=True)).status == "service_created"
    assert (await world.send(world.function_deploy(image=IMAGE))).status == "service_created"


async def test_promotion_requires_test_id_and_keeps_author(world):
    await world.begin()
    world.put(NEW_CODE)
    event = world.function_deploy(
        source_prefix="third-party/tp1/parser/p1/", tries=True, id="wanted", canary=(10,)
    )
    started = await world.send(
        dataclasses.replace(event, meta=dataclasses.replace(event.meta, sender=Sender(name="bo")))
    )
    await world.send(world.build_complete(started, image_digest=OTHER_DIGEST))
    world.end(VERDICTS["one differs"])
    (condition,) = status_of(world.describe()).conditions
    expected_line = (
        "a change is blocked by its replay test: "
        "of the last 2 invocations, 1 returns the same response, 1 differs (total)"
    )
    assert condition.line == expected_line
    await world.send(dataclasses.replace(world.promotion(), replay_test=""))
    with pytest.raises(
        InvalidEvent,
        match=r"tp1/p1 has no change waiting in replay test 00000000; the open replay test is .*",
    ):
        await world.send(world.promotion("00000000"))
    assert world.stands == (1, "waiting")
    await world.send(world.promotion())
    description = world.describe()
    assert (world.stands, description["revisions"][0]["by"]) == ((2, "rolled_out"), "bo")
    assert description["rollout"]["percent"] == 10


@cases("two are harmed", "one is not judged", "no calls", "does not start", None)
async def test_gated_promotion_waits_for_approval(verdict, world):
    await world.begin(GATE)
    await world.change()
    if verdict:
        world.end(VERDICTS[verdict])
    event = world.promotion()
    pending_approval = await world.send(event)
    assert (pending_approval.status, pending_approval.fields["gates"], world.stands[0]) == (
        "parked",
        ["answers"],
        1,
    )
    assert pending_approval.fields["summary"][-1]["text"] == (
        VERDICTS[verdict].text if verdict else "the replay test has not finished"
    )
    meta = dataclasses.replace(
        event.meta, plan_id=pending_approval.fields["plan_id"], sender=Sender(name="cy", approves=True)
    )
    await world.send(dataclasses.replace(event, meta=meta))
    assert (world.stands, world.describe()["revisions"][0]["revision"]) == ((2, "rolled_out"), 2)


@cases(lambda w: w.rollback("1"), lambda w: w.build_start(force=True))
async def test_new_change_discards_replay_test_and_job(other, world):
    await world.begin()
    await world.change(tries=True)
    reply = await world.send(other(world))
    world.end(VERDICTS["same"])
    assert (world.stands, "replaces the change" in reply.fields["notes"][0]) == ((1, "dropped"), True)
    watcher(world).run_once()
    assert world.jobs.all == {}


async def test_keeping_the_running_revision_says_what_it_discards(world):
    await world.begin()
    await world.change(tries=True)
    world.end(VERDICTS["one differs"])
    plan = await world.send(dry(world.rollback("1")))
    reply = await world.send(world.rollback("1"))
    assert describe_intent("io.knative.lambda.command.function.rollback", plan.fields) == "keep revision 1"
    assert reply.message.endswith("the change in its replay test is discarded")


def watcher(world):
    return create_replay_test_watcher(world.parts, world.automation.updates.process_observation)


def terminated_status(code, message=""):
    return {"state": {"terminated": {"exitCode": code, "reason": "Error", "message": message}}}


CRITICAL = terminated_status(78, '{"level":"critical","message":"no cgi","logger":"wrapper"}\n')
FAILED = {"kind": "fails", "what": "KeyError", "stack": '  File "/app/code/a.py", line 8, in f'}
FAILED["is_doubted"] = False
NO_START = "inconclusive: the current code does not start without network access and Secrets"


@cases(
    ({"old": {"ready": True}}, None, None),
    ({"new": CRITICAL}, None, None),
    ({"old": {"ready": True}, "new": CRITICAL}, None, "the new code does not start: no cgi"),
    ({"old": CRITICAL, "new": CRITICAL}, None, f"{NO_START}: no cgi"),
    (
        {"guard": terminated_status(1, "it has a network")},
        None,
        "the replay test could not run: it has a network",
    ),
    ({"caller": terminated_status(0)}, None, "the replay test could not run: its report is missing"),
    (
        {"caller": terminated_status(0)},
        {"silent": "new"},
        "the new code does not start: it does not listen on its port",
    ),
    (
        {"caller": terminated_status(0)},
        {"calls": [FAILED], "slower": ""},
        "the last invocation fails: KeyError in a.py, line 8",
    ),
    (
        {"caller": terminated_status(0)},
        {"calls": [FAILED | {"stack": 5}], "slower": ""},
        "the replay test could not run: TypeError",
    ),
)
async def test_verdict_comes_from_pod_status_and_report(containers, report, text, world):
    await world.begin()
    sample = {"headers": {}, "body": "{}", "mask": []}
    call = InvocationRecord(
        at=milliseconds(world.clock()),
        ms=1,
        event=TriggeringEvent(id="1", source="s", type="t"),
        sample=sample,
    )
    world.parts.invocation_history.append(world.recorded, [call])
    await world.change(tries=True)
    watcher(world).run_once()
    ((name, job),) = world.jobs.all.items()
    job["status"].clear()
    statuses = [{"name": container, "state": {}, **status} for container, status in containers.items()]
    world.jobs.pods[name] = {"metadata": {"name": name}, "status": {"containerStatuses": statuses}}
    world.jobs.answers[name] = report and json.loads(json.dumps(report))
    watcher(world).run_once()
    assert (world.describe()["trial"]["verdict"] or {}).get("text") == text
    assert bool(world.jobs.all) == (not text)
