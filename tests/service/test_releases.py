"""Releases and promotion: the CLI against the real control plane, whose builds and rollouts tests finish."""

import hashlib
import json
import shlex
from dataclasses import replace

import pytest

from automation.events.model import BuildComplete, FunctionId
from automation.events.scan_policy import COMPLETE, Finding, Scan
from automation.functions.inputs import ImageScanned
from automation.functions.releases import merge_last_release
from components.settings.approval_rules import GateSettings
from components.settings.scan import ScanSettings
from kn_lambda.commands import releases
from kn_lambda.errors import Exit
from tests.kn_lambda.cli_helpers import CliResult, commit, containing, git, isolate_home, write_files
from tests.service.clients import error_text
from tests.service.messages import TYPE_PREFIX
from tests.service.rest_harness import RestHarness, client_of
from tests.service.tenant_harness import client_for
from tests.service.test_stages import send

GATE = GateSettings(rules='[{"name": "all", "when": {"functions": ["acme/one"], "steps": ["update"]}}]')


def handler(result, imports=""):
    return f"{imports}\ndef handler(event):\n    return {result!r}\n"


class Platform(RestHarness):
    """A control plane with a terminal in the folder of an application."""

    async def kn(self, line, status=Exit.DONE):
        self.clock.forward(seconds=1)
        result = CliResult(*await self.run_cli(*shlex.split(line)))
        assert result.status == status, result
        return result

    async def deploy_all(self, flags=""):
        result = await self.kn(f"deploy . --no-wait {flags}")
        self.settle()
        return result

    async def list_releases(self, flags=""):
        return json.loads((await self.kn(f"releases -o json {flags}")).out)

    async def list_states(self):
        found = await self.list_releases()
        return [{each["parser_id"]: each["state"] for each in release["functions"]} for release in found]

    def state(self, name):
        return self.parts.state(FunctionId(*name.split("/")))

    def settle(self, scan=None):
        """Finish all builds, each with a digest of its own, and let the new revisions become ready."""
        for function in list(self.parts.function_list.ids()):
            if (build := self.latest_build(function)) and build.is_live:
                digest = hashlib.sha256(build.job_name.encode()).hexdigest()
                self.destination.pushed[build.image] = f"sha256:{digest}"
                result = {"image_uri": build.image, "job_name": build.job_name, "scan": scan}
                meta = replace(self.meta("build.complete"), is_verified_result=True)
                self.do(BuildComplete(meta=meta, function=function, **result))
            while (rollout := self.parts.state(function).rollout) and rollout.is_starting:
                self.ready(function)


@pytest.fixture
def app(tmp_path, monkeypatch):
    folder = write_files(tmp_path / "shop", {"one/handler.py": handler(1), "two/handler.py": handler(2)})
    isolate_home(monkeypatch, tmp_path, folder)
    monkeypatch.setenv("KN_LAMBDA_TENANT", "acme")
    git(folder, "init")
    return folder


@pytest.fixture
def start(app, make, terminal):
    async def start(**options):
        world = make(Platform, holder="name=ann rights=deploy", **options)
        world.run_cli = await terminal(world)
        return world

    return start


@pytest.fixture
async def world(start):
    return await start()


async def test_release_lists_its_commit_author_and_changed_functions(world, app):
    commit(app, "First version")
    await world.deploy_all()
    commit(app, "Change two", {"two/handler.py": handler(3)})

    assert (await world.deploy_all()).err == containing("rollback --release rel-…unchanged: 1 of 2")
    await world.deploy_all()

    assert await world.list_states() == [{"two": "live"}, {"one": "live", "two": "superseded"}]
    assert (await world.kn("releases")).out == containing("rel-…ann…Change two (Ada Ö)…two\nrel-")
    assert await world.list_releases("--stage staging") == []


async def test_dry_run_plans_every_function_and_suggests_no_other_command(world, app):
    web = {"web/main.py": "from fastapi import FastAPI\napp = FastAPI()", "web/requirements.txt": "fastapi"}
    write_files(app, web, {"web/function.yaml": "spec: {http: {}}"})

    _, out, err = await world.kn("deploy . --stage pr-1 --ttl 1h --dry-run")

    assert (out.count("planned"), "acme/web" in out, "kn-lambda deploy" in err) == (3, True, False)
    assert list(world.parts.function_list.ids()) == []
    await world.kn("plan . --expect-no-changes", Exit.CHANGES)


