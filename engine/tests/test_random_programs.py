"""The engine recovers from random programs, edits, failures and crashes.

For a longer search, set HYPOTHESIS_PROFILE=long (about an hour) or ENGINE_MODEL_EXAMPLES=<number of
examples>.
"""

import os
from collections import Counter
from typing import Any

import pytest
from hypothesis import HealthCheck, Phase, settings
from hypothesis import strategies as st
from hypothesis.stateful import RuleBasedStateMachine, initialize, rule

from engine import Engine
from engine.options import Options
from engine.state import encryption
from engine.tests.model import FAULT_KINDS, STACK, Fault, Model, Node, assert_converged, program, replace_node
from tests.support import salts

LONG = os.environ.get("HYPOTHESIS_PROFILE") == "long"
EXAMPLES = int(os.environ.get("ENGINE_MODEL_EXAMPLES", "5000" if LONG else "15"))

KINDS = {0: "cloud", 1: "group", 2: "group", **dict.fromkeys(range(3, 8), "thing")}
GROUPS = [rank for rank, kind in KINDS.items() if kind == "group"]
THINGS = [rank for rank, kind in KINDS.items() if kind == "thing"]

small = st.integers(1, 2)
flag = st.booleans()
crash_points = st.sampled_from([None, None, None, *range(25)])
faults = st.none() | st.builds(
    lambda call, kind: Fault(call, *kind), st.integers(0, 5), st.sampled_from(FAULT_KINDS)
)


def below(rank: int, ranks: list[int]) -> st.SearchStrategy[int | None]:
    """Return a strategy for references to nodes of a lower rank."""
    lower = [other for other in ranks if other < rank]
    return st.none() | st.sampled_from(lower) if lower else st.none()


def nodes(rank: int) -> st.SearchStrategy[Node]:
    """Return a strategy for nodes of a rank."""
    kind = KINDS[rank]
    if kind == "cloud":
        return st.builds(Node, kind=st.just(kind), rank=st.just(rank), forced=small)
    if kind == "group":
        return st.builds(Node, kind=st.just(kind), rank=st.just(rank), parent=below(rank, GROUPS))
    return st.builds(
        Node,
        kind=st.just(kind),
        rank=st.just(rank),
        parent=below(rank, GROUPS),
        after=below(rank, THINGS),
        uses=below(rank, THINGS),
        forced_by=below(rank, THINGS),
        cloud=st.sampled_from([None, None, 0]),
        deleted_with=st.none() | below(rank, THINGS),
        size=small,
        forced=small,
        first=small,
        secret=flag,
        protect=st.sampled_from([False] * 7 + [True]),
        retain=st.sampled_from([False, False, False, True]),
        delete_first=st.sampled_from([None, None, True, False]),
        ignores=st.sampled_from([False, False, True]),
        replaces=st.sampled_from([False, False, True]),
    )


def write(blueprint: dict[int, Node], data: Any) -> None:
    """Adds or replaces a resource in the program, keeping its former names."""
    rank = data.draw(st.sampled_from(sorted(KINDS)))
    old = blueprint.get(rank)
    blueprint[rank] = replace_node(data.draw(nodes(rank)), renames=old.renames if old else 0)


def change(blueprint: dict[int, Node], data: Any) -> None:
    """Change a property of a resource."""
    rank = data.draw(st.sampled_from(sorted(blueprint))) if blueprint else None
    if rank is not None:
        node = blueprint[rank]
        keys = ["forced"] if node.kind != "thing" else ["size", "size", "secret", "forced", "first"]
        key = data.draw(st.sampled_from(keys))
        value = getattr(node, key)
        blueprint[rank] = replace_node(node, **{key: not value if isinstance(value, bool) else 3 - value})


def remove(blueprint: dict[int, Node], data: Any) -> None:
    """Take a resource out of the program."""
    if blueprint:
        del blueprint[data.draw(st.sampled_from(sorted(blueprint)))]


def rename(blueprint: dict[int, Node], data: Any) -> None:
    """Give a resource a new name, its former ones as aliases."""
    rank = data.draw(st.sampled_from(sorted(blueprint))) if blueprint else None
    if rank is not None and blueprint[rank].renames < 3:
        blueprint[rank] = replace_node(blueprint[rank], renames=blueprint[rank].renames + 1)


EDITS = [change, change, change, write, remove, rename]


