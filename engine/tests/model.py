"""A model of a stack for property-based tests.

`Blueprint` is a program as data, which `program` runs. `Fault` is a failure injected into a provider call.
`Model` runs operations on an engine, and checks after each that no resource was lost or duplicated.
"""

import dataclasses
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

import pulumi

from engine import Engine, EngineError, StackRef
from engine.provider import CreateResult, OutcomeUnknown, PartialFailure, Properties, ProviderError
from engine.tests.fake import FakeCloud, FakeProvider, Group, Thing, World
from engine.tests.memory_backend import Files, MemoryBackend
from engine.values.model import unwrap
from tests.support import states

STACK = StackRef("proj", "dev")
PLAINTEXT = "hunter2"
"""The secret of every secret property; it must not be found in any file."""


@dataclass(frozen=True)
class Node:
    """A resource of a program. Others are named by rank, and always have a lower one."""

    kind: str
    """`thing`, `group` (a component), or `cloud` (an explicit provider)."""
    rank: int
    renames: int = 0
    parent: int | None = None
    after: int | None = None
    uses: int | None = None
    forced_by: int | None = None
    cloud: int | None = None
    deleted_with: int | None = None
    size: int = 1
    forced: int = 1
    first: int = 1
    secret: bool = False
    protect: bool = False
    retain: bool = False
    delete_first: bool | None = None
    ignores: bool = False
    replaces: bool = False

    @property
    def name(self) -> str:
        """The resource's name, which changes with every renaming."""
        return self.name_after(self.renames)

    def name_after(self, renames: int) -> str:
        """Return the name that the resource had after so many renamings."""
        return f"{self.kind}{self.rank}" + "r" * renames

    @property
    def needs(self) -> tuple[int | None, ...]:
        """The ranks of others that it refers to."""
        return (self.parent, self.after, self.uses, self.forced_by, self.cloud, self.deleted_with)


Blueprint = Mapping[int, Node]
"""A program: nodes by rank. References to absent nodes mean nothing."""


def program(blueprint: Blueprint) -> Callable[[], None]:
    """Return the program that the blueprint stands for."""

    def run() -> None:
        resources: dict[int, Any] = {}
        for rank in sorted(blueprint):
            resources[rank] = _resource(blueprint[rank], resources)
        pulumi.export("count", len(resources))

    return run


def _resource(node: Node, resources: dict[int, Any]) -> pulumi.Resource:
    def other(rank: int | None) -> Any:
        return resources.get(rank) if rank is not None else None

    formers = [pulumi.Alias(name=node.name_after(renames)) for renames in range(node.renames)]
    options = pulumi.ResourceOptions(
        parent=other(node.parent),
        depends_on=[other(node.after)] if other(node.after) else None,
        aliases=formers or None,
        protect=node.protect or None,
    )
    if node.kind == "group":
        return Group(node.name, options)
    if node.kind == "cloud":
        return FakeCloud(node.name, options, region=str(node.forced))
    options.provider = other(node.cloud)
    options.retain_on_delete = node.retain or None
    options.deleted_with = other(node.deleted_with)
    options.delete_before_replace = node.delete_first
    options.ignore_changes = ["size"] if node.ignores else None
    options.replace_on_changes = ["size"] if node.replaces else None
    return Thing(node.name, options, **_inputs(node, other))


def _inputs(node: Node, other: Callable[[int | None], Any]) -> dict[str, Any]:
    inputs: dict[str, Any] = {"size": node.size, "forced": node.forced, "first": node.first}
    if other(node.uses):
        inputs["uses"] = other(node.uses).id
    if other(node.forced_by):
        inputs["forced"] = other(node.forced_by).id
    if node.secret:
        inputs["note"] = pulumi.Output.secret(PLAINTEXT)
    return inputs


