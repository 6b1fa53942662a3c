"""A Function on the local platform. The tests of the gRPC translation also run with Pulumi's CLI."""

import base64
import json
import re
import signal
from argparse import Namespace

import pytest

from kn_lambda.api.connection import connect_service
from kn_lambda.api.function_secrets import ClusterSecret, SecretOwner
from tests.kn_lambda.cli_helpers import write_files
from tests.pulumi_resource.stacks import ENGINE, PULUMI, files_containing
from tests.support.on_the_path import needs
from tests.support.waiting import eventually

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("tenant")]
both_command_lines = pytest.mark.parametrize(
    "command_line", [ENGINE, pytest.param(PULUMI, marks=needs("pulumi"))]
)

SHOP = 'shop = Function("shop", path="code", {})\n'
NEVER_READY = {"code/handler.py": "import time\ntime.sleep(3600)\n\ndef handler(event):\n    return 1\n"}
BROKEN_BUILD = "--no-index\nno-such-package\n"


def write_version_2(stack):
    handler = stack.folder / "code/handler.py"
    handler.write_text(handler.read_text().replace("'version': 1", "'version': 2"))


def names(kn, tenant):
    return [function["parser_id"] for function in kn(f"ls --tenant {tenant}")]


def test_preview_up_and_destroy(stack, kn, tenant):
    exports = (
        'pulumi.export("all", [shop.id, shop.name, shop.tenant, shop.revision, shop.public_url, shop.url])'
    )
    stack.write(SHOP.format('env={"VALUE": "one"}') + exports)

    preview = stack.run("preview")
    assert "1 file, +4: handler.py (new)" in preview.partition("Diagnostics")[2]
    assert "VALUE is added: one" in preview
    assert names(kn, tenant) == []

    stack.run("up")
    function = kn("describe shop")
    assert function["revisions"][0]["ready_at"]
    assert stack.outputs()["all"] == [f"{tenant}/shop", "shop", tenant, 1, "", function["url"]]
    assert kn("invoke shop {}") == {"version": 1, "value": "one"}

    write_version_2(stack)
    assert "1 file, +1 \N{MINUS SIGN}1: handler.py" in stack.run("preview")
    stack.run("up")
    assert kn("invoke shop {}")["version"] == 2

    stack.run("destroy")
    assert kn("describe shop")["phase"] == "deleted"


@both_command_lines
def test_created_line_has_no_progress_message(stack):
    stack.write(SHOP.format(""))

    output = stack.run("up")

    assert "the build" in output
    (created,) = re.findall(r"Function +shop +created.*", output)
    assert "build" not in created


def test_unchanged_code_is_no_change(stack, kn):
    stack.write(SHOP.format(""))
    stack.run("up")
    events = kn("describe shop")["events"]

    (stack.folder / "code").rename(stack.folder / "moved")
    write_files(stack.folder / "moved", {".env": "EXCLUDED=1"})
    (stack.folder / "moved/handler.py").touch()
    stack.write('import pathlib\nFunction("shop", path=pathlib.Path("moved"))')
    stack.run("up", "--refresh", "--expect-no-changes")
    assert kn("describe shop")["events"] == events

    kn("restart shop")
    stack.run("refresh")
    stack.run("preview", "--expect-no-changes")


def test_inputs_override_function_yaml_and_flags(stack, kn, tenant):
    manifest = """
        metadata: {name: named}
        spec: {scaling: {maxReplicas: 5, targetConcurrency: 7}, env: {A: file, B: file}}
    """
    write_files(stack.folder, {"code/function.yaml": manifest})
    spec = '{"scaling": {"maxReplicas": 2}, "http": {"public": True, "tokenFrom": "TOKEN"}}'
    env = '{"A": "input", "C": "input", "TOKEN": pulumi.Output.secret("token-of-the-tests-0123")}'
    stack.write(SHOP.format(f"env={env}, spec={spec}") + 'pulumi.export("public", shop.public_url)')
    stack.run("up")
    declared = kn("describe named")["configuration"]
    assert declared["env"] == {"A": "input", "B": "file", "C": "input", "HANDLER_EVENT": "data"}
    assert (declared["max_scale"], declared["target_concurrency"]) == (2, 7)
    assert stack.outputs()["public"] == kn("describe named")["public_url"]

    write_files(stack.folder, {"code/function.yaml": manifest.replace("B: file", "B: edited")})
    stack.write(SHOP.format('env={"A": "input"}'))
    stack.run("up")
    declared = kn("describe named")["configuration"]
    assert declared["env"] == {"A": "input", "B": "edited", "HANDLER_EVENT": "data"}
    assert "public" not in declared

    kn(f"deploy {stack.folder / 'code'} --env A=flag --env EXTRA=flag --min 1")
    stack.run("up", "--refresh")
    assert kn("describe named")["configuration"] == declared