@pytest.mark.parametrize(("flags", "deployed"), [("", []), ("--changed", ["acme/plain"])])
async def test_missing_secret_is_reported_once(flags, deployed, world, app):
    write_files(app, {f"{name}/function.yaml": "spec: {secrets: [DATABASE_URL]}" for name in ("one", "two")})
    write_files(app, {"plain/handler.py": handler(0)})

    err = (await world.kn(f"deploy . --no-wait {flags}", Exit.FAILED)).err

    assert (err.count("--shared DATABASE_URL"), "one, two list DATABASE_URL" in err) == (1, True)
    assert list(map(str, world.parts.function_list.ids())) == deployed


async def test_all_problems_are_reported_before_anything_changes(world, app):
    write_files(app, {"one/function.yaml": "spec: {timeoutSeconds: soon}", "two/function.yaml": "spec: ["})
    write_files(app, {"valid/handler.py": handler(0)})

    err = (await world.kn("deploy .", Exit.USAGE_ERROR)).err

    assert ("one/function.yaml:1" in err, "not valid YAML" in err, err.count("error: ")) == (True, True, 2)
    assert list(world.parts.function_list.ids()) == []


async def test_commit_covers_shared_code(world, app, tmp_path):
    shared = {"one/handler.py": handler(1, "from shared.rates import RATE"), "shared/__init__.py": ""}
    commit(app, "Initial version", shared, {"shared/rates.py": "RATE = 1"})
    git(app, "clone", ".", outdated := tmp_path / "outdated")
    commit(app, "Fix the rate", {"shared/rates.py": "RATE = 2"})
    await world.kn("deploy one --no-wait")
    world.settle()

    assert "Fix the rate" in (await world.kn("history one")).out
    assert "not in this folder: Fix the rate" in (await world.kn(f"deploy {outdated}/one --dry-run")).err
    write_files(app, {"shared/rates.py": "RATE = 3"})
    await world.deploy_all()
    assert world.state("acme/one").author_of(2).commit.edited


async def test_commit_covers_the_target_of_a_link(world, app):
    (app / "one/rates.py").symlink_to("../rates.py")
    commit(app, "Initial version", {"rates.py": "RATE = 1"})
    commit(app, "Fix the rate", {"rates.py": "RATE = 2"})

    await world.deploy_all()

    subjects = [world.state(f"acme/{name}").author_of(1).commit.subject for name in ("one", "two")]
    assert subjects == ["Fix the rate", "Initial version"]


SHARED_FOLDER = """
spec: {env: {MODE: live}}
stages: {staging: {env: {MODE: test}}}
functions:
  first: {runtime: {handler: one/handler.handler}, timeoutSeconds: 5}
  second:
    runtime: {handler: two/handler.handler}
    stages: {staging: {env: {MODE: own}}}
"""


async def test_function_yaml_declares_several_functions(world, app):
    write_files(app, {"function.yaml": SHARED_FOLDER})

    await world.deploy_all("--stage staging")
    await world.kn("deploy . --name second --no-wait")

    first, second = (world.state(f"acme..staging/{name}").deployment for name in ("first", "second"))
    assert (first.handler, second.handler) == (containing("one…handler"), containing("two…handler"))
    assert [dict(each.configuration.env)["MODE"] for each in (first, second)] == ["test", "own"]
    assert (first.configuration.timeout_seconds, world.state("acme/first").is_gone) == (5, True)
    assert "allowed: first, second" in (await world.kn("deploy . --name third", Exit.USAGE_ERROR)).err
    assert "has the functions first, second" in (await world.kn("describe", Exit.USAGE_ERROR)).err


@pytest.mark.parametrize(
    ("old", "new", "problem"),
    [
        ("timeoutSeconds: 5", "timeoutSeconds: soon", "function.yaml:5: functions.first.timeoutSeconds"),
        ("spec: {", "spec: {timeoutSeconds: soon, ", "second: …function.yaml:2: spec.timeoutSeconds"),
        ("spec:", "metadata: {name: x}\nspec:", "metadata.name is not allowed"),
        ("first:", "fir/st:", "functions: invalid name 'fir/st'"),
    ],
)
async def test_error_in_shared_function_yaml_names_its_line(old, new, problem, world, app):
    write_files(app, {"function.yaml": SHARED_FOLDER.replace(old, new)})

    err = (await world.kn("deploy .", Exit.USAGE_ERROR)).err

    assert (err, err.count("error: ")) == (containing(problem), 1)


