"""`kn-lambda upgrade` against the real control plane, whose builds and replay tests the tests finish."""

import json
from dataclasses import replace
from datetime import UTC, datetime
from types import SimpleNamespace

import pytest

from automation.errors import InvalidEvent, SourceDenied, Suspended
from automation.events.model import BuildComplete, BuildFailed, BuildStart, FunctionDeploy, FunctionId
from automation.events.stored_data import FOLDER
from automation.functions.inputs import ReplayTestEnded, RolloutObserved
from automation.functions.replay_verdicts import Group, Verdict
from automation.runs.invocation_records import InvocationRecord
from automation.runs.record import TriggeringEvent, milliseconds
from automation.source import language_versions
from kn_lambda.commands import upgrade
from kn_lambda.errors import Exit
from tests.automation.factories import verified
from tests.kn_lambda.cli_helpers import commit, containing, write_files
from tests.service.clients import error_text
from tests.service.messages import TYPE_PREFIX
from tests.service.rest_harness import client_of
from tests.service.test_releases import GATE, Platform, app, handler  # noqa: F401
from tests.service.test_stages import send
from tests.support.stored_events import delivery_headers, key_of

OLD, NEW = "python3.11", "python3.14"
ONE, TWO = FunctionId("acme", "one"), FunctionId("acme", "two")
SAME, DIFFERS = (Verdict(groups=(Group(kind=kind, calls=1, what="total"),)) for kind in ("same", "differs"))
UPDATE = f"{TYPE_PREFIX}command.service.update"
WEB = {"one/function.yaml": "spec: {http: {}}"}


class Fleet(Platform):
    """Each pause of the command lets the platform take one step."""

    def __init__(self, folder, **options):
        super().__init__(folder, **options)
        self.clock.now = datetime.now(UTC)
        self.verdicts, self.broken, self.peak = {}, set(), 0

    async def deploy_old(self, flags=f"--runtime {OLD}"):
        await self.deploy_all(flags)
        for function in self.parts.function_list.ids():
            event, sample = (
                TriggeringEvent(id="1", source="test", type="order"),
                {"headers": {}, "body": "{}", "mask": []},
            )
            record = InvocationRecord(at=milliseconds(self.clock.now), ms=1, event=event, sample=sample)
            self.parts.invocation_history.append(self.parts.state(function), [record])

    async def upgrade(self, flags=f"--to {NEW}", status=Exit.DONE):
        report = json.loads((await self.kn(f"upgrade {flags} --yes -o json", status)).out)
        return {each["name"].partition("/")[2]: each for each in report["functions"]}

    async def request(self, name="acme/one", number=1, **spec):
        """Send the event of an upgrade."""
        source = {"type": "revision", "revision": {"number": number}}
        runtime = {"language": "python", "version": "3.14"}
        return await send(self, UPDATE, name, {"spec": {"source": source, "runtime": runtime, **spec}})

    def step(self):
        states = [self.parts.state(function) for function in self.parts.function_list.ids()]
        self.peak = max(self.peak, sum(state.build is not None and state.build.is_live for state in states))
        for state in states:
            function, test = state.function, state.replay_test
            if function in self.broken and state.build.is_live:
                failure = BuildFailed(meta=self.meta("build.failed"), function=function, message="no index")
                self.do(verified(failure))
            elif test and test.is_running:
                ended = ReplayTestEnded(id=test.id, verdict=self.verdicts.get(function, SAME))
                self.automation.updates.process_observation(function, ended)
            elif state.rollout and state.rollout.step_at and not state.rollout.has_arrived:
                self.clock.forward(seconds=60)
                self.ready(function)
        self.settle()

    def runtime(self, name="acme/one"):
        return self.state(name).deployment.spec.image_runtime