def test_refresh_sees_manual_rollback(stack, kn, tenant):
    stack.write(SHOP.format(""))
    stack.run("up")
    stack.write(SHOP.format('env={"VALUE": "two"}'))
    stack.run("up")
    kn("rollback shop 1")

    assert "1 updated" in stack.run("refresh")
    assert stack.functions()[f"{tenant}/shop"]["outputs"]["revision"] == 3
    stack.run("refresh")
    stack.run("preview", "--expect-no-changes", fails=True)
    stack.run("up")
    assert kn("describe shop")["configuration"]["env"]["VALUE"] == "two"
    stack.run("preview", "--refresh", "--expect-no-changes")


def test_function_deleted_by_hand(stack, kn, home):
    stack.write(SHOP.format(""))
    stack.run("up")
    write_files(home, {"before.json": stack.run("stack", "export", command_line=ENGINE)})
    kn("delete shop --yes")

    stack.run("refresh")
    assert stack.functions() == {}
    assert "+ 1 to create" in stack.run("preview")

    stack.run("stack", "import", "--file", str(home / "before.json"), command_line=ENGINE)
    stack.run("destroy")
    assert stack.functions() == {}


def test_existing_function_must_be_imported(stack, kn, tenant):
    kn(f"deploy {stack.folder / 'code'} --name shop --env VALUE=one")
    stack.write(SHOP.format('env={"VALUE": "two"}'))
    assert "already exists" in stack.run("preview")
    assert f'import_="{tenant}/shop"' in stack.run("up", fails=True)
    assert stack.functions() == {}

    stack.write(SHOP.format('opts=pulumi.ResourceOptions(import_="missing")'))
    assert "does not exist" in stack.run("up", fails=True)

    stack.write(SHOP.format(f'env={{"VALUE": "one"}}, opts=pulumi.ResourceOptions(import_="{tenant}/shop")'))
    stack.run("up")
    assert kn("describe shop")["revision"] == 1
    assert list(stack.functions()) == [f"{tenant}/shop"]
    stack.run("preview", "--refresh", "--expect-no-changes")


def test_new_name_or_tenant_replaces_function(stack, kn, tenant):
    stack.write(SHOP.format(""))
    stack.run("up")

    for change in ('name="store"', f'tenant="{tenant}b"'):
        stack.write(SHOP.format(change))
        assert "1 to replace" in stack.run("preview")

    stack.write(SHOP.format(f'name="store", tenant="{tenant}b"'))
    assert "1 replaced" in stack.run("up")
    assert (names(kn, tenant), names(kn, f"{tenant}b")) == ([], ["store"])


def test_stage_selects_overrides_and_shared_secrets(stack, kn, tenant):
    manifest = "spec: {env: {VALUE: live}}\nstages: {staging: {secrets: [VALUE]}}"
    write_files(stack.folder, {"code/function.yaml": manifest})
    stack.write(SHOP.format('stage="staging"') + 'pulumi.export("all", [shop.id, shop.tenant, shop.stage])')
    assert f"secret set --shared VALUE --tenant {tenant} --stage staging" in stack.run("preview")

    kn("secret set --shared VALUE --stage staging", keys=b"shared")
    stack.run("up")
    assert stack.outputs()["all"] == [f"{tenant}..staging/shop", tenant, "staging"]
    assert kn("invoke shop {} --stage staging")["value"] == "shared"
    stack.run("preview", "--refresh", "--expect-no-changes")

    stack.write(SHOP.format('stage="production"'))
    assert "1 replaced" in stack.run("up")
    assert kn("invoke shop {}")["value"] == "live"
    stack.write(SHOP.format(""))
    stack.run("preview", "--expect-no-changes")


def test_secrets_never_appear_in_plain_text(stack, kn, tenant, platform, home):
    values = [f"{word}-secret-of-{tenant}" for word in ("first", "second")]
    stack.write(SHOP.format('env={"VALUE": pulumi.Config().require_secret("value")}'))
    kn("secret set shop MINE", keys=b"set by hand")

    for value in values:
        stack.run("config", "set", "--secret", "value", value)
        stack.run("preview", "--diff")
        assert len(kn("secret ls shop")) == 1 + values.index(value), "a preview stores nothing"
        stack.run("up")
        stack.run("preview", "--refresh", "--expect-no-changes")
        stack.printed += json.dumps(kn("describe shop"))

    for text in (*values, *(base64.b64encode(value.encode()).decode() for value in values)):
        assert text not in stack.printed
        assert files_containing(text, home) == []
    for value in values:  # The cluster's Secret has the values in base64.
        assert files_containing(value, platform) == []
    assert kn("invoke shop {}")["value"] == values[1]

    stack.run("destroy")
    assert kn("secret ls shop") == ["MINE"]


