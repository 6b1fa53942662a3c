"""Lifecycle hooks run around a resource's steps, and error hooks decide on retries."""

import asyncio
import json
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import pulumi
import pytest
from pulumi import ErrorHook, ErrorHookArgs, ResourceHook, ResourceHookArgs, ResourceHookBinding
from pulumi import ResourceOptions as Options

from engine import Engine, StackRef, UpdateFailed
from engine.tests.fake import Group, Thing, World
from tests.support import states

HOOK_POINTS = (
    "before_create",
    "after_create",
    "before_update",
    "after_update",
    "before_delete",
    "after_delete",
)


class Log:
    """What hooks were called with, in order."""

    def __init__(self) -> None:
        self.calls: list[tuple[str, ResourceHookArgs]] = []
        self.failing: set[str] = set()

    @property
    def names(self) -> list[str]:
        return [name for name, _ in self.calls]

    def hook(self, name: str, **options: Any) -> ResourceHook:
        def function(args: ResourceHookArgs) -> None:
            self.calls.append((name, args))
            if name in self.failing:
                raise RuntimeError(f"{name} is unhappy")

        return ResourceHook(name, function, pulumi.ResourceHookOptions(**options))

    def all(self, **options: Any) -> ResourceHookBinding:
        return ResourceHookBinding(**{moment: [self.hook(moment, **options)] for moment in HOOK_POINTS})


@pytest.fixture
def log() -> Log:
    return Log()


@pytest.fixture(autouse=True)
def _sound(root: Path, stack: StackRef) -> Iterator[None]:
    yield
    if states.checkpoint_file(root, stack).exists():
        states.assert_sound(root, stack)


def hooked(log: Log, **inputs: Any) -> Callable[[], None]:
    return lambda: Thing("a", Options(hooks=log.all()), **inputs) and None


def test_hooks_run_around_creation_update_and_deletion(
    engine: Engine, stack: StackRef, world: World, log: Log
) -> None:
    engine.up(stack, hooked(log, size=1))
    assert log.names == ["before_create", "after_create"]
    engine.up(stack, hooked(log, size=2))
    assert log.names[2:] == ["before_update", "after_update"]
    engine.up(stack, hooked(log, size=2))
    assert len(log.names) == 4

    def without() -> None:
        log.hook("before_delete")
        log.hook("after_delete")

    engine.up(stack, without)
    assert log.names[4:] == ["before_delete", "after_delete"]
    assert world.resources == {}


def test_hooks_receive_old_and_new_values(engine: Engine, stack: StackRef, log: Log) -> None:
    engine.up(stack, hooked(log, size=1))
    engine.up(stack, hooked(log, size=2))

    def values_of(args: ResourceHookArgs) -> tuple[Any, ...]:
        return (args.old_inputs, args.new_inputs, args.old_outputs, args.new_outputs)

    created, updated = {"size": 1, "name": "a"}, {"size": 2, "name": "a"}
    assert [values_of(args) for _, args in log.calls] == [
        (None, {"size": 1}, None, None),
        (None, {"size": 1}, None, created),
        ({"size": 1}, {"size": 2}, created, None),
        ({"size": 1}, {"size": 2}, created, updated),
    ]
    last = log.calls[-1][1]
    assert (last.urn, last.id, last.name, last.type) == (
        "urn:pulumi:dev::proj::fake:index:Thing::a",
        "a-1",
        "a",
        "fake:index:Thing",
    )
    assert log.calls[0][1].id == ""


def test_hook_receives_secret_inputs_as_secrets(engine: Engine, stack: StackRef) -> None:
    seen: list[tuple[Any, bool]] = []

    async def hook(args: ResourceHookArgs) -> None:
        key = args.new_inputs["key"]
        seen.append((await key.future(), await key.is_secret()))

    def program() -> None:
        binding = ResourceHookBinding(before_create=[hook])
        Thing("a", Options(hooks=binding), key=pulumi.Output.secret("k3y"))

    engine.up(stack, program)

    assert seen == [("k3y", True)]


def test_state_v4_records_hook_names(engine: Engine, stack: StackRef, root: Path, log: Log) -> None:
    binding = lambda: ResourceHookBinding(after_create=[log.hook("told")])  # noqa: E731
    engine.up(stack, lambda: Thing("a", Options(hooks=binding())))

    document = json.loads(states.checkpoint_file(root, stack).read_text())
    assert (document["version"], document["features"]) == (4, ["hooks"])
    assert states.named(root, stack, "a")["resourceHooks"] == {"AfterCreate": ["told"]}

    engine.up(stack, lambda: Thing("a"))
    assert json.loads(states.checkpoint_file(root, stack).read_text())["version"] == 3


def test_an_anonymous_hook_may_be_a_coroutine(engine: Engine, stack: StackRef) -> None:
    seen: list[str] = []

    async def hook(args: ResourceHookArgs) -> None:
        await asyncio.sleep(0)
        seen.append(args.name)

    engine.up(stack, lambda: Thing("a", Options(hooks=ResourceHookBinding(before_create=[hook]))))

    assert seen == ["a"]