@dataclass(frozen=True)
class Fault:
    """A failure injected into one mutating provider call of an operation.

    `how` is `refused` (no effect), `partly` (partial failure), `unknown` (no response) or `killed` (the
    process dies). With `late`, the call takes effect first.
    """

    call: int
    """The zero-based index of the call."""
    how: str
    late: bool


class NoResponse(Exception):
    """A call whose outcome is unknown."""


class FaultyProvider(FakeProvider):
    """The `fake` provider with fault injection."""

    def __init__(self, model: "Model") -> None:
        super().__init__(model.world)
        self._model = model

    def create(self, *, urn: str, inputs: Properties, preview: bool = False, **more: Any) -> CreateResult:
        if preview:
            return super().create(urn=urn, inputs=inputs, preview=True, **more)
        fault = self._model.before_call("create")
        created = super().create(urn=urn, inputs=inputs, **more)
        self._model.inject_fault(fault, "create", created.id, created.outputs)
        return created

    def update(self, *, urn: str, id: str, preview: bool = False, **more: Any) -> Properties:
        if preview:
            return super().update(urn=urn, id=id, preview=True, **more)
        fault = self._model.before_call("update")
        outputs = super().update(urn=urn, id=id, **more)
        self._model.inject_fault(fault, "update", id, outputs)
        return outputs

    def delete(self, *, urn: str, id: str, **more: Any) -> None:
        fault = self._model.before_call("delete")
        super().delete(urn=urn, id=id, **more)
        self._model.inject_fault(fault, "delete", id, {})


class FindingProvider(FaultyProvider):
    """Finds the result of an interrupted create, as the Kubernetes provider does."""

    def find_created(self, *, urn: str, inputs: Properties) -> CreateResult | None:
        known = self._model.recorded_ids() | self._model.abandoned
        name = urn.rsplit("::", 1)[-1]
        for id_, outputs in self._model.world.resources.items():
            if id_ not in known and outputs["name"] == name:
                return CreateResult(id=id_, outputs=outputs)
        return None


