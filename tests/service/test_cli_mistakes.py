"""The CLI warns about ordinary mistakes whose detection needs the control plane's state."""

import json

import pytest

from automation.events.configuration import Configuration
from tests.kn_lambda.cli_helpers import containing, write_files
from tests.service.tenant_harness import ACME
from tests.service.test_secret_rotation import GATED, LEFT, Platform

pytestmark = pytest.mark.usefixtures("folder")


@pytest.fixture
def folder(tmp_path, monkeypatch):
    monkeypatch.chdir(write_files(tmp_path, {"left/function.yaml": "spec: {secrets: [KEY, OTHER]}"}))


@pytest.fixture
async def connect(terminal, monkeypatch):
    """Returns a function that connects the CLI to a platform, for the tenant acme."""

    async def connect(world):
        kn = await terminal(world)
        monkeypatch.setenv("KN_LAMBDA_TENANT", "acme")
        monkeypatch.setattr("kn_lambda.terminal.prompts.read_secret", lambda label, may_ask: b"s3cret")
        return lambda line: kn(*line.split())

    return connect


def deploy_plain_variable(world):
    image = f"{world.settings.image_repository}@sha256:{'2' * 64}"
    world.specify(function=LEFT, image=image, configuration=Configuration(env=(("KEY", "plain"),)))
    world.observe()


@pytest.mark.parametrize("owner", ["left", "--shared"])
async def test_secret_behind_a_plain_variable_gets_a_working_hint(owner, make, connect):
    deploy_plain_variable(world := make(Platform))

    status, _, err = await (await connect(world))(f"secret set {owner} KEY --no-wait")

    assert (status, err) == (0, containing("acme/left does not get this value…deploy left --unset KEY\n"))
    assert "next:" not in err


@pytest.mark.parametrize(("revision", "warns"), [("", True), ("2", True), ("1", False)])
async def test_rollback_warns_if_it_replaces_a_secret(revision, warns, make, connect):
    deploy_plain_variable(world := make(Platform))
    world.deploy_image(LEFT, "3")
    world.observe()

    status, _, err = await (await connect(world))(f"rollback left {revision} -y --no-wait")

    assert (status, "warning: this rollback replaces the secret KEY with" in err) == (0, warns)


async def test_change_names_the_pending_one_that_it_supersedes(make, connect):
    kn = await connect(world := make(Platform, gates=GATED))
    pending = await world.submit(KEY="new", ADDED="new")

    assert "supersedes" not in (await kn("secret set --shared OTHER"))[2]
    assert "supersedes" not in (await kn("secret set right KEY --no-wait"))[2]
    status, _, err = await kn("secret set --shared KEY")

    assert (status, err) == (4, containing(f"supersedes {pending['id']}…its value of ADDED, KEY\n"))


async def test_deletion_names_the_pending_change_that_it_supersedes(make, connect):
    kn = await connect(world := make(Platform, gates=GATED))
    await world.submit(UNUSED="old")
    pending = await world.submit(KEY="new", UNUSED="new")

    status, _, err = await kn("secret rm --shared UNUSED")

    assert (status, err) == (0, containing(f"supersedes {pending['id']}…its value of KEY, UNUSED\n"))


@pytest.mark.parametrize(
    ("flags", "scope"),
    [
        ("", "tenant acme, stage staging"),
        ("--tenant globex", "tenant globex, stage staging"),
        ("--stage qa", "tenant acme, stage qa"),
        ("--all-tenants", "all tenants, all stages"),
    ],
)
async def test_token_gets_the_selected_tenant_and_stage(flags, scope, make, connect, monkeypatch):
    kn = await connect(make(Platform))
    monkeypatch.setenv("KN_LAMBDA_STAGE", "staging")

    status, _, err = await kn(f"token create ci {flags}")

    assert (status, err) == (0, containing(f"ci for {scope} (read)"))


async def test_command_outside_the_scope_of_the_token_names_that_scope(make, connect, monkeypatch):
    kn = await connect(make(Platform))
    created = await kn("token create ci --tenant acme --stage staging --permissions deploy -o json")
    monkeypatch.setenv("KN_LAMBDA_TOKEN", json.loads(created[1])["token"])
    note = "your token can access only tenant acme, stage staging, not tenant acme, stage"

    for line in ("secret set left KEY", "deploy left --image f:1", "deploy --name other --image f:1"):
        assert (await kn(line))[::2] == (6, containing(f"{note} production")), line
    assert (await kn("stage delete pr-1 -y --ignore-not-found"))[::2] == (0, containing(f"{note} pr-1"))
    assert "your token" not in (await kn("stage delete staging -y --ignore-not-found"))[2]


async def test_token_errors_say_what_to_pass(make, connect, monkeypatch):
    kn = await connect(make(Platform))

    assert (await kn("token revoke ci"))[::2] == (6, containing("ID, not its name\n…kn-lambda token ls"))
    monkeypatch.setenv("KN_LAMBDA_TOKEN", f"Bearer {ACME}")
    status, _, err = await kn("ls")
    assert (status != 0, err, ACME in err) == (True, containing("`Bearer`…remove that prefix"), False)


async def test_rest_of_a_loops_input_gets_a_warning(make, connect, monkeypatch):
    kn = await connect(make(Platform))
    with (write_files(".", {"names": "left\nright\n"}) / "names").open() as names:
        names.seek(len("left\n"))
        monkeypatch.setattr("sys.stdin", names)
        status, _, err = await kn("secret set left NEW")

    assert (status, err) == (0, containing("warning: standard input is the rest of a partly read file"))