async def test_search_skips_a_function_that_pulumi_manages(world):
    source = {"type": "inline", "inline": {"code": handler(0)}}
    data = {"spec": {"source": source, "runtime": {"language": "python"}}, "managed_by": "pulumi"}
    await send(world, f"{TYPE_PREFIX}command.function.deploy", "acme/one", data)
    world.settle()

    assert "one: skipped, because pulumi manages it" in (await world.deploy_all()).err
    assert await world.list_states() == [{"two": "live"}]
    assert "pulumi has managed this function" in (await world.kn("deploy one --no-wait")).err


async def test_folder_that_runs_as_one_function_stays_one(world):
    await world.kn("deploy . --handler one/handler.handler --no-wait")
    world.settle()

    await world.deploy_all()

    assert list(map(str, world.parts.function_list.ids())) == ["acme/shop"]


async def release_second_version(world, app):
    await world.deploy_all()
    write_files(app, {"one/handler.py": handler(10), "two/function.yaml": "spec: {on: [order.paid]}"})
    await world.deploy_all()


async def test_rollback_undoes_what_it_can_and_names_the_rest(world, app):
    write_files(app, {"later/handler.py": handler(0)})
    await world.deploy_all()
    changes = {f"{name}/handler.py": handler(10) for name in ("one", "later", "new")}
    write_files(app, changes, {"two/function.yaml": "spec: {on: [order.paid]}"})
    await world.deploy_all()
    await world.kn("deploy later --env A=1 --no-wait")

    assert "use --yes" in (await world.kn("rollback --release", Exit.USAGE_ERROR)).err
    plan = (await world.kn("rollback --release --dry-run")).out
    err = (await world.kn("rollback --release --yes --no-wait", Exit.FAILED)).err

    assert err == containing("kn-lambda rollback --no-wait --yes acme/later 1…kn-lambda delete acme/new")
    assert plan == containing("later…has changed since…new…no earlier revision…one…2 → 1…two…2 → 1")
    rolled_back = {"later": "superseded", "new": "live", "one": "rolled_back", "two": "rolled_back"}
    assert (await world.list_states())[0] == rolled_back
    assert not world.state("acme/two").configuration.on
    await world.kn("rollback --no-wait --yes acme/later 1")
    world.settle()
    await world.kn("rollback --release --yes")


async def test_rollback_succeeds_beside_a_function_with_newer_code(world, app):
    await release_second_version(world, app)
    write_files(app, {"one/handler.py": handler(11)})
    await world.kn("deploy one --no-wait")
    world.settle()

    await world.kn("rollback --release --yes --no-wait")

    assert (await world.list_states())[0] == {"one": "superseded", "two": "rolled_back"}


async def test_image_that_cannot_be_rebuilt_stops_the_whole_rollback(world, app):
    await release_second_version(world, app)
    world.destination.gone.add(world.state("acme/one").find_deployment(1).image)
    world.store.objects.clear()

    assert "its image is missing" in (await world.kn("rollback --release --yes", Exit.FAILED)).err
    assert (await world.list_states())[0] == {"one": "live", "two": "live"}


async def test_interrupted_rollback_is_completed_by_running_it_again(world, app, monkeypatch):
    await release_second_version(world, app)
    send_change = releases.send_change

    def interrupt_second(service, kind, data, args, name):
        if name == "acme/two" and not args.plan:
            raise KeyboardInterrupt
        return send_change(service, kind, data, args, name)

    with monkeypatch.context() as patch:
        patch.setattr(releases, "send_change", interrupt_second)
        assert "to complete it" in (await world.kn("rollback --release -y", Exit.INTERRUPTED)).err
    for _ in range(2):
        await world.kn("rollback --release -y --no-wait")

    assert [world.state(f"acme/{name}").deployment.number for name in ("one", "two")] == [3, 3]


async def test_rollback_cancels_the_builds_of_its_release(world, app):
    await world.deploy_all()
    write_files(app, {"one/handler.py": handler(10)})
    await world.kn("deploy . --no-wait")
    assert (await world.list_states())[0] == {"one": "pending"}

    await world.kn("rollback --release -y")

    assert await world.list_states() == [{"one": "cancelled"}, {"one": "live", "two": "live"}]