@dataclass
class Model:
    """A stack with its world, and the engines that work on it."""

    finds: bool
    """Whether the provider can find the result of an interrupted create."""
    blueprint: dict[int, Node] = field(default_factory=dict)
    world: World = field(default_factory=World)
    files: Files = field(default_factory=dict)
    abandoned: set[str] = field(default_factory=set)
    """IDs of resources that were left behind on purpose, by retainOnDelete or deletedWith."""
    unsure: set[str] = field(default_factory=set)
    """Names of resources whose interrupted create the provider cannot find."""
    drifted: set[str] = field(default_factory=set)
    """IDs of resources that drifted and have not been refreshed since."""
    trouble: Fault | None = None
    """The fault to inject into the current operation."""
    _calls: int = 0
    backend: MemoryBackend = field(init=False)

    def __post_init__(self) -> None:
        self.backend = MemoryBackend(self.files)

    @property
    def recorded(self) -> list[dict[str, Any]]:
        """The resources in the checkpoint file, in file order."""
        return list(self._latest().get("resources", []))

    @property
    def pending(self) -> list[dict[str, Any]]:
        """The pending operations in the checkpoint file."""
        return list(self._latest().get("pending_operations", []))

    def recorded_ids(self) -> set[str]:
        """Return the ids of the things in the checkpoint file."""
        return {item["id"] for item in self.recorded if item["type"] == "fake:index:Thing"}

    def engine(self, changes: int | None = None) -> Engine:
        """Return an engine whose backend dies after so many changes, if given."""
        self.backend = MemoryBackend(self.files, changes)
        kind = FindingProvider if self.finds else FaultyProvider
        return Engine(self.backend, {"fake": lambda: kind(self)}, passphrase="p", parallel=1)

    def unaffected_ids(self, ranks: set[int]) -> set[str]:
        """Returns the IDs of recorded resources that must not change when only `ranks` are targeted.

        Omits dependents that a delete-before-replace of a target also replaces.
        """
        affected: set[str] = set()
        unaffected: set[str] = set()
        names = tuple(f"thing{rank}" for rank in ranks)
        for item in self.recorded:
            forcing = {item.get("deletedWith", ""), *item.get("propertyDependencies", {}).get("forced", [])}
            if _name(item["urn"]).startswith(names) or forcing & affected:
                affected.add(item["urn"])
            elif item["type"] == "fake:index:Thing" and item["id"] in self.world.resources:
                unaffected.add(item["id"])
        return unaffected

    def run(
        self,
        operation: Callable[[Engine], Any],
        *,
        trouble: Fault | None = None,
        changes: int | None = None,
    ) -> EngineError | None:
        """Runs an operation with an optional fault or crash, and returns its error, if any."""
        before = {item["id"]: item for item in self.recorded if item["type"] == "fake:index:Thing"}
        existed = dict(self.world.resources)
        self.trouble, self._calls = trouble, 0
        try:
            operation(self.engine(changes))
        except EngineError as error:
            failure: EngineError | None = error
        else:
            failure = None
            assert not self.backend.died, "the power went out and nobody noticed"
        self.trouble = None
        self.unlock()
        self._check(before, existed)
        return failure

    def unlock(self) -> None:
        """Break the locks of killed runs."""
        Engine(MemoryBackend(self.files), {}).cancel(STACK)

    def before_call(self, call: str) -> Fault | None:
        """Raises the fault if it is due before this call, or returns it if it is due afterwards."""
        trouble, self._calls = self.trouble, self._calls + 1
        if trouble is None or trouble.call != self._calls - 1:
            return None
        if trouble.how == "refused" or (trouble.how == "partly" and call == "delete"):
            raise ProviderError("it was refused")
        if not trouble.late and trouble.how != "partly":
            self.inject_fault(trouble, call, "", {})
        return trouble

    def inject_fault(self, trouble: Fault | None, call: str, id_: str, outputs: Properties) -> None:
        if trouble is None:
            return
        if trouble.how == "partly":
            raise PartialFailure(id=id_, outputs=outputs, reasons=("not ready",))
        if trouble.how == "killed":
            self.backend.die()
        raise OutcomeUnknown("no answer") if call == "create" else NoResponse("no answer")

    def up(self, **options: Any) -> Callable[[Engine], Any]:
        """Return the operation that brings the stack to the blueprint."""
        return lambda engine: engine.up(STACK, program(self.blueprint), **options)

    def exists(self) -> bool:
        """Say whether there is a checkpoint at all."""
        return STACK.checkpoint_key in self.files

    def _latest(self) -> dict[str, Any]:
        data = self.files.get(STACK.checkpoint_key)
        return {} if data is None else json.loads(data)["checkpoint"]["latest"]

    def _check(self, before: dict[str, dict[str, Any]], existed: Mapping[str, Properties]) -> None:
        """Checks the invariants that hold after any operation, however it ended."""
        self._assert_valid_state()
        recorded = self.recorded_ids()
        self._note_abandoned(before, recorded)
        self._note_unsure()
        self._assert_nothing_lost(recorded)
        self._assert_no_orphans(recorded)
        self._assert_protected_survived(before, existed)

    def _assert_valid_state(self) -> None:
        states.assert_in_order(self.recorded)
        if self.exists():
            Engine(MemoryBackend(self.files), {}, passphrase="p").resources(STACK)  # checks on its own
        for data in self.files.values():
            assert PLAINTEXT.encode() not in data, "a secret was stored in the clear"

    def _note_abandoned(self, before: Mapping[str, dict[str, Any]], recorded: set[str]) -> None:
        for id_, item in before.items():
            if id_ not in recorded and (item.get("retainOnDelete") or item.get("deletedWith")):
                self.abandoned.add(id_)
        for node in self.blueprint.values():
            if node.retain or node.deleted_with is not None:
                # The options may have come with the very registration that led to the replacement.
                self.abandoned |= {id_ for id_ in before if id_ not in recorded and _belongs_to(node, id_)}

    def _note_unsure(self) -> None:
        self.unsure |= {
            _name(op["resource"]["urn"])
            for op in self.pending
            if op["type"] == "creating" and op["resource"]["type"] == "fake:index:Thing"
        }

    def _assert_nothing_lost(self, recorded: set[str]) -> None:
        unsettled = {op["resource"].get("id") for op in self.pending}
        # Resources that are pending replacement or deletion may be gone already.
        deleting = {i["id"] for i in self.recorded if i.get("pendingReplacement") or i.get("delete")}
        lost = recorded - self.world.resources.keys() - self.drifted - unsettled - deleting
        assert not lost, f"recorded, but gone: {lost}"

    def _assert_no_orphans(self, recorded: set[str]) -> None:
        orphans = self.world.resources.keys() - recorded - self.abandoned
        unexpected = {id_ for id_ in orphans if id_.rsplit("-", 1)[0] not in self.unsure}
        assert not unexpected, f"they exist, but are not recorded: {unexpected}"

    def _assert_protected_survived(
        self, before: Mapping[str, dict[str, Any]], existed: Mapping[str, Properties]
    ) -> None:
        freed = {node.name_after(n) for node in self.blueprint.values() if not node.protect for n in range(9)}
        for id_, item in before.items():
            if item.get("protect") and id_ in existed and _name(item["urn"]) not in freed:
                assert id_ in self.world.resources, f"protected, but deleted: {id_}"