@pytest.fixture
def start(app, make, terminal, monkeypatch):  # noqa: F811
    async def start(**options):
        world = make(Fleet, holder="name=ann rights=deploy", **options)
        world.run_cli, world.folder_of_app = await terminal(world), app
        clock = SimpleNamespace(sleep=lambda _: world.step(), monotonic=upgrade.time.monotonic)
        monkeypatch.setattr(upgrade, "time", clock)
        return world

    return start


@pytest.fixture
async def world(start):
    return await start()


@pytest.fixture
def write(app):  # noqa: F811
    return lambda files: write_files(app, files)


def results(report):
    return {name: each["result"] for name, each in report.items()}


async def test_upgrade_rolls_out_what_responds_as_before_and_a_second_run_builds_nothing(world):
    commit(world.folder_of_app, "First version")
    await world.deploy_old()
    world.verdicts[TWO], before = DIFFERS, world.state("acme/one")

    assert results(await world.upgrade(f"--to {NEW} --dry-run")) == {"one": "planned", "two": "planned"}
    assert world.state("acme/one") == before
    report = await world.upgrade(f"--to {NEW} --parallel 1", Exit.WAITS)

    one, two = world.state("acme/one"), world.state("acme/two")
    assert (results(report), world.peak) == ({"one": "upgraded", "two": "blocked"}, 1)
    assert (report["one"]["verified"], report["two"]["reason"]) == (True, containing("differs (total)"))
    assert (world.runtime(), world.runtime("acme/two"), one.build.priority) == (NEW, OLD, "low")
    assert (one.author_of(2).commit, one.configuration) == (before.author_of(1).commit, before.configuration)
    assert f"the upgrade to {NEW} is blocked" in (await world.kn("describe two")).out
    assert await world.upgrade(status=Exit.WAITS) == report
    assert (world.state("acme/one"), world.state("acme/two")) == (one, two)
    world.verdicts.clear()
    assert results(await world.upgrade(f"--to {NEW} --retry")) == {"one": "upgraded", "two": "upgraded"}
    assert world.state("acme/one") == one


@pytest.mark.parametrize(
    ("error", "result", "status"),
    [(Suspended, "skipped", Exit.DONE), (SourceDenied, "failed", Exit.UNREACHABLE)],
)
async def test_rejection_is_the_result_of_one_function(error, result, status, world, monkeypatch):
    def check_spec(event, settings):
        if event.function == ONE:
            raise error("not this one")
        return event

    await world.deploy_old()
    monkeypatch.setattr("automation.policies.event_admission.check_spec", check_spec)
    assert results(await world.upgrade(status=status)) == {"one": result, "two": "upgraded"}
    await world.kn("delete one two --yes", Exit.UNREACHABLE)
    assert world.state("acme/two").is_gone


@pytest.mark.parametrize("is_from_flag", [True, False])
async def test_next_deployment_keeps_an_upgrade_but_not_a_blocked_one(is_from_flag, world, write):
    await world.deploy_old()
    if not is_from_flag:
        await world.deploy_all("--runtime auto")
    world.verdicts[TWO] = DIFFERS
    await world.upgrade(status=Exit.WAITS)

    write({"one/handler.py": handler(10), "two/handler.py": handler(20)})
    await world.deploy_all()

    assert (world.runtime(), world.runtime("acme/two")) == (NEW, OLD)


@pytest.mark.parametrize(
    ("files", "reason"),
    [
        ({"one/.python-version": "3.11"}, ".python-version requires python 3.11"),
        (
            {"one/pyproject.toml": "[project]\nrequires-python = '<3.13'"},
            "pyproject.toml requires python <3.13",
        ),
        ({"one/function.yaml": "spec: {runtime: {language: python, version: '3.11'}}"}, "function.yaml pins"),
        ({"one/function.yaml": "spec: {durable: {}}"}, "it is a durable function"),
        ({"one/function.yaml": "spec: {jobs: {}}"}, "it runs as a Job"),
        (WEB, "replay tests do not support web functions; to include it, use --untested"),
        ({}, "it has no recorded invocations to replay; to include it, use --untested"),
    ],
)
async def test_skips_with_the_reason(files, reason, world, write):
    await world.deploy_all(f"--runtime {OLD}")
    write(files)
    await world.deploy_all("--runtime auto")
    before = world.state("acme/one")

    entry = (await world.upgrade())["one"]

    assert (entry["result"], entry["reason"], world.state("acme/one")) == (
        "skipped",
        containing(reason),
        before,
    )