def test_variable_that_becomes_secret(stack, kn):
    stack.write(SHOP.format('env={"VALUE": "was-plain"}'))
    stack.run("up")

    stack.write(SHOP.format('env=pulumi.Output.secret({"VALUE": "was-plain"})'))
    assert "was-plain" not in stack.run("preview").partition("Diagnostics")[2]
    stack.run("up")
    assert "was-plain" not in json.dumps(kn("describe shop")["configuration"])
    assert kn("invoke shop {}")["value"] == "was-plain"

    flags = Namespace(kube_context="", namespace="", server="", context="", quiet=True, color="auto")
    with connect_service(flags) as service:
        ClusterSecret(flags, service, SecretOwner(service.settings.third_party, "shop")).update(
            lambda values: {}
        )
    stack.run("up", "--refresh")
    assert kn("secret ls shop") == ["pulumi.VALUE.1"], "a refresh detects the deleted Secret"


def test_failed_rollout_masks_secrets(stack):
    """The runtime wrapper redacts only long values, so the provider must mask the short one."""
    code = "import os\nraise ValueError(os.environ['LONG'] + ' ' + os.environ['SHORT'])\ndef handler(e): 1\n"
    write_files(stack.folder, {"code/handler.py": code})
    long, short = 'pulumi.Output.secret("quoted-by-" + "the-error")', 'pulumi.Output.secret("pin-" + "471")'
    stack.write(SHOP.format(f'env={{"LONG": {long}, "SHORT": {short}}}'))

    assert "ValueError: [redacted] [secret]" in stack.run("up", fails=True)
    assert "warning: the value of SHORT is too short to redact" in stack.printed
    assert "the value of LONG" not in stack.printed
    for secret in ("quoted-by-the-error", "pin-471"):
        assert secret not in stack.printed + json.dumps(stack.functions())


def test_failed_build_is_reported_and_retried(stack, kn, tenant):
    write_files(stack.folder, {"code/requirements.txt": BROKEN_BUILD})
    stack.write(SHOP.format(""))

    assert "no-such-package" in stack.run("up", fails=True).partition("Diagnostics")[2]
    assert list(stack.functions()) == [f"{tenant}/shop"]
    stack.run("refresh")
    stack.run("preview", "--expect-no-changes", fails=True)

    (stack.folder / "code/requirements.txt").unlink()
    stack.run("up")
    assert kn("describe shop")["phase"] == "ready"
    stack.run("preview", "--refresh", "--expect-no-changes")


def test_pending_approval_fails_with_plan_id(stack, kn, command_line):
    name = f"{command_line}/gated"
    stack.write(
        SHOP.format(f'name="gated", tenant="{command_line}", env={{"VALUE": pulumi.Output.secret("gated")}}')
    )
    assert "this change requires approval (review)" in stack.run("preview")

    for command in ("up", "destroy"):
        plan_id = re.search(r"approve (plan-\w+)", stack.run(command, fails=True))[1]
        stack.run("refresh")
        assert plan_id in stack.run(command, fails=True)
        kn(f"approve {plan_id} --context reviewer")
        stack.run(command)
        assert kn(f"describe {name}")["phase"] == {"up": "ready", "destroy": "deleted"}[command]

    stack.run("up", fails=True)
    stack.run("refresh")
    plan_id = kn(f"describe {name}")["parked"]["plan_id"]
    assert f"reject {plan_id}" in stack.run("destroy")


def test_unknown_inputs_in_preview(stack):
    stack.write("""
        first = Function("first", path="code")
        Function("variable", path="code", env={"VALUE": first.url, "KEY": pulumi.Output.secret(first.url)})
        Function("folder", path=first.url.apply(lambda _: "code"))
        Function("named", path="code", name=first.revision.apply(lambda number: f"named-{number:.0f}"))
        Function("settings", path="code", env=first.url.apply(lambda url: {"VALUE": url}))
    """)

    diagnostics = stack.run("preview").partition("Diagnostics")[2]
    assert "VALUE is added: [unknown]" in diagnostics
    assert diagnostics.count("some inputs are not known yet") == 3


