"""Tests program callbacks: resource transforms, invoke transforms and hooks."""

import pulumi
import pytest
from pulumi import ResourceHook, ResourceHookBinding, ResourceOptions, ResourceTransformResult

from engine import UpdateFailed
from tests.contract.engines import expect_failure, state
from tests.contract.fake_cloud import FakeCloud
from tests.contract.resources import Group, Thing


def program_with_hooks(world: FakeCloud, *kinds: str, fail: str = "", **props):
    """Return a program with one resource `a`, whose hooks record their calls."""

    def program():
        def hook(kind):
            def note(args: pulumi.ResourceHookArgs):
                outputs = args.new_outputs or {}
                world.begin("hook", kind, id=str(args.id or ""), new=(outputs or {}).get("name", ""))
                if kind == fail:
                    raise ValueError(f"{kind} will not do")

            return ResourceHook(kind.replace("_", "-"), note)

        binding = ResourceHookBinding(**{kind: [hook(kind)] for kind in kinds})
        Thing("a", opts=ResourceOptions(hooks=binding), **props)

    return program


def test_transforms_change_inputs_and_options(engine, stack):
    def program():
        def tag(args: pulumi.ResourceTransformArgs):
            options = args.opts
            options.retain_on_delete = True
            return ResourceTransformResult({**args.props, "tag": f"of-{args.name}"}, options)

        Thing("a", value=1, opts=ResourceOptions(transforms=[tag]))

    engine.up(stack, program)

    assert state(engine, stack, "a")["inputs"] == {"value": 1, "tag": "of-a"}
    assert state(engine, stack, "a")["retainOnDelete"] is True
    assert engine.up(stack, program).changes == {"same": 2}


def test_transforms_apply_from_resource_to_stack(engine, stack):
    def program():
        def appending(text):
            def transform(args: pulumi.ResourceTransformArgs):
                if args.name != "a":
                    return None
                return ResourceTransformResult({**args.props, "trail": args.props["trail"] + text}, args.opts)

            return transform

        pulumi.runtime.register_resource_transform(appending("-stack"))
        group = Group("g", opts=ResourceOptions(transforms=[appending("-parent")]))
        Thing("a", trail="", opts=ResourceOptions(parent=group, transforms=[appending("-own")]))

    engine.up(stack, program)

    assert state(engine, stack, "a")["inputs"] == {"trail": "-own-parent-stack"}


def test_invokes_can_be_transformed(engine, stack):
    def program():
        def more(args: pulumi.InvokeTransformArgs):
            return pulumi.InvokeTransformResult({**args.args, "numbers": [40, 2]}, args.opts)

        pulumi.runtime.register_invoke_transform(more)
        found = pulumi.Output.from_input(pulumi.runtime.invoke_async("testbed:index:sum", {"numbers": [1]}))
        pulumi.export("sum", found.apply(lambda value: value["sum"]))

    assert engine.up(stack, program).outputs == {"sum": 42}


def test_failing_transform_fails_update(engine, world, stack):
    def program():
        def refuse(_: pulumi.ResourceTransformArgs):
            raise ValueError("not with me")

        Thing("a", opts=ResourceOptions(transforms=[refuse]))

    with expect_failure("not with me"):
        engine.up(stack, program)
    assert world.names == []


def test_hooks_run_around_steps(engine, world, stack):
    kinds = ("before_create", "after_create", "before_update", "after_update")
    engine.up(stack, program_with_hooks(world, *kinds, value=1))
    engine.up(stack, program_with_hooks(world, *kinds, value=1))
    engine.up(stack, program_with_hooks(world, *kinds, value=2))

    order = [
        call["name"] if call["call"] == "hook" else call["call"]
        for call in world.calls("hook", "create", "update")
    ]
    assert order == ["before_create", "create", "after_create", "before_update", "update", "after_update"]
    after_create = world.calls("hook")[1]
    assert after_create["new"] == "a"
    assert after_create["id"] == state(engine, stack, "a")["id"]
    assert engine.export(stack)["version"] == 4
    assert engine.export(stack)["features"] == ["hooks"]


def test_failing_before_hook_prevents_step(engine, world, stack):
    with expect_failure("will not do"):
        engine.up(stack, program_with_hooks(world, "before_create", fail="before_create"))
    assert world.names == []


def test_preview_skips_hooks_by_default(engine, world, stack):
    engine.preview(stack, program_with_hooks(world, "before_create"))

    assert world.called("hook") == []


def test_dry_run_hook_can_fail_preview(engine, stack):
    def refuse(args: pulumi.ResourceHookArgs):
        raise ValueError(f"{args.name} stays")

    def program(value: int) -> None:
        hook = ResourceHook("stays", refuse, pulumi.ResourceHookOptions(on_dry_run=True))
        Thing("a", opts=ResourceOptions(hooks=ResourceHookBinding(before_update=[hook])), value=value)

    engine.up(stack, lambda: program(1))

    with expect_failure("a stays"):
        engine.preview(stack, lambda: program(2))


def test_delete_hooks_require_program(engine, world, stack):
    program = program_with_hooks(world, "before_delete", "after_delete")
    engine.up(stack, program)
    with pytest.raises(UpdateFailed):
        engine.destroy(stack)
    assert world.names == ["a"]
    world.forget_calls()

    engine.destroy(stack, program=program)

    order = [
        call["name"] if call["call"] == "hook" else call["call"] for call in world.calls("hook", "delete")
    ]
    assert order == ["before_delete", "delete", "after_delete"]
    assert world.names == []