def test_a_replacement_creates_and_deletes(engine: Engine, stack: StackRef, log: Log) -> None:
    engine.up(stack, hooked(log, forced=1))
    log.calls.clear()

    engine.up(stack, hooked(log, forced=2))

    assert log.names == ["before_create", "after_create", "before_delete", "after_delete"]


@pytest.mark.parametrize(("on_dry_run", "expected"), [(False, []), (True, ["before_create", "after_create"])])
def test_preview_runs_only_dry_run_hooks(
    engine: Engine, stack: StackRef, log: Log, on_dry_run: bool, expected: list[str]
) -> None:
    engine.preview(stack, lambda: Thing("a", Options(hooks=log.all(on_dry_run=on_dry_run))))

    assert log.names == expected


def test_failing_before_hook_prevents_step(
    engine: Engine, stack: StackRef, world: World, root: Path, log: Log
) -> None:
    log.failing.add("before_create")

    with pytest.raises(UpdateFailed, match=r"before_create is unhappy \(before hook 'before_create'\)"):
        engine.up(stack, hooked(log))

    assert world.resources == {}
    assert states.names(root, stack) == ["proj-dev", "default"]


def test_failing_after_hook_keeps_result(
    engine: Engine, stack: StackRef, world: World, root: Path, log: Log
) -> None:
    log.failing.add("after_create")

    with pytest.raises(UpdateFailed, match=r"after_create is unhappy \(after hook 'after_create'\)"):
        engine.up(stack, hooked(log))

    assert states.named(root, stack, "a")["id"] in world.resources


def test_failing_after_delete_hook_keeps_deletion(
    engine: Engine, stack: StackRef, world: World, root: Path, log: Log
) -> None:
    engine.up(stack, hooked(log))
    log.failing.add("after_delete")

    def without() -> None:
        log.hook("before_delete")
        log.hook("after_delete")

    with pytest.raises(UpdateFailed, match="after hook 'after_delete'"):
        engine.up(stack, without)

    assert world.resources == {}
    assert "a" not in states.names(root, stack)


def test_errors_of_a_hook_can_be_ignored(engine: Engine, stack: StackRef, world: World, log: Log) -> None:
    log.failing |= {"before_create", "after_create"}
    warnings: list[str] = []

    def note(event: dict[str, Any]) -> None:
        if event.get("diagnosticEvent", {}).get("severity") == "warning":
            warnings.append(event["diagnosticEvent"]["message"])

    program = lambda: Thing("a", Options(hooks=log.all(ignore_errors=True)))  # noqa: E731
    engine.up(stack, program, on_event=note)

    assert len(world.resources) == 1
    assert warnings == [
        "before create hook 'before_create' failed: before_create is unhappy",
        "after create hook 'after_create' failed: after_create is unhappy",
    ]


def test_delete_hooks_block_destroy_without_program(
    engine: Engine, stack: StackRef, world: World, root: Path, log: Log
) -> None:
    engine.up(stack, hooked(log))

    with pytest.raises(UpdateFailed, match="hook 'before_delete' was not registered"):
        engine.destroy(stack)

    assert len(world.resources) == 1
    assert "a" in states.names(root, stack)


def test_other_hooks_allow_destroy_without_program(
    engine: Engine, stack: StackRef, world: World, log: Log
) -> None:
    binding = lambda: ResourceHookBinding(after_create=[log.hook("told")])  # noqa: E731
    engine.up(stack, lambda: Thing("a", Options(hooks=binding())))

    engine.destroy(stack)

    assert world.resources == {}


def test_component_hooks_run_on_output_registration(engine: Engine, stack: StackRef, log: Log) -> None:
    def program(size: int) -> Callable[[], object]:
        return lambda: Group("g", Options(hooks=log.all()), {"size": size}, {"made": size})

    engine.up(stack, program(1))
    engine.up(stack, program(2))

    assert log.names == ["before_create", "after_create", "before_update", "after_update"]
    assert log.calls[1][1].new_outputs == {"made": 1}
    assert log.calls[3][1].new_outputs == {"made": 2}


def test_rejects_duplicate_hook_name(engine: Engine, stack: StackRef, log: Log) -> None:
    def program() -> None:
        log.hook("same")
        log.hook("same")

    with pytest.raises(UpdateFailed, match="already registered for name 'same'"):
        engine.up(stack, program)


def test_runs_hook_added_by_transform(engine: Engine, stack: StackRef, log: Log) -> None:
    def program() -> None:
        hook = log.hook("told")

        def transform(args: pulumi.ResourceTransformArgs) -> pulumi.ResourceTransformResult:
            opts = Options.merge(args.opts, Options(hooks=ResourceHookBinding(before_create=[hook])))
            return pulumi.ResourceTransformResult(args.props, opts)

        Thing("a", Options(transforms=[transform]))

    engine.up(stack, program)

    assert log.names == ["told"]