@both_command_lines
def test_interrupt_records_function(stack, kn, tenant):
    write_files(stack.folder, NEVER_READY)
    stack.write(SHOP.format(""))

    with stack.start("up") as process:
        eventually(lambda: process.poll() is not None or names(kn, tenant), seconds=200)
        process.send_signal(signal.SIGINT)
        output = process.communicate(timeout=120)[0]

    assert process.returncode
    assert f"the deployment of {tenant}/shop continues" in output
    assert stack.functions()[f"{tenant}/shop"]["initErrors"]
    stack.run("destroy", command_line=ENGINE)
    assert names(kn, tenant) == []


def test_custom_timeout(stack, tenant):
    write_files(stack.folder, NEVER_READY)
    stack.write(
        SHOP.format('opts=pulumi.ResourceOptions(custom_timeouts=pulumi.CustomTimeouts(create="1s"))')
    )

    assert f"{tenant}/shop is not ready yet" in stack.run("up", fails=True)
    stack.run("destroy")


def test_explicit_provider(stack, kn, tenant, platform, home, monkeypatch):
    token = (platform / "run/api-token").read_text().strip()
    monkeypatch.setenv("SHOP_TOKEN", token)
    monkeypatch.setenv("URL", json.loads((platform / "run/addresses.json").read_text())["service"])
    program = f"""
        from os import environ
        provider = Provider("p", server=environ["URL"], token=environ["SHOP_TOKEN"], tenant="{tenant}b")
        Function("shop", pulumi.ResourceOptions(provider=provider), path="code", env={{"A": %s}})
    """
    stack.write(program % '"plain"')
    stack.run("up")
    assert names(kn, f"{tenant}b") == ["shop"]
    assert files_containing(token, home / "state") == []

    stack.write(program % 'pulumi.Output.secret("hidden")')
    stack.run("up")
    assert kn(f"secret ls {tenant}b/shop") == ["pulumi.A.1"], "a URL and a token are enough"


def test_function_of_another_environment_is_not_touched(stack, kn, tenant, home):
    stack.write(SHOP.format(""))
    stack.run("up")
    state = stack.run("stack", "export", command_line=ENGINE).replace('"knative-lambda-local"', '"other"')
    write_files(home, {"other.json": state})
    stack.run("stack", "import", "--file", str(home / "other.json"), command_line=ENGINE)

    for command in ("up", "refresh", "destroy"):
        assert f"deployed {tenant}/shop to the namespace other" in stack.run(command, fails=True)
    assert names(kn, tenant) == ["shop"]


@pytest.mark.parametrize(
    ("program", "message"),
    [
        ('Function("shop", path="missing")', "path 'missing' does not exist"),
        ('Function("shop", path="code", name="no spaces")', "invalid name 'no spaces'; allowed:"),
        ('Function("a/b", path="code")', "pass the tenant in the input tenant"),
        ('Function("shop", path="code", spec={"scalling": {}})', "scalling"),
        ('Function("shop", path="code", env={"PORT": pulumi.Output.secret("8080")})', "PORT"),
        ('for n in "ab": Function(n, path="code", name="shop")', "also declares"),
    ],
)
def test_invalid_function_fails_preview(stack, program, message):
    stack.write(program)

    assert message in stack.run("preview", fails=True).partition("error")[2]


@needs("pulumi")
@pytest.mark.parametrize("command_line", [PULUMI])
def test_pulumi_reports_failures_and_imports(stack, kn, tenant, platform, home):
    """Several cases share two updates, because each run of Pulumi's CLI takes seconds."""
    token = (platform / "run/api-token").read_text().strip()
    kn(f"deploy {stack.folder / 'code'} --name existing")
    write_files(
        stack.folder, {"broken/handler.py": "def handler(e): 1", "broken/requirements.txt": BROKEN_BUILD}
    )
    stack.run("config", "set", "--plaintext", "kn-lambda:token", token, command_line=ENGINE)
    stack.write(f"""
        Function("broken", path="broken")
        Function("gated", path="code", tenant="pulumi")
        Function("existing", pulumi.ResourceOptions(import_="{tenant}/existing"), path="code")
    """)

    output = stack.run("up", "--continue-on-error", fails=True).partition("Diagnostics")[2]

    assert "no-such-package" in output
    assert kn("describe pulumi/gated")["parked"]["plan_id"] in output
    failed = {id_: bool(resource.get("initErrors")) for id_, resource in stack.functions().items()}
    assert failed == {f"{tenant}/broken": True, "pulumi/gated": True, f"{tenant}/existing": False}
    assert kn("describe existing")["revision"] == 1
    assert files_containing(token, home / "state/.pulumi/stacks") == []
    stack.run("destroy", command_line=ENGINE)
