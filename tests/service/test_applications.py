"""An application's members and declarations: the CLI against the real control plane."""

import asyncio
import shutil

import pytest

from components.settings.tenants import TenantSettings
from kn_lambda.errors import Exit
from kn_lambda.project.application_ids import identify
from tests.kn_lambda.cli_helpers import commit, containing, git, run_command_line, write_files
from tests.service.messages import TYPE_PREFIX
from tests.service.test_releases import app, handler, start, world  # noqa: F401
from tests.service.test_stages import send

# ruff: noqa: F811 - the fixtures are imported

DECLARED = {"handler.py": handler(0), "function.yaml": "spec: {on: [order.paid]}"}


@pytest.mark.parametrize(
    ("url", "expected"),
    [
        ("https://github.com/Acme/shop.git", "github.com/acme/shop"),
        ("git@github.com:acme/shop", "github.com/acme/shop"),
        ("ssh://git@ssh.github.com:443/acme/shop.git/", "github.com/acme/shop"),
        ("https://ci:s3@c/r?t@github.com/acme/shop?token=s3", "github.com/acme/shop"),
        ("https://acme@dev.azure.com/acme/web/_git/shop", "dev.azure.com/acme/web/shop"),
        ("git@ssh.dev.azure.com:v3/acme/web/shop", "dev.azure.com/acme/web/shop"),
        ("https://user:s3@", "shop"),
    ],
)
def test_id_has_neither_the_protocol_nor_credentials(url, expected, app):
    git(app, "remote", "add", "origin", url)
    assert (identify(app), identify(app / "one")) == (expected, f"{expected}//one")


async def test_removed_function_is_named_and_only_prune_deletes_it(world, app):
    git(app, "remote", "add", "origin", "git@example.com:acme/shop.git")
    await world.deploy_all()
    await world.deploy_all("--stage staging")
    shutil.rmtree(app / "two")
    write_files(app, {"two/__pycache__/handler.pyc": ""})

    assert (
        "acme/two is no longer declared" in (await world.kn("plan . --expect-no-changes", Exit.CHANGES)).err
    )
    assert "acme/two is no longer declared" in (await world.kn("deploy . --yes")).err
    await world.kn("deploy . --prune --dry-run")
    assert "use --yes" in (await world.kn("deploy . --prune", Exit.USAGE_ERROR)).err
    await world.kn("deploy . --prune --yes --no-wait", Exit.USAGE_ERROR)
    assert not world.state("acme/two").is_gone

    await world.kn("deploy . --prune --yes")

    assert [world.state(name).is_gone for name in ("acme/two", "acme..staging/two")] == [True, False]
    await world.kn("plan . --expect-no-changes")


@pytest.mark.parametrize("obstacle", ["package", "invalid", "canary", "sparse", "pulumi"])
async def test_prune_leaves_a_function_in_doubt(obstacle, world, app):
    git(app, "remote", "add", "origin", "git@example.com:acme/shop.git")
    commit(app, "First version", {"three/handler.py": handler(3)})
    await world.deploy_all()
    if obstacle == "sparse":
        git(app, "sparse-checkout", "set", "one", "three")
    elif obstacle == "package":
        write_files(app, {"two/__init__.py": ""})
    else:
        shutil.rmtree(app / "two")
    if obstacle == "invalid":
        write_files(app, {"one/function.yaml": "spec: {timeoutSeconds: soon}"})
    if obstacle == "canary":
        await world.deploy_all("--env A=1 --canary 10")
    if obstacle == "pulumi":
        spec = {
            "source": {"type": "inline", "inline": {"code": handler(0)}},
            "runtime": {"language": "python"},
        }
        await send(
            world, f"{TYPE_PREFIX}command.function.deploy", "acme/two", {"spec": spec, "managed_by": "pulumi"}
        )

    await world.kn(
        "deploy . --prune --yes", {"invalid": Exit.USAGE_ERROR, "canary": Exit.WAITS}.get(obstacle, 0)
    )

    assert not world.state("acme/two").is_gone