async def test_large_events_are_evidence_only_if_they_are_stored(world):
    await world.deploy_all(f"--runtime {OLD}")
    world.parts.objects.put(FOLDER + key_of(1), b"{}", "application/json")
    for name, headers in (("one", {"ce-invocation": delivery_headers(1)["ce_invocation"]}), ("two", {})):
        event, sample = (
            TriggeringEvent(id="1", source="chain", type="block"),
            {"headers": headers, "mask": []},
        )
        record = InvocationRecord(at=milliseconds(world.clock.now), ms=1, event=event, sample=sample)
        world.parts.invocation_history.append(world.state(f"acme/{name}"), [record])

    entries = await world.upgrade()

    assert (entries["one"]["result"], entries["two"]["result"]) == ("upgraded", "skipped")
    assert "the last event was too large to record" in entries["two"]["reason"]


async def test_promoted_image_is_upgraded_and_a_prebuilt_one_is_skipped(world):
    await world.deploy_old(f"--runtime {OLD} --stage staging --ttl 1h")
    await world.deploy_old("--from-stage staging")
    await world.kn(f"deploy two --image {world.own_repository('acme')}:1 --no-wait")
    world.settle()

    report = await world.upgrade()

    assert (results(report)["one"], world.runtime(), world.runtime("acme..staging/one")) == (
        "upgraded",
        NEW,
        OLD,
    )
    warning = containing(f"warning: this promotion undoes the upgrade…{OLD} instead of {NEW}")
    assert (await world.kn("deploy one --from-stage staging --no-wait")).err == warning
    assert report["two"]["reason"] == containing("prebuilt image")
    expiry = world.parts.stage_expiries.read("acme..staging")
    assert results(await world.upgrade(f"--to {NEW} --stage staging")) == {
        "one": "upgraded",
        "two": "upgraded",
    }
    assert world.parts.stage_expiries.read("acme..staging") == expiry
    await world.deploy_all("--from-stage staging")
    assert world.runtime() == NEW


async def test_untested_upgrade_is_a_canary_and_is_never_verified(world, write):
    write(WEB)
    await world.deploy_old()
    await world.request()
    world.settle()
    state = world.state("acme/one")
    assert (state.rollout.canary_steps, state.configuration.rollout) == ((10, 50), None)

    report = await world.upgrade(f"--to {NEW} --untested")

    assert (report["one"]["result"], report["one"]["verified"]) == ("upgraded", False)
    assert (report["two"]["result"], report["two"]["verified"]) == ("upgraded", True)
    assert f"upgrade to {NEW}, without a replay test" in (await world.kn("history one")).out


async def test_untested_upgrade_with_errors_is_rolled_back(world, write):
    write(WEB)
    await world.deploy_old()
    await world.request()
    world.settle()

    errors = RolloutObserved(number=2, ready=True, revision="r2", calls=40, failed_calls=9)
    world.automation.updates.process_observation(ONE, errors)
    world.settle()

    entry = (await world.upgrade(f"one --to {NEW} --untested", Exit.FAILED))["one"]
    assert (entry["reason"], world.runtime()) == (containing("rolled back automatically: 9 of 40"), OLD)


async def test_upgrade_that_the_owner_has_rolled_back_is_not_repeated(world):
    await world.deploy_old()
    await world.upgrade()
    await world.kn("rollback one --no-wait")
    world.settle()

    assert ((await world.upgrade())["one"]["result"], world.runtime()) == ("skipped", OLD)