class StackMachine(RuleBasedStateMachine):
    """Takes one stack through edits, operations, faults and crashes.

    Drawn values never depend on the engine's behaviour. Independent resources run in any order, so the same
    example can hit its faults at different calls.
    """

    def __init__(self) -> None:
        super().__init__()
        self.model = Model(finds=False)

    @initialize(finds=flag, data=st.data())
    def begin(self, finds: bool, data: Any) -> None:
        """Starts with a program that has most resources, usually already deployed."""
        self.model = Model(finds=finds)
        for rank in sorted(KINDS):
            if data.draw(st.sampled_from([True, True, True, False])):
                self.model.blueprint[rank] = data.draw(nodes(rank))
        if data.draw(st.sampled_from([True, True, False])):
            assert self.model.run(self.model.up()) is None

    @rule(data=st.data(), trouble=faults, changes=crash_points, go_on=flag)
    def edit_and_up(self, data: Any, trouble: Fault | None, changes: int | None, go_on: bool) -> None:
        """Edits the program and updates, with an optional fault or crash."""
        for edit in data.draw(st.lists(st.sampled_from(EDITS), min_size=1, max_size=3)):
            edit(self.model.blueprint, data)
        options = Options(continue_on_error=go_on)
        self.model.run(self.model.up(options=options), trouble=trouble, changes=changes)

    @rule(trouble=faults, changes=crash_points)
    def refresh_and_up(self, trouble: Fault | None, changes: int | None) -> None:
        """Update with a refresh before."""
        failure = self.model.run(
            self.model.up(options=Options(refresh=True)), trouble=trouble, changes=changes
        )
        if failure is None:
            self.model.drifted.clear()

    @rule(ranks=st.sets(st.sampled_from(THINGS), min_size=1, max_size=2), trouble=faults, replace=flag)
    def up_to_targets(self, ranks: set[int], trouble: Fault | None, replace: bool) -> None:
        """Update some resources only, or replace them; all others are left alone."""
        world = self.model.world
        before = {id_: world.resources[id_] for id_ in self.model.unaffected_ids(ranks)}
        urns = tuple(
            f"**::{self.model.blueprint[rank].name}" for rank in ranks if rank in self.model.blueprint
        )
        options = Options(replace=urns, targets=urns) if replace else Options(targets=urns)
        if urns:
            self.model.run(self.model.up(options=options), trouble=trouble)
            assert before == {id_: world.resources.get(id_) for id_ in before}, urns

    @rule()
    def preview(self) -> None:
        """Preview; that changes nothing."""
        files, world = dict(self.model.files), dict(self.model.world.resources)
        self.model.run(lambda engine: engine.preview(STACK, program(self.model.blueprint)))
        assert (self.model.files, self.model.world.resources) == (files, world)

    @rule(changes=crash_points)
    def refresh(self, changes: int | None) -> None:
        """Refreshes, which records all drift."""
        if not self.model.exists():
            return
        failure = self.model.run(lambda engine: engine.refresh(STACK), changes=changes)
        if failure is None:
            self.model.drifted.clear()

    @rule(trouble=faults, changes=crash_points)
    def destroy(self, trouble: Fault | None, changes: int | None) -> None:
        """Destroy; what is protected stays."""
        if not self.model.exists():
            return
        blueprint, self.model.blueprint = self.model.blueprint, {}
        self.model.run(lambda engine: engine.destroy(STACK), trouble=trouble, changes=changes)
        self.model.blueprint = blueprint

    @rule(which=st.integers(0, 9), gone=flag)
    def drift(self, which: int, gone: bool) -> None:
        """Change or delete something behind the engine's back."""
        existing = sorted(self.model.world.resources)
        if not existing:
            return
        id_ = existing[which % len(existing)]
        self.model.drifted.add(id_)
        if gone:
            del self.model.world.resources[id_]
        else:
            self.model.world.resources[id_] = {**self.model.world.resources[id_], "size": 7}

    @rule()
    def settle(self) -> None:
        """Updates without faults, and checks that the stack converges."""
        model = self.model
        self._refresh_if_drifted()
        self._free_protected()
        pending = bool(model.pending)
        previewed = _steps(model.engine().preview(STACK, program(model.blueprint)))
        done: list[Any] = []
        failure = model.run(lambda engine: done.append(engine.up(STACK, program(model.blueprint))))
        assert failure is None, failure
        if not pending:
            assert _steps(done[0]) == previewed
        assert_converged(model)
        again: list[Any] = []
        model.run(lambda engine: again.append(engine.up(STACK, program(model.blueprint))))
        assert again[0].changes.keys() <= {"same"}

    def teardown(self) -> None:
        """Every example ends by converging and destroying the stack."""
        model = self.model
        self.settle()
        model.blueprint = {}
        failure = model.run(lambda engine: engine.destroy(STACK))
        assert failure is None or "protected" in str(failure)

    def _refresh_if_drifted(self) -> None:
        if self.model.drifted and self.model.exists():
            failure = self.model.run(lambda engine: engine.refresh(STACK))
            assert failure is None, failure
            self.model.drifted.clear()

    def _free_protected(self) -> None:
        """Removes all protection by an update or, if that fails, as `pulumi state unprotect` does."""
        model = self.model
        original = dict(model.blueprint)
        model.blueprint = {rank: replace_node(node, protect=False) for rank, node in original.items()}
        failure = model.run(model.up())
        if failure is not None:
            assert "it is protected" in str(failure), failure
            model.run(_unprotect)
        model.blueprint = original


def _unprotect(engine: Engine) -> None:
    """Do what `pulumi state unprotect --all` does."""
    exported = engine.export(STACK)
    for item in exported["deployment"]["resources"]:
        item.pop("protect", None)
    engine.import_deployment(STACK, exported)


def _steps(result: Any) -> Counter[tuple[str, str]]:
    return Counter((step.op, step.urn) for step in result.steps)


@pytest.fixture(autouse=True)
def one_salt(monkeypatch: pytest.MonkeyPatch) -> None:
    """Reuses one salt, because deriving a key takes longer than an example."""
    monkeypatch.setattr(encryption, "new_state", salts.record)


TestStackMachine = StackMachine.TestCase
TestStackMachine.settings = settings(
    max_examples=EXAMPLES,
    stateful_step_count=30 if LONG else 10,
    deadline=None,
    database=None,
    derandomize=not LONG,
    suppress_health_check=list(HealthCheck),
    phases=list(Phase) if LONG else [Phase.explicit, Phase.generate],  # shrinking takes minutes
)
