"""The built-in `pulumi` package: stack references, stashes and state lookups."""

import json
from collections.abc import Callable
from pathlib import Path
from typing import Any

import pulumi
import pytest

from engine import Engine, StackRef, UpdateFailed
from engine.tests.fake import Group, Thing, World
from tests.support import states

BASE = StackRef("infra", "prod")


def exporting_program(**outputs: Any) -> Callable[[], None]:
    def program() -> None:
        for name, value in outputs.items():
            pulumi.export(name, pulumi.Output.secret(value[1]) if isinstance(value, tuple) else value)

    return program


def reading_program(name: str = "organization/infra/prod") -> Callable[[], None]:
    """A program that exports what it finds in the other stack."""

    async def program() -> None:
        other = pulumi.StackReference("other", name)
        pulumi.export("region", other.require_output("region"))
        pulumi.export("password", other.get_output("password"))
        pulumi.export("missing", other.get_output("missing"))
        details = await other.get_output_details("password")
        pulumi.export("shown", details.value)

    return program  # type: ignore[return-value]


def test_reads_outputs_of_another_stack(engine: Engine, stack: StackRef) -> None:
    engine.up(BASE, exporting_program(region="north", password=("secret", "pa55")))

    result = engine.up(stack, reading_program())

    assert result.outputs == {"region": "north", "password": "pa55"}
    assert result.secret_names == {"password"}
    assert result.changes == {"create": 1, "read": 1}