@pytest.mark.parametrize("remote", [None, "", "/srv/missing.git"])
async def test_prune_spares_an_application_with_the_same_folder_name(remote, world, tmp_path):
    await world.deploy_all()
    other = write_files(
        tmp_path / "blog/shop", {"feed/handler.py": handler(5), "home/handler.py": handler(6)}
    )
    if remote is not None:
        git(other, "init")
    if remote:
        git(other, "remote", "add", "origin", remote)
    await world.kn(f"deploy {other} --no-wait --yes")
    world.settle()

    assert "acme/one keeps running" in (await world.kn(f"deploy {other} --prune --yes")).err
    assert [name for name in ("acme/one", "acme/two") if world.state(name).is_gone] == []


async def test_prune_without_a_remote_deletes_only_after_a_confirmation(world, app, capsys, monkeypatch):
    monkeypatch.delenv("CI", raising=False)
    await world.deploy_all()
    shutil.rmtree(app / "two")

    for flag, keys, status, message, deleted in (
        ("--yes", b"y\n", Exit.DONE, "acme/two keeps running", []),
        ("--dry-run", b"y\n", Exit.DONE, "check acme/two before you confirm", []),
        ("", b"\n", Exit.USAGE_ERROR, "delete acme/two? [y/N]", []),
        ("", b"y\n", Exit.DONE, "check acme/two before you confirm", ["acme/two"]),
    ):
        result = await asyncio.to_thread(
            run_command_line, f"deploy . --prune {flag}", capsys, keys, is_terminal=True
        )

        assert (result.status, message in result.err) == (status, True), result
        assert [name for name in ("acme/one", "acme/two") if world.state(name).is_gone] == deleted


async def test_existing_functions_are_adopted_and_clones_keep_them(start, app, tmp_path):
    world = await start()
    commit(app, "First version")
    await world.kn("deploy one two --no-wait")
    world.settle()
    await world.kn("plan . --expect-no-changes")

    assert "unchanged: 2 of 2" in (await world.deploy_all()).err
    assert world.state("acme/one").application == "shop"
    git(app, "clone", "--depth=1", f"file://{app}", clone := tmp_path / "build-7")
    git(app, "remote", "add", "origin", "git@example.com:acme/shop.git")
    for line in ("deploy .", f"deploy {clone}", f"deploy {clone}/one", "deploy two --name two"):
        assert "warning" not in (await world.kn(line)).err
    assert {world.state(name).application for name in ("acme/one", "acme/two")} == {"example.com/acme/shop"}


@pytest.mark.parametrize("path", ["blog", "blog/one"])
async def test_replacing_a_function_of_another_application(path, start, tmp_path):
    world = await start()
    await world.deploy_all()
    write_files(tmp_path / "blog", {"one/handler.py": handler(5), "feed/handler.py": handler(6)})
    line = f"deploy {tmp_path / path} --no-wait --quiet"

    result = await world.kn(line, Exit.USAGE_ERROR)

    assert "acme/one belongs to the application shop" in result.err
    assert not world.state("acme/one").build.is_live
    await world.kn(f"{line} --yes")
    assert world.state("acme/one").application == path.rpartition("/")[2]


async def test_search_skips_only_new_functions_that_git_ignores(world, app):
    await world.deploy_all()
    write_files(app, {".gitignore": "two/\nscratch/*\n", "scratch/one/handler.py": handler(0)})
    write_files(app / "scratch/new", DECLARED)

    err = (await world.deploy_all()).err

    assert err == containing("skipped scratch/new, scratch/one, which Git ignores…unchanged: 2 of 2")


