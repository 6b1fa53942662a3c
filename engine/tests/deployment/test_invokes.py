"""Provider invokes, resource reads and existence checks."""

from pathlib import Path
from typing import Any

import pulumi
import pytest
from pulumi import InvokeOutputOptions
from pulumi import ResourceOptions as Options
from pulumi.runtime import exists_resource, invoke, invoke_output

from engine import Engine, StackRef, UpdateFailed
from engine.tests.fake import FakeCloud, Group, Thing, World
from tests.support import states

SUM = "fake:index:sum"


def test_invoke_waits_for_dependencies(engine: Engine, stack: StackRef, world: World) -> None:
    def program() -> None:
        thing = Thing("a")
        invoke_output(SUM, {}, InvokeOutputOptions(depends_on=[thing]))

    engine.up(stack, program)

    assert [call for call in world.calls if call[0] in ("create", "invoke")] == [
        ("create", "a"),
        ("invoke", SUM),
    ]


@pytest.mark.parametrize("within", [False, True], ids=["resource", "component"])
def test_preview_skips_invoke_with_uncreated_dependency(
    engine: Engine, stack: StackRef, world: World, within: bool
) -> None:
    seen: list[Any] = []

    def program() -> None:
        group = Group("g")
        thing = Thing("a", Options(parent=group))
        options = InvokeOutputOptions(depends_on=[group if within else thing])
        invoke_output(SUM, {"numbers": [1]}, options).apply(seen.append)

    engine.preview(stack, program)
    assert (world.names("invoke"), seen) == ([], [])

    engine.up(stack, program)
    engine.preview(stack, program)
    assert seen == [{"sum": 1}, {"sum": 1}]


def test_error_names_invalid_argument(engine: Engine, stack: StackRef) -> None:
    with pytest.raises(
        UpdateFailed, match=r"invoke of fake:index:sum failed: they must be numbers \(numbers\)"
    ):
        engine.up(stack, lambda: invoke(SUM, {"numbers": "many"}))


def test_program_can_catch_invoke_error(engine: Engine, stack: StackRef) -> None:
    def program() -> None:
        try:
            invoke(SUM, {"fail": True})
        except Exception as error:  # the SDK raises nothing narrower
            pulumi.export("error", str(error))

    assert "no such thing" in engine.up(stack, program).outputs["error"]


def test_unknown_provider_config_makes_invoke_unknown(engine: Engine, stack: StackRef, world: World) -> None:
    seen: list[Any] = []

    def program() -> None:
        cloud = FakeCloud("cloud", region=Thing("a", computed=True).answer)
        invoke_output(SUM, {}, pulumi.InvokeOptions(provider=cloud)).apply(seen.append)

    engine.preview(stack, program)
    assert (world.names("invoke"), seen) == ([], [])

    engine.up(stack, program)
    assert seen == [{"sum": 0, "region": "42"}]


def test_invoke_uses_parent_provider(engine: Engine, stack: StackRef) -> None:
    def program() -> None:
        cloud = FakeCloud("cloud", region="north")
        group = Group("g", Options(providers=[cloud]))
        answer = invoke_output(SUM, {}, pulumi.InvokeOptions(parent=group))
        pulumi.export("region", answer.apply(lambda it: it["region"]))

    assert engine.up(stack, program).outputs == {"region": "north"}


class ExternalThing(pulumi.CustomResource):
    """A Thing that is read, not managed."""

    answer: pulumi.Output[str]
    size: pulumi.Output[int]

    def __init__(self, name: str, id: str, opts: Options | None = None) -> None:
        super().__init__(
            "fake:index:Thing", name, {"answer": None, "size": None}, Options.merge(opts, Options(id=id))
        )


def test_read_honours_resource_options(engine: Engine, stack: StackRef, world: World, root: Path) -> None:
    world.resources["there"] = {"answer": "7", "size": 3}

    def program() -> None:
        cloud = FakeCloud("cloud", region="north")
        group = Group("g", Options(providers=[cloud]))
        seen = ExternalThing("s", "there", Options(parent=group, additional_secret_outputs=["answer"]))
        pulumi.export("answer", seen.answer)
        pulumi.export("size", seen.size)

    result = engine.up(stack, program)

    assert result.outputs == {"answer": "7", "size": 3}
    assert result.secret_names == {"answer"}
    state = states.named(root, stack, "s")
    assert state["external"] is True
    assert state["additionalSecretOutputs"] == ["answer"]
    assert "ciphertext" in state["outputs"]["answer"]
    assert state["parent"] == states.named(root, stack, "g")["urn"]
    assert state["provider"].startswith(states.named(root, stack, "cloud")["urn"])


def test_reading_missing_resource_fails(engine: Engine, stack: StackRef) -> None:
    with pytest.raises(UpdateFailed, match="no fake:index:Thing with the id 'gone' exists"):
        engine.up(stack, lambda: ExternalThing("s", "gone"))


def test_preview_skips_read_with_unknown_id(engine: Engine, stack: StackRef, world: World) -> None:
    def program() -> None:
        Thing("b", size=ExternalThing("s", Thing("a").id).size)  # type: ignore[arg-type]

    assert engine.preview(stack, program).changes == {"create": 3, "read": 1}
    assert world.names("read") == []


def test_existence_check_is_not_recorded(engine: Engine, stack: StackRef, world: World, root: Path) -> None:
    world.resources["there"] = {"size": 3}

    def program() -> None:
        for id_ in ("there", "gone"):
            pulumi.export(id_, exists_resource(None, "fake:index:Thing", id_, {}, Options()))

    assert engine.up(stack, program).outputs == {"there": True, "gone": False}
    assert states.names(root, stack) == ["proj-dev", "default"]


def test_existence_is_unknown_for_unknown_id(engine: Engine, stack: StackRef, world: World) -> None:
    seen: list[bool] = []

    def program() -> None:
        thing = Thing("a")
        exists_resource(None, "fake:index:Thing", thing.id, {}, Options()).apply(seen.append)

    engine.preview(stack, program)
    assert seen == []
    engine.up(stack, program)
    assert seen == [True]


def test_functions_of_a_provider_can_be_called(engine: Engine, stack: StackRef) -> None:
    def program() -> None:
        result = pulumi.runtime.invoke("fake:index:sum", {"numbers": [1, 2, 3]})
        pulumi.export("sum", result.value["sum"])

    assert engine.up(stack, program).outputs == {"sum": 6}


def test_program_handles_failed_invoke(engine: Engine, stack: StackRef) -> None:
    def program() -> None:
        try:
            pulumi.runtime.invoke("fake:index:sum", {"fail": True})
        except Exception as error:
            pulumi.export("error", str(error))

    assert "no such thing" in engine.up(stack, program).outputs["error"]
