"""The provider neither deletes nor changes what the program does not ask for."""

import json

import pytest

from tests.kn_lambda.cli_helpers import write_files
from tests.pulumi_resource.stacks import ENGINE
from tests.pulumi_resource.test_lifecycle import SHOP, both_command_lines, names, write_version_2

pytestmark = [pytest.mark.long, pytest.mark.usefixtures("tenant")]


def shop(resource, options=""):
    env = '{"VALUE": pulumi.Output.secret("kept")}'
    return f'Function("{resource}", pulumi.ResourceOptions({options}), name="shop", path="code", env={env})\n'


@both_command_lines
def test_renamed_resource_keeps_its_function(stack, kn, tenant):
    imports = f'import_="{tenant}/shop"'
    stack.write(shop("old"))
    stack.run("up", command_line=ENGINE)

    stack.write(shop("new", imports))
    assert "is not deleted, because the resource 'new' declares it" in stack.run("up")

    # The program fails after the import, so the state has both resources, with different providers.
    moved = shop("moved", f'{imports}, provider=Provider("other")')
    stack.write(f"moved = {moved}moved.id.apply(lambda _: 1 / 0)")
    stack.run("up", fails=True, command_line=ENGINE)
    assert stack.run("stack", "export", command_line=ENGINE).count(f'"id": "{tenant}/shop"') == 2
    stack.write(moved)
    stack.run("up")

    assert stack.functions()[f"{tenant}/shop"]["urn"].endswith("::moved")
    assert (kn("invoke shop {}")["value"], kn("secret ls shop")) == ("kept", ["pulumi.VALUE.1"])
    stack.run("destroy", "--run-program")
    assert names(kn, tenant) == []


@both_command_lines
def test_failed_creation_and_replacement(stack, kn, tenant):
    stack.write(shop("old"))
    stack.run("up", command_line=ENGINE)
    urn = stack.functions()[f"{tenant}/shop"]["urn"]

    stack.write(shop("old", "delete_before_replace=True"))
    assert "1 replaced" in stack.run("up", "--replace", urn)

    stack.write(shop("new"))
    assert "add an alias" in stack.run("up", "--continue-on-error", fails=True)
    assert kn("invoke shop {}")["value"] == "kept"


def test_pending_deletion_of_the_same_resource_keeps_the_function(stack, kn, tenant, home):
    stack.write(SHOP.format(""))
    stack.run("up")
    state = json.loads(stack.run("stack", "export"))
    resources = state["deployment"]["resources"]
    resources.append({**resources[-1], "delete": True})
    write_files(home, {"state.json": json.dumps(state)})
    stack.run("stack", "import", "--file", str(home / "state.json"))

    assert "is not deleted" in stack.run("up")
    assert names(kn, tenant) == ["shop"]


def test_misnamed_tenant_variable_deploys_nothing(stack, monkeypatch):
    stack.write(SHOP.format(""))
    with monkeypatch.context() as patch:
        patch.setenv("KN_LAMBDA_THIRD_PARTY", "other")
        assert "did you mean KN_LAMBDA_TENANT?" in stack.run("up", fails=True)
    assert list(stack.functions()) == []


def test_default_tenant_replaces_nothing(stack, kn, tenant, monkeypatch):
    stack.write(SHOP.format(""))
    stack.run("up")
    monkeypatch.setenv("KN_LAMBDA_TENANT", f"{tenant}b")

    assert f"stays in tenant {tenant}," in stack.run("preview", "--expect-no-changes")

    stack.write(SHOP.format('name="store"'))
    stack.run("up")
    assert list(stack.functions()) == [f"{tenant}/store"]

    stack.write('Function("renamed", name="store", path="code")')
    for _ in range(2):
        assert f'To keep the function, set tenant="{tenant}"' in stack.run("up", fails=True)
    assert names(kn, tenant) == ["store"]

    stack.run("config", "set", "kn-lambda:tenant", f"{tenant}c")
    assert "1 to replace" in stack.run("preview")


@both_command_lines
def test_ignored_code_is_deployed_only_without_the_option(stack, kn):
    stack.write(SHOP.format('env={"OLD": "1"}, spec={"scaling": {"maxReplicas": 2}, "timeoutSeconds": 9}'))
    stack.run("up", command_line=ENGINE)
    write_version_2(stack)
    options = 'opts=pulumi.ResourceOptions(ignore_changes=["{}"]), env={{"VALUE": "two"}}'

    stack.write(SHOP.format(options.format("path")))
    build_id = kn("describe shop")["build"]["build_id"]
    stack.run("up")
    assert kn("describe shop")["revisions"][0]["build_id"] == build_id
    assert kn("invoke shop {}") == {"version": 1, "value": "two"}
    configuration = kn("describe shop")["configuration"]
    assert ("OLD" in configuration["env"], {"max_scale", "timeout_seconds"} & configuration.keys()) == (
        False,
        set(),
    )

    stack.write(SHOP.format(options.format("sourceHash")))
    stack.run("up", "--refresh", "--expect-no-changes")

    stack.write(SHOP.format('env={"VALUE": "two"}'))
    stack.run("up")
    assert kn("invoke shop {}")["version"] == 2


def test_public_url_is_known_unless_the_function_becomes_public(stack):
    program = SHOP + 'Function("mail", path="mail", env={{"URL": shop.public_url}})'
    public = 'spec={"http": {"public": True}}'
    write_files(stack.folder, {"mail/handler.py": "def handler(event):\n    return 1\n"})
    stack.write(program.format(public))
    assert "URL is added: [unknown]" in stack.run("preview")
    stack.run("up")

    write_version_2(stack)
    assert "1 to update" in stack.run("preview")

    stack.write(program.format(""))
    preview = stack.run("preview")
    assert ("2 to update" in preview, "[unknown]" in preview) == (True, False)


def test_spec_overrides_another_spelling_in_function_yaml(stack, kn):
    write_files(stack.folder, {"code/function.yaml": "spec: {scaling: {maxReplicas: 5}}"})
    stack.write(SHOP.format('spec={"scaling": {"max_replicas": 2}}'))

    stack.run("up")

    assert kn("describe shop")["configuration"]["max_scale"] == 2


def test_name_selects_one_of_several_functions_and_marks_it_as_managed(stack, kn):
    manifest = "functions: {other: {scaling: {maxReplicas: 5}}, shop: {scaling: {maxReplicas: 3}}}"
    write_files(stack.folder, {"code/function.yaml": manifest})
    stack.write(SHOP.format(""))

    stack.run("up")

    function = kn("describe shop")
    assert (function["configuration"]["max_scale"], function["managed_by"]) == (3, "pulumi")


@both_command_lines
def test_empty_or_misspelled_stage_is_an_error(stack):
    for stage, problem in {"": "invalid stage ''", "prodution": "did you mean the stage production?"}.items():
        stack.write(SHOP.format(f"stage={stage!r}"))
        assert problem in stack.run("preview", fails=True)

    stack.write(SHOP.format('stage="prod", confirm_target=True'))
    assert "did you mean" not in stack.run("preview")


def test_replacement_and_deletion_name_the_secrets_that_end_with_the_function(stack, kn):
    kn("secret set shop MINE", keys=b"set by hand")
    stack.write(shop("shop"))
    stack.run("up")

    stack.write(shop("shop").replace('name="shop"', 'name="other"'))
    assert "also deletes its own secrets: MINE" in stack.run("preview")
    assert "also deletes its own secrets: MINE" in stack.run("destroy")