@pytest.mark.parametrize(
    ("flags", "steps", "problem"),
    [
        ("", 0, "a build is in progress"),
        ("--replay-test", 1, "a replay test is in progress"),
        ("--replay-test", 2, "a change is blocked by its replay test"),
        ("", 1, "it runs revision 2, not 1"),
    ],
)
async def test_upgrade_never_replaces_another_change(flags, steps, problem, world, write):
    await world.deploy_old()
    write({"one/handler.py": handler(10)})
    world.verdicts[ONE] = DIFFERS
    await world.kn(f"deploy one --no-wait {flags}")
    for _ in range(steps):
        world.step()
    before = world.state("acme/one")

    assert problem in error_text(await world.request(), 412)
    assert world.state("acme/one") == before


async def test_upgrade_leaves_a_canary_and_a_failed_build_alone(world, write):
    await world.deploy_old()
    write({"one/handler.py": handler(10), "two/handler.py": handler(20)})
    world.broken.add(TWO)
    await world.kn("deploy . --canary 10 --no-wait")
    world.step()

    report = await world.upgrade()

    assert report["one"]["reason"] == containing("still being rolled out")
    assert report["two"]["reason"] == containing("its last build failed")


@pytest.mark.parametrize("change", ["code", "settings", "image", "delayed"])
async def test_any_change_supersedes_an_upgrade_and_gets_nothing_of_it(change, world, write):
    await world.deploy_old()
    earlier = replace(world.meta("function.deploy"), time=world.clock.now)
    world.clock.forward(seconds=5)
    await world.request()

    if change == "settings":
        await send(world, UPDATE, "acme/one", {"spec": {"env": {"A": "1"}}})
    elif change == "image":
        image = f"{world.parts.settings.image_repository}:acme-one-0123abcd"
        world.do(verified(BuildComplete(meta=world.meta("build.complete"), function=ONE, image_uri=image)))
    elif change == "delayed":
        world.do(FunctionDeploy(meta=earlier, function=ONE, code={"handler.py": handler(10).encode()}))
    else:
        write({"one/handler.py": handler(10)})
        await world.kn("deploy one --no-wait")
    world.settle()

    state = world.state("acme/one")
    assert (state.deployment.number, state.spec.runtime, state.author_of(2).upgrade) == (2, OLD, None)


async def test_retry_of_a_blocked_upgrade_is_tested_again(world):
    await world.deploy_old()
    world.verdicts[ONE] = DIFFERS
    await world.upgrade(status=Exit.WAITS)

    world.do(BuildStart(meta=world.meta("build.start"), function=ONE, retry=True))
    await world.kn("restart one --no-wait")

    assert ((await world.upgrade(status=Exit.WAITS))["one"]["result"], world.runtime()) == ("blocked", OLD)


async def test_superseded_upgrade_cannot_be_retried(world):
    await world.deploy_old()
    await world.request()
    await send(world, UPDATE, "acme/one", {"spec": {"env": {"A": "1"}}})

    with pytest.raises(InvalidEvent, match="an upgrade that a later change has superseded"):
        world.do(BuildStart(meta=world.meta("build.start"), function=ONE, retry=True))


@pytest.mark.parametrize("verdict", [SAME, DIFFERS])
async def test_later_replay_test_of_settings_is_not_that_of_the_upgrade(verdict, world):
    await world.deploy_old()
    await world.request()
    world.settle()
    await world.upgrade(f"one --to {NEW}")
    world.verdicts[ONE] = verdict

    await send(world, UPDATE, "acme/one", {"spec": {"env": {"A": "1"}, "try": True}})
    world.step()

    entry = (await world.upgrade(f"one --to {NEW}"))["one"]
    assert (entry["result"], entry["verified"]) == ("upgraded", False)
    assert ("a change is blocked" in (await world.kn("describe one")).out) == (verdict is DIFFERS)