def test_hook_runs_after_program_failure(engine: Engine, stack: StackRef, world: World, log: Log) -> None:
    started, resume = world.hang("create", "a")

    async def program() -> None:
        Thing("a", Options(hooks=log.all()))
        await asyncio.to_thread(started.wait, 20)
        asyncio.get_running_loop().call_later(0.05, resume.set)
        raise ValueError("no more")

    with pytest.raises(UpdateFailed, match="no more"):
        engine.up(stack, program)

    assert log.names == ["before_create", "after_create"]


class Retries:
    """An error hook that requests `times` retries and removes the fault before the last one."""

    def __init__(self, times: int, fix: Callable[[], None] = lambda: None) -> None:
        self.seen: list[ErrorHookArgs] = []
        self._times = times
        self._fix = fix

    def binding(self) -> ResourceHookBinding:
        return ResourceHookBinding(on_error=[ErrorHook("again", self._decide)])

    def _decide(self, args: ErrorHookArgs) -> bool:
        self.seen.append(args)
        if len(self.seen) == self._times:
            self._fix()
        return len(self.seen) <= self._times


def test_error_hook_retries_create(engine: Engine, stack: StackRef, world: World) -> None:
    world.fail("create", "a")
    retries = Retries(2, world.clear_faults)

    engine.up(stack, lambda: Thing("a", Options(hooks=retries.binding()), size=1))

    assert world.names("create") == ["a", "a", "a"]
    assert len(world.resources) == 1
    assert [args.errors for args in retries.seen] == [["it broke"], ["it broke", "it broke"]]
    args = retries.seen[0]
    assert (args.failed_operation, args.name, args.new_inputs, args.old_inputs) == (
        "create",
        "a",
        {"size": 1},
        None,
    )


def test_error_hook_can_stop_retrying(engine: Engine, stack: StackRef, world: World) -> None:
    world.fail("create", "a")
    retries = Retries(1)

    with pytest.raises(UpdateFailed, match="it broke"):
        engine.up(stack, lambda: Thing("a", Options(hooks=retries.binding())))

    assert world.names("create") == ["a", "a"]


def test_error_hooks_see_updates_and_deletions(engine: Engine, stack: StackRef, world: World) -> None:
    def program(size: int) -> Callable[[], object]:
        return lambda: Thing("a", Options(hooks=Retries(0).binding()), size=size)

    engine.up(stack, program(1))
    world.fail("update", "a")
    retries = Retries(1, world.clear_faults)
    engine.up(stack, lambda: Thing("a", Options(hooks=retries.binding()), size=2))
    world.fail("delete", "a")
    other = Retries(1, world.clear_faults)
    engine.up(stack, lambda: other.binding() and None)

    [update], [delete] = retries.seen, other.seen
    assert (update.failed_operation, update.old_inputs, update.new_inputs) == (
        "update",
        {"size": 1},
        {"size": 2},
    )
    assert (delete.failed_operation, delete.old_inputs, delete.new_inputs) == ("delete", {"size": 2}, None)
    assert world.resources == {}


def test_error_hook_attempts_are_capped_at_100(engine: Engine, stack: StackRef, world: World) -> None:
    world.fail("create", "a")
    retries = Retries(1000)

    with pytest.raises(UpdateFailed, match="it broke"):
        engine.up(stack, lambda: Thing("a", Options(hooks=retries.binding())))

    assert len(world.names("create")) == 100


def test_error_hook_skips_partial_create(engine: Engine, stack: StackRef, world: World) -> None:
    world.fail_partially("create", "a")
    retries = Retries(5)

    with pytest.raises(UpdateFailed, match="not ready"):
        engine.up(stack, lambda: Thing("a", Options(hooks=retries.binding())))

    assert len(world.resources) == 1
    assert retries.seen == []


def test_destroy_without_program_skips_error_hooks(engine: Engine, stack: StackRef, world: World) -> None:
    engine.up(stack, lambda: Thing("a", Options(hooks=Retries(0).binding())))
    world.fail("delete", "a")

    with pytest.raises(UpdateFailed, match="it broke"):
        engine.destroy(stack)

    world.clear_faults()
    engine.destroy(stack)
    assert world.resources == {}


def test_raising_error_hook_fails_step(engine: Engine, stack: StackRef, world: World, root: Path) -> None:
    world.fail("create", "a")

    def decide(args: ErrorHookArgs) -> bool:
        raise RuntimeError("no idea")

    with pytest.raises(UpdateFailed, match="error hook 'again' failed: no idea"):
        engine.up(
            stack,
            lambda: Thing("a", Options(hooks=ResourceHookBinding(on_error=[ErrorHook("again", decide)]))),
        )

    assert "pending_operations" not in states.latest(root, stack)