@pytest.mark.parametrize(
    ("files", "message"),
    [
        (
            {"one/jobs/function.yaml": ""},
            "one/jobs/function.yaml is ignored, because one is deployed as a whole",
        ),
        ({"tests/function.yaml": ""}, "tests/function.yaml is ignored, because a search skips"),
        ({"Dockerfile": "FROM scratch", "one/function.yaml": ""}, "one/function.yaml is ignored"),
        ({"refund/handler.py": handler(0), "refund/__init__.py": ""}, "no function found in refund"),
        ({f"src/{name}": text for name, text in DECLARED.items()}, "subscribes to order.paid"),
        ({"serverless.yml": ""}, "serverless.yml is ignored"),
        ({"infra/sam.yaml": "Transform: AWS::Serverless-2016-10-31"}, "infra/sam.yaml is ignored"),
        (
            {"one/function.yaml": "functions: {a: {stages: {prod: {}}}}"},
            "functions.a.stages.prod does not apply",
        ),
        (
            {"one/function.yaml": "spec: {secrets: [A]}\nfunctions: {a: {secrets: [B]}}"},
            "this function loses A",
        ),
    ],
)
async def test_declaration_is_used_or_reported(files, message, world, app):
    write_files(app, files)
    assert message in (await world.kn("plan .")).err


async def test_schedule_of_aws_keeps_its_meaning_and_is_translated(world, app):
    write_files(app, {"one/function.yaml": "spec: {schedules: [{name: a, schedule: '0 3 * * ? *'}]}"})
    write_files(app, {"two/function.yaml": "spec: {schedules: [{name: a, schedule: 'cron(0 3 ? * 2-6 *)'}]}"})

    err = (await world.kn("plan .", Exit.USAGE_ERROR)).err

    assert err == containing(
        "write `0 3 * * mon-fri`…write `0 3 * * *`…next runs…:03:00 UTC, then…:03:00 UTC"
    )


@pytest.mark.parametrize(
    ("override", "edit"),
    [({"env": [{"name": "A", "value": "1"}]}, "env: {A: 2}"), ({"timeoutSeconds": 9}, "timeoutSeconds: 5")],
)
async def test_overridden_edit_is_reported_with_its_remedy(override, edit, world, app):
    await world.deploy_all()
    await send(
        world, f"{TYPE_PREFIX}command.service.update", "acme/one", {"spec": {}, "layers": {"flags": override}}
    )
    world.settle()
    write_files(app, {"one/function.yaml": f"spec: {{{edit}}}"})

    err = (await world.deploy_all("--changed")).err
    await world.kn(err.partition("to apply that value, run `kn-lambda ")[2].partition("`")[0])

    assert world.state("acme/one").deployment.number == 3
    assert "overrides" not in (await world.deploy_all()).err


async def test_release_that_exceeds_a_quota_deploys_nothing(start):
    world = await start(settings={"tenants": TenantSettings(quotas='{"*": {"functions": 3}}')})
    await world.deploy_all("--stage staging")

    assert "exceed it together" in (await world.kn("deploy . --from-stage staging", Exit.USAGE_ERROR)).err
    assert world.state("acme/one").is_gone


async def test_name_flag_does_not_move_to_another_tenant(world, app):
    write_files(app, {"one/function.yaml": "metadata: {namespace: other}"})
    rejected = await world.kn("deploy one --name x --no-wait", Exit.USAGE_ERROR)
    assert "function.yaml names the tenant other, but the selected tenant is acme" in rejected.err
    await world.kn("deploy one --name acme/x --no-wait")


@pytest.mark.parametrize("line", ["deploy .", "deploy one", "rollback one 1", "delete one --yes"])
async def test_change_from_a_slow_clock_is_applied(line, world, app):
    await world.deploy_all()
    world.clock.forward(days=100 * 365)
    world.specify(function=world.state("acme/one").function, has_source=False)
    before = world.state("acme/one")
    world.clock.forward(seconds=5)
    write_files(app, {"one/handler.py": handler(7)})

    await world.kn(line if line.startswith("delete") else f"{line} --no-wait")

    after = world.state("acme/one")
    assert after.is_gone if line.startswith("delete") else after.desired_at > before.desired_at