async def test_upgrade_is_not_verified_by_invocations_that_had_failed(world):
    await world.deploy_old()
    world.verdicts[ONE] = Verdict(groups=(Group(kind="fixed", calls=1),))

    entry = (await world.upgrade())["one"]

    assert (entry["result"], entry["verified"]) == ("upgraded", False)


async def test_upgrade_keeps_the_commit_after_a_change_of_settings(world):
    commit(world.folder_of_app, "First version")
    await world.deploy_old()
    await send(world, UPDATE, "acme/one", {"spec": {"env": {"A": "1"}}})
    world.settle()

    entry = (await world.upgrade(f"one --to {NEW}"))["one"]

    assert (entry["result"], entry["revision"]) == ("upgraded", 3), entry

    state = world.state("acme/one")
    assert (state.author_of(3).commit.subject, dict(state.configuration.env)["A"]) == ("First version", "1")


async def test_release_can_be_rolled_back_after_an_upgrade(world, write):
    await world.deploy_old()
    write({"one/handler.py": handler(10), "two/handler.py": handler(20)})
    await world.deploy_all()
    world.verdicts[TWO] = DIFFERS
    await world.upgrade(status=Exit.WAITS)
    assert (await world.list_states())[0] == {"one": "live", "two": "live"}

    await world.kn("rollback --release -y --no-wait")

    assert [world.state(f"acme/{name}").deployment.restored for name in ("one", "two")] == [1, 1]


async def test_upgrade_keeps_the_manager_and_respects_a_version_in_an_event(world):
    source = {"type": "inline", "inline": {"code": handler(1)}}
    runtime = {"language": "python", "version": "3.11"}
    await send(
        world, UPDATE, "acme/one", {"spec": {"source": source, "runtime": runtime}, "managed_by": "pulumi"}
    )
    world.settle()

    assert "its deployment event pins python3.11" in error_text(await world.request(), 400)
    report = await world.upgrade("--rebuild --untested")

    assert (results(report), world.state("acme/one").managed_by) == ({"one": "upgraded"}, "pulumi")
    assert (world.runtime(), "pulumi" in str(report)) == (OLD, False)


async def test_rebuild_is_a_full_build_that_is_repeated_the_next_day(start, monkeypatch):
    world = await start(settings={"environment": "dev"})
    await world.deploy_old()
    assert world.state("acme/one").built.image  # A change of the code alone would reuse it.

    assert results(await world.upgrade("--rebuild")) == {"one": "upgraded", "two": "upgraded"}
    state = world.state("acme/one")
    assert (state.reuse, state.built.image, world.runtime()) == (None, state.deployment.image, OLD)
    await world.upgrade("--rebuild")
    assert world.state("acme/one") == state
    world.clock.forward(days=1)
    monkeypatch.setattr(upgrade, "datetime", SimpleNamespace(now=lambda _: world.clock.now))
    assert (await world.upgrade("--rebuild"))["one"]["revision"] == 3


@pytest.mark.parametrize(
    ("runtime", "is_verified"), [("{}", False), ("{protocol: lambda, command: serve}", True)]
)
async def test_dockerfile_is_only_rebuilt(runtime, is_verified, world, write):
    write({"box/Dockerfile": "FROM scratch\n", "box/function.yaml": f"spec: {{runtime: {runtime}}}"})
    await world.deploy_old("")
    before = world.state("acme/box").deployment

    assert "its Dockerfile selects the runtime" in (await world.upgrade())["box"]["reason"]
    entry = (await world.upgrade("box --rebuild --untested"))["box"]

    after = world.state("acme/box").deployment
    assert (entry["result"], entry["verified"]) == ("upgraded", is_verified)
    assert (after.content_hash, after.proxy, after.spec) == (before.content_hash, before.proxy, before.spec)