async def test_control_plane_rejects_the_rollback_of_a_changed_function(world, app):
    await release_second_version(world, app)
    release = (await world.list_releases())[0]["id"]
    await world.kn("deploy one --env A=1 --no-wait")

    data = {"release": release, "revision": 1}
    response = await send(world, f"{TYPE_PREFIX}command.function.rollback", "acme/one", data)

    assert "has changed since" in error_text(response, 400)


@pytest.mark.parametrize(
    ("line", "status", "problem"),
    [
        ("rollback --release", Exit.UNKNOWN, "this stage has no releases"),
        ("rollback --release ''", Exit.UNKNOWN, "no release '' found"),
        ("rollback one --release", Exit.USAGE_ERROR, "either a function's name or --release"),
        ("deploy . --id 1", Exit.USAGE_ERROR, "--id cannot be used with several functions"),
        ("deploy . --from-stage production", Exit.USAGE_ERROR, "one, two: --from-stage production is also"),
        ("deploy . --from-stage ''", Exit.USAGE_ERROR, "invalid stage ''"),
        ("deploy . --from-stage staging --force", Exit.USAGE_ERROR, "--force cannot be used"),
        ("deploy . --from-stage staging", Exit.UNKNOWN, "one, two: the function has not run in the stage"),
    ],
)
async def test_bad_input_is_explained(line, status, problem, world):
    assert problem in (await world.kn(line, status)).err


async def test_promotion_keeps_the_image_and_outlives_its_source(world, app):
    write_files(app, {"one/function.yaml": "stages: {staging: {env: {MODE: test}}}"})
    await world.deploy_all("--stage staging")
    source = world.state("acme..staging/one")

    assert "promoted from revision 1 of stage staging" in (await world.kn("plan . --from-stage staging")).err
    await world.deploy_all("--from-stage staging")
    await world.kn("stage delete staging --yes")
    world.clock.forward(days=2)
    world.cleanup.run_once()

    target = world.state("acme/one")
    own_fields = ("spec", "promoted_from", "deployed_at", "ready_at", "cause", "revision")
    copied = replace(target.deployment, **{name: getattr(source.deployment, name) for name in own_fields})
    assert (copied, target.build) == (source.deployment, None)
    assert target.strict_wrappers == source.strict_wrappers
    assert target.spec.runtime == source.spec.runtime
    assert "MODE" not in dict(target.configuration.env)
    assert (await client_of(world).get("/functions/acme/one/revisions/1/code")).status_code == 200
    assert "unchanged: 2 of 2" in (await world.deploy_all()).err
    assert "one (from staging)" in (await world.kn("releases")).out


async def test_missing_promoted_image_is_rebuilt_from_the_stored_code(world, app):
    for result in (1, 2):
        write_files(app, {"one/handler.py": handler(result)})
        await world.deploy_all("--stage staging")
        await world.deploy_all(f"--from-stage staging --env A={result}")
    first = world.state("acme/one").find_deployment(1)
    world.destination.gone.add(first.image)

    await world.kn("rollback --release -y --no-wait")

    build = world.state("acme/one").build
    assert (build.content_hash, build.spec.configuration) == (first.content_hash, first.configuration)
    assert (await world.list_states())[0]["one"] == "rolled_back"


@pytest.mark.parametrize(
    ("files", "flags", "problem"),
    [
        ({"one/handler.py": handler(5)}, "", "the code differs in handler.py"),
        ({"one/extra.txt": ""}, "", "the code differs in extra.txt"),
        ({}, "--runtime python3.12", "its image has the runtime python3.1…, not python3.12"),
        ({"one/function.yaml": "spec: {runtime: {handler: handler.other}}"}, "", "not handler.other"),
    ],
)
async def test_promotion_rejects_what_has_not_run(files, flags, problem, world, app):
    write_files(app, {"one/handler.py": handler(1) + "def other(event): ...\n"})
    await world.deploy_all("--stage staging")
    write_files(app, files)

    err = (await world.kn(f"deploy . --from-stage staging {flags}", Exit.USAGE_ERROR)).err

    assert (err, world.state("acme/two").is_gone) == (containing(problem), True)