def test_a_reference_is_recorded_as_pulumi_does(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(BASE, exporting_program(region="north", password=("secret", "pa55")))
    engine.up(stack, reading_program())

    state = states.named(root, stack, "other")
    assert state["type"] == "pulumi:pulumi:StackReference"
    assert state["id"] == "organization/infra/prod"
    assert state["external"] is True
    assert state["inputs"] == {"name": "organization/infra/prod"}
    assert state["outputs"]["name"] == "organization/infra/prod"
    assert state["outputs"]["outputs"]["region"] == "north"
    assert state["outputs"]["secretOutputNames"] == ["password"]
    assert state["provider"].startswith("urn:pulumi:dev::proj::pulumi:providers:pulumi::default::")
    states.assert_sound(root, stack)


def test_referenced_secrets_are_reencrypted(
    make_engine: Callable[..., Engine], stack: StackRef, root: Path
) -> None:
    make_engine().up(BASE, exporting_program(password=("secret", "pa55")))
    make_engine().up(stack, exporting_program(own=("secret", "x")))  # has a salt of its own now

    def program() -> None:
        pulumi.export("password", pulumi.StackReference("other", BASE.full_name).outputs["password"])

    make_engine().up(stack, program)

    def salt(ref: StackRef) -> str:
        return str(states.latest(root, ref)["secrets_providers"]["state"]["salt"])

    assert salt(stack) != salt(BASE)
    assert "pa55" not in states.checkpoint_file(root, stack).read_text()
    assert make_engine().outputs(stack).values == {"password": "pa55"}


def test_an_unchanged_reference_writes_nothing(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(BASE, exporting_program(region="north", password=("secret", "pa55")))
    engine.up(stack, reading_program())
    before = states.checkpoint_file(root, stack).read_bytes()

    assert engine.up(stack, reading_program()).changes == {"same": 1}
    assert states.named(root, stack, "other") in json.loads(before)["checkpoint"]["latest"]["resources"]


def test_next_run_sees_changed_outputs(engine: Engine, stack: StackRef) -> None:
    engine.up(BASE, exporting_program(region="north"))
    engine.up(stack, reading_program())
    engine.up(BASE, exporting_program(region="south"))

    result = engine.up(stack, reading_program())

    assert result.outputs["region"] == "south"
    assert result.changes == {"same": 1, "read": 1}


@pytest.mark.parametrize("name", ["base", "organization/base", "organization/proj/base"])
def test_accepts_short_stack_names(engine: Engine, stack: StackRef, name: str) -> None:
    engine.up(StackRef("proj", "base"), exporting_program(region="north"))

    assert engine.up(stack, reading_program(name)).outputs["region"] == "north"


@pytest.mark.parametrize(
    ("name", "text"),
    [
        ("organization/infra/gone", "no stack named 'gone' found in project 'infra'"),
        ("acme/infra/prod", "the organization is always 'organization'"),
        ("a/b/c/d", "is not a valid stack name"),
    ],
)
def test_reports_invalid_stack_reference(engine: Engine, stack: StackRef, name: str, text: str) -> None:
    with pytest.raises(UpdateFailed, match=text):
        engine.up(stack, lambda: pulumi.StackReference("other", name))


def test_a_preview_reads_references_too(engine: Engine, stack: StackRef) -> None:
    engine.up(BASE, exporting_program(region="north"))

    assert engine.preview(stack, reading_program()).changes == {"create": 1, "read": 1}


def test_preview_skips_reference_with_unknown_name(engine: Engine, stack: StackRef) -> None:
    def program() -> None:
        other = pulumi.StackReference("other", Thing("a").answer)  # type: ignore[arg-type]
        Thing("b", region=other.get_output("region"))

    assert engine.preview(stack, program).changes["create"] == 3


def test_destroy_keeps_referenced_stack(engine: Engine, stack: StackRef, root: Path) -> None:
    engine.up(BASE, exporting_program(region="north"))
    engine.up(stack, reading_program())

    engine.destroy(stack)

    assert states.resources(root, stack) == []
    assert engine.outputs(BASE).values == {"region": "north"}


def test_a_stash_keeps_its_first_value(engine: Engine, stack: StackRef, root: Path) -> None:
    def program(value: str) -> Callable[[], None]:
        def run() -> None:
            stash = pulumi.Stash("kept", input=pulumi.Output.secret(value))
            pulumi.export("kept", stash.output)
            pulumi.export("given", stash.input)

        return run

    assert engine.up(stack, program("one")).outputs == {"kept": "one", "given": "one"}
    result = engine.up(stack, program("two"))
    assert result.outputs == {"kept": "one", "given": "two"}
    assert result.changes == {"same": 1, "update": 1}
    assert engine.up(stack, program("two")).changes == {"same": 2}
    assert engine.refresh(stack).changes == {"same": 2}
    assert engine.outputs(stack).secret_names == {"kept", "given"}


def test_rejects_stash_without_input(engine: Engine, stack: StackRef) -> None:
    with pytest.raises(UpdateFailed, match="missing required property 'input'"):
        engine.up(stack, lambda: pulumi.Stash("kept"))


def test_get_resource_finds_registered_urn(engine: Engine, stack: StackRef) -> None:
    def program() -> None:
        thing = Thing("a", computed=True)
        resource = pulumi.runtime.invoke_output("pulumi:pulumi:getResource", {"urn": thing.urn})
        pulumi.export("id", resource.apply(lambda it: it["id"]))
        pulumi.export("answer", resource.apply(lambda it: it["state"]["answer"]))

    assert engine.up(stack, program).outputs == {"id": "a-1", "answer": "42"}


def test_rehydrates_resource_from_urn(engine: Engine, stack: StackRef) -> None:
    class Seen(pulumi.CustomResource):
        answer: pulumi.Output[str]

        def __init__(self, urn: str) -> None:
            super().__init__("fake:index:Thing", "a", {"answer": None}, pulumi.ResourceOptions(urn=urn))

    async def program() -> None:
        urn = await Thing("a", computed=True).urn.future()
        pulumi.export("answer", Seen(str(urn)).answer)

    assert engine.up(stack, program).outputs == {"answer": "42"}


def test_get_resource_rejects_unknown_urn(engine: Engine, stack: StackRef) -> None:
    def program() -> None:
        pulumi.runtime.invoke("pulumi:pulumi:getResource", {"urn": "urn:pulumi:dev::proj::x:y:Z::gone"})

    with pytest.raises(UpdateFailed, match="unknown resource urn:pulumi:dev::proj::x:y:Z::gone"):
        engine.up(stack, program)


def test_functions_read_other_stacks(engine: Engine, stack: StackRef, world: World) -> None:
    engine.up(BASE, lambda: Group("g", outputs={"size": 1}) and pulumi.export("region", "north"))

    def program() -> None:
        outputs = pulumi.runtime.invoke("pulumi:pulumi:readStackOutputs", {"name": BASE.full_name})
        resources = pulumi.runtime.invoke(
            "pulumi:pulumi:readStackResourceOutputs", {"stackName": BASE.full_name}
        )
        pulumi.export("outputs", outputs.value["outputs"])
        pulumi.export("group", resources.value["outputs"]["urn:pulumi:prod::infra::fake:index:Group::g"])

    assert engine.up(stack, program).outputs == {
        "outputs": {"region": "north"},
        "group": {"type": "fake:index:Group", "outputs": {"size": 1}},
    }


def test_new_stack_reads_its_own_resources(engine: Engine, stack: StackRef) -> None:
    seen = []

    def program() -> None:
        arguments = {"stackName": stack.full_name}
        seen.append(pulumi.runtime.invoke("pulumi:pulumi:readStackResourceOutputs", arguments).value)

    engine.preview(stack, program)

    assert seen == [{"name": stack.full_name, "outputs": {}}]