async def test_go_follows_its_go_mod_and_other_languages_are_left_out(world, write):
    write({"go/main.go": "package main\nfunc Handler(event map[string]any) (any, error) { return 1, nil }\n"})
    await world.deploy_old("")

    report = await world.upgrade("--to go1.27")
    assert (list(report), report["go"]["runtime"]) == (["go"], "go1.26")
    assert "go.mod selects its version" in report["go"]["reason"]
    assert (await world.upgrade("one --to nodejs24"))["one"]["reason"] == "its language is python"
    assert results(await world.upgrade("go --rebuild")) == {"go": "upgraded"}


async def test_stops_after_failures_in_a_row_and_continues_behind_them(world, write):
    write({"last/handler.py": handler(3)})
    await world.deploy_old()
    world.broken |= {ONE, TWO}
    flags = f"one two last --to {NEW} --parallel 1 --max-failures 2"

    first, second = await world.upgrade(flags, Exit.FAILED), await world.upgrade(flags, Exit.FAILED)

    assert results(first) == {"one": "failed", "two": "failed", "last": "planned"}
    assert results(second) == {"one": "failed", "two": "failed", "last": "upgraded"}
    assert f"the upgrade to {NEW} failed to build" in (await world.kn("describe one")).out


async def test_interrupted_run_is_resumed(world, monkeypatch):
    await world.deploy_old()

    def interrupt():
        raise KeyboardInterrupt

    with monkeypatch.context() as patch:
        patch.setattr(world, "step", interrupt)
        _, out, err = await world.kn(f"upgrade --to {NEW} -y --parallel 1", Exit.INTERRUPTED)
    build = world.state("acme/one").build

    assert (out, err) == (containing("one…in progress…two…planned"), containing("run the same command again"))
    assert results(await world.upgrade()) == {"one": "upgraded", "two": "upgraded"}
    assert world.state("acme/one").build.job_name == build.job_name


@pytest.mark.parametrize(("decision", "result"), [("approve", "upgraded"), ("reject", "skipped")])
async def test_gate_holds_an_upgrade(decision, result, start):
    world = await start(gates=GATE)
    await world.deploy_old()
    assert results(await world.upgrade(status=Exit.WAITS)) == {"one": "pending", "two": "upgraded"}

    world.write_tokens("name=bob rights=deploy,approve")
    world.create_app()
    plan_id = world.state("acme/one").pending_approval.plan_id
    assert (await client_of(world).post(f"/plans/{plan_id}/{decision}", json={})).status_code == 200

    assert (await world.upgrade())["one"]["result"] == result


@pytest.mark.parametrize("steps", [0, 1])
@pytest.mark.parametrize("has_code", [False, True])
async def test_change_that_waits_for_approval_supersedes_an_upgrade(has_code, steps, start):
    world = await start(gates=GATE)
    await world.deploy_old()

    async def approve_as(name):
        world.write_tokens(f"name={name} rights=deploy,approve")
        world.create_app()
        plan_id = world.state("acme/one").pending_approval.plan_id
        response = await client_of(world).post(f"/plans/{plan_id}/approve", json={})
        assert response.status_code == 200, response.text

    await world.request(**{"try": True})
    await approve_as("carol")
    for _ in range(steps):
        world.step()
    assert world.state("acme/one").upgrade

    code = {"source": {"type": "inline", "inline": {"code": handler(10)}}, "runtime": {"language": "python"}}
    response = await send(
        world, UPDATE, "acme/one", {"spec": {"env": {"A": "1"}, **(code if has_code else {})}}
    )
    assert world.state("acme/one").pending_approval, response.text
    world.step()
    world.step()
    await approve_as("dave")
    world.settle()

    state = world.state("acme/one")
    assert (state.deployment.number, dict(state.configuration.env)["A"], world.runtime()) == (2, "1", OLD)