def assert_converged(model: Model) -> None:
    """Checks that the actual resources, the state and the program agree."""
    things = {_name(item["urn"]): item for item in model.recorded if item["type"] == "fake:index:Thing"}
    assert not [item["urn"] for item in model.recorded if item.get("delete")]
    assert not [op for op in model.pending if op["type"] != "creating"]
    desired = {node.name: node for node in model.blueprint.values() if node.kind == "thing"}
    assert things.keys() == desired.keys()
    ids = {node.rank: things[name]["id"] for name, node in desired.items()}
    for name, node in desired.items():
        _assert_node_matches(model, node, things[name], ids)
    if model.finds:
        orphans = model.world.resources.keys() - model.recorded_ids() - model.abandoned
        assert not orphans, f"cut off, and still there: {orphans}"


def _assert_node_matches(model: Model, node: Node, item: dict[str, Any], ids: Mapping[int, str]) -> None:
    expected: dict[str, Any] = {"forced": node.forced, "first": node.first}
    if not node.ignores:
        expected["size"] = node.size
    if node.uses in ids:
        expected["uses"] = ids[node.uses]
    if node.forced_by in ids:
        expected["forced"] = ids[node.forced_by]
    assert {key: item["inputs"].get(key) for key in expected} == expected, node
    assert ("note" in item["inputs"]) == node.secret
    real = unwrap(model.world.resources[item["id"]])
    assert {key: real.get(key) for key in expected} == expected, node
    assert bool(item.get("protect")) == node.protect
    cloud = model.blueprint.get(node.cloud) if node.cloud is not None else None
    assert _name(item["provider"].rpartition("::")[0]) == (cloud.name if cloud else "default")
    assert not item.get("initErrors")


def _name(urn: str) -> str:
    return urn.rsplit("::", 1)[-1]


def _belongs_to(node: Node, id_: str) -> bool:
    return id_.rsplit("-", 1)[0].rstrip("r") == f"{node.kind}{node.rank}"


FAULT_KINDS = [("refused", False), ("partly", True), ("unknown", False), ("unknown", True)]
FAULT_KINDS += [("killed", False), ("killed", True)]
"""Pairs of `how` and `late`."""


def replace_node(node: Node, **changes: Any) -> Node:
    """Return the node with changes."""
    return dataclasses.replace(node, **changes)