@pytest.mark.parametrize(
    ("built", "requested"),
    [
        ("{protocol: http, command: serve}", "{protocol: lambda, command: serve}"),
        ("{protocol: http, command: serve}", "{protocol: cloudevents}"),
        ("{command: python handler.py}", "{command: python -O handler.py}"),
    ],
)
async def test_promotion_keeps_how_the_image_starts(built, requested, world, app):
    files = {"one/Dockerfile": "FROM scratch\n"} if "protocol" in built else {}
    write_files(app, files, {"one/function.yaml": f"spec: {{runtime: {built}}}"})
    await world.deploy_all("--stage staging")
    await world.deploy_all("--from-stage staging")
    assert world.state("acme/one").deployment.proxy == world.state("acme..staging/one").deployment.proxy

    write_files(app, {"one/function.yaml": f"spec: {{runtime: {requested}}}"})

    assert "cannot promote" in (await world.kn("deploy one --from-stage staging", Exit.USAGE_ERROR)).err


async def test_token_needs_access_to_the_source_stage(world, monkeypatch):
    await world.deploy_all("--stage staging")
    request = {"name": "previews", "rights": ["deploy"], "tenant": "acme..pr-*"}
    world.write_tokens("name=ann rights=deploy,tokens")
    token = (await client_of(world).post("/tokens", json=request)).json()["token"]
    monkeypatch.setenv("KN_LAMBDA_TOKEN", token)
    code = {"type": "inline", "inline": {"code": handler(1)}}
    source = {"type": "stage", "stage": {"name": "staging", "revision": 1, "code": code}}

    data = {"spec": {"source": source, "runtime": {"language": "python"}}}
    response = await send(world, f"{TYPE_PREFIX}command.function.deploy", "acme..pr-1/one", data, token)

    assert "cannot read the stage staging" in error_text(response, 403)
    line = "deploy . --stage pr-1 --from-stage staging"
    assert "your token can access only" in (await world.kn(line, Exit.UNREACHABLE)).err
    assert (await client_for(world, token).get("/releases?third_party_id=acme..staging")).status_code == 404


async def test_gates_and_canaries_apply_to_a_promotion(start, app):
    world = await start(gates=GATE)
    await world.deploy_all()
    write_files(app, {"one/handler.py": handler(10), "two/handler.py": handler(20)})
    await world.deploy_all("--stage staging")

    await world.kn("deploy . --from-stage staging --canary 10 --no-wait", Exit.WAITS)

    one, two = world.state("acme/one"), world.state("acme/two")
    assert (one.deployment.number, bool(one.pending_approval), two.rollout.canary_steps) == (1, True, (10,))
    await world.kn("rollback --release --yes --no-wait")
    assert (await world.list_states())[0] == {"one": "cancelled", "two": "rolled_back"}


async def test_scan_policy_applies_to_a_promotion(start):
    world = await start(settings={"scans": ScanSettings(severity="HIGH", missing="refuse")})
    await world.kn("deploy . --stage staging --no-wait")
    world.settle(Scan(status=COMPLETE))
    await world.kn("deploy two --from-stage staging --no-wait")
    source = world.state("acme..staging/one")
    finding = Finding(id="CVE-1", package="openssl", severity="CRITICAL", fixed="2")
    scanned = ImageScanned(image=source.running_image, findings=(finding,))
    world.automation.updates.process_observation(source.function, scanned)

    err = (await world.kn("deploy one --from-stage staging", Exit.USAGE_ERROR)).err

    assert ("has since found CVE-1" in err, world.state("acme/two").deployment.scan.status) == (
        True,
        COMPLETE,
    )


async def test_rollback_reports_a_build_that_a_later_release_has_joined(world, app):
    await world.deploy_all()
    write_files(app, {"one/handler.py": handler("bad"), "two/handler.py": handler("bad")})
    await world.kn("deploy . --no-wait")
    release = (await world.list_releases())[0]["id"]
    write_files(app, {"two/handler.py": handler("fixed")})
    await world.deploy_all()

    result = await world.kn(f"rollback --release {release} --yes --no-wait", Exit.FAILED)

    assert result.err == containing("kn-lambda rollback …one")


async def test_function_list_has_the_last_release_despite_a_slow_build(world, app):
    await world.deploy_all()
    write_files(app, {"one/handler.py": handler("slow")})
    await world.kn("deploy . --no-wait")
    write_files(app, {"two/function.yaml": "spec: {timeoutSeconds: 9}", "three/handler.py": handler(3)})
    await world.kn("deploy two three --no-wait")
    world.clock.forward(seconds=60)
    world.settle()

    listed = json.loads((await world.kn("ls -o json")).out)

    last = merge_last_release(function["last_release"] for function in listed)
    assert [change["parser_id"] for change in last["functions"]] == ["three", "two"]
    assert last == (await world.list_releases())[0]