async def test_token_upgrades_only_what_it_may_deploy(world, monkeypatch):
    await world.deploy_old()
    await world.deploy_old(f"--runtime {OLD} --tenant other")
    world.write_tokens("name=ann rights=deploy,tokens")

    async def use_token(permission):
        request = {"name": permission, "rights": [permission], "tenant": "acme"}
        token = (await client_of(world).post("/tokens", json=request)).json()["token"]
        monkeypatch.setenv("KN_LAMBDA_TOKEN", token)

    await use_token("read")
    assert "permission" in (await world.kn(f"upgrade --to {NEW} -y", Exit.UNREACHABLE)).err
    await use_token("deploy")
    await world.upgrade()

    assert (world.runtime(), world.runtime("other/one")) == (NEW, OLD)


async def test_containing_selects_by_sbom_and_checks_the_new_image(world, write):
    write({"unscanned/handler.py": handler(3)})
    await world.deploy_old()

    def store_sbom(name, version):
        build = world.state(f"acme/{name}").build
        sbom = json.dumps({"components": [{"name": "openssl", "version": version}]}).encode()
        world.parts.objects.put(f"builds/sboms/{build.build_id}/{build.job_name}.json", sbom, "text/plain")

    store_sbom("one", "3.0.17-1~deb12u2")
    store_sbom("two", "3.0.19-1")
    flags = "--rebuild --containing 'openssl<3.0.19'"

    planned = await world.upgrade(f"{flags} --dry-run")
    assert results(planned) == {"one": "planned", "two": "current", "unscanned": "unknown"}
    assert (await world.upgrade(flags))["one"]["result"] == "unknown"
    store_sbom("one", "3.0.18")
    assert "still contains openssl 3.0.18" in (await world.upgrade(flags, Exit.FAILED))["one"]["reason"]
    store_sbom("one", "3.0.19")
    assert (await world.upgrade(flags))["one"]["result"] == "upgraded"


async def test_dry_run_names_unpinned_packages(world, write):
    write({"one/requirements.txt": "requests>=2", "two/requirements.txt": "requests==2.32.0 ; os_name>'a'"})
    await world.deploy_old()

    out = (await world.kn(f"upgrade --to {NEW} --dry-run")).out

    assert out == containing(f"acme/one…{OLD}…planned…requirements.txt are not pinned…acme/two")
    assert out.count("not pinned") == 1


@pytest.mark.parametrize(
    ("flags", "problem"),
    [
        ("", "either --to RUNTIME or --rebuild"),
        (f"--to {NEW} --rebuild", "either --to RUNTIME or --rebuild"),
        ("--to 3.14", "use a runtime such as python3.14"),
        ("--to python", "use a runtime such as python3.14"),
        ("--to python3.99", "spec.runtime.version"),
        ("--rebuild --parallel 0", "invalid --parallel 0"),
        ("--rebuild --containing ''", "invalid --containing"),
        ("--rebuild", "upgrade 2 of 2 functions: cannot ask for confirmation"),
    ],
)
async def test_bad_input_is_explained(flags, problem, world):
    if flags in ("--to python3.99", "--rebuild"):  # The others are rejected before any function is read.
        await world.deploy_old()
    assert problem in (await world.kn(f"upgrade {flags}", Exit.USAGE_ERROR)).err


async def test_upgrade_cannot_change_settings(world):
    assert "spec.env: a source of type revision keeps" in error_text(await world.request(env={"A": "1"}), 400)


async def test_ls_filters_by_runtime_and_warns_before_the_end_of_life(world, monkeypatch):
    await world.deploy_all()
    await world.kn(f"deploy one --runtime {OLD} --no-wait")
    world.settle()
    monkeypatch.setitem(language_versions.END_OF_LIFE["python"], "3.11", "2026-01-01")

    _, out, err = await world.kn("ls")

    assert out == containing(f"RUNTIME…one…{OLD}…two…{NEW}")
    assert err == containing(f"{OLD}, the runtime of 1 function: end of life since 2026-01-01…--to {NEW}")
    assert (await world.kn(f"ls --runtime {OLD} -o name")).out == "acme/one\n"
    assert (await world.kn("ls --runtime nodejs -o name")).out == ""
    await world.kn("ls --runtime 3.11", Exit.USAGE_ERROR)
