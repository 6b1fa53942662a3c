"""Values and resources survive being written to a checkpoint, whatever they hold."""

import dataclasses
import json
import math
from pathlib import Path
from typing import Any

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from engine import Engine, StackRef
from engine.state import checkpoint
from engine.state.codec import Codec
from engine.state.encryption import Secrets
from engine.state.snapshot import PendingOperation, ResourceState, Snapshot
from engine.tests.state.documents import latest, modified_checkpoint, third_resource
from engine.tests.values.strategies import properties
from engine.values.model import UNKNOWN, Asset, Secret, same
from tests.support import salts, states


@pytest.fixture(scope="module")
def salt() -> str:
    return salts.record("pass")


@given(inputs=properties, outputs=properties)
@settings(deadline=None)
def test_values_survive_the_state(salt: str, inputs: dict[str, Any], outputs: dict[str, Any]) -> None:
    state = ResourceState(
        urn="urn:pulumi:s::p::t:i:T::n", custom=False, type="t:i:T", inputs=inputs, outputs=outputs
    )
    written = codec(salt).encode("organization/p/s", Snapshot(resources=(state,)))

    [read] = codec(salt).decode(checkpoint.parse(written)).resources

    assert same(read.inputs, inputs)
    assert same(read.outputs, outputs)


@given(props=properties)
@settings(deadline=None)
def test_no_secret_shows_in_the_state(salt: str, props: dict[str, Any]) -> None:
    word = "xyzzy-the-secret"
    state = ResourceState(
        urn="urn:pulumi:s::p::t:i:T::n",
        custom=False,
        type="t:i:T",
        inputs={"deep": [Secret({"in": word, "also": props})]},
    )

    assert word.encode() not in codec(salt).encode("organization/p/s", Snapshot(resources=(state,)))


def codec(salt: str | None = None) -> Codec:
    return Codec(Secrets("pass", salt, lambda: salts.record("pass")))


def test_non_finite_numbers_round_trip() -> None:
    state = ResourceState(
        urn="urn:pulumi:s::p::t:i:T::n", custom=False, type="t:i:T", inputs={"x": [math.inf, {"y": math.nan}]}
    )

    written = codec().encode("organization/p/s", Snapshot(resources=(state,)))

    [read] = codec().decode(checkpoint.parse(written)).resources
    assert read.inputs["x"][0] == math.inf
    assert math.isnan(read.inputs["x"][1]["y"])
    assert b"Infinity" not in written


def test_secrets_inside_secrets_stay_marked(salt: str) -> None:
    value = {"a": Secret([1, Secret("inner")])}
    state = ResourceState(urn="urn:pulumi:s::p::t:i:T::n", custom=False, type="t:i:T", inputs=value)

    written = codec(salt).encode("organization/p/s", Snapshot(resources=(state,)))

    [read] = codec(salt).decode(checkpoint.parse(written)).resources
    assert read.inputs == value


def test_preserves_unknown_fields(engine: Engine, stack: StackRef, root: Path) -> None:
    target = states.checkpoint_file(root, stack)
    target.parent.mkdir(parents=True)
    target.write_bytes(
        modified_checkpoint(
            lambda d: (latest(d).update(unheard={"of": 1}), third_resource(d).update(other=2))
        )
    )

    engine.refresh(stack)  # the resource is gone, so the state is written

    assert states.latest(root, stack)["unheard"] == {"of": 1}


names = st.text("abcxyz-:é", min_size=1, max_size=6)
moments = st.sampled_from(["", "2026-01-01T00:00:00Z"])
texts = st.lists(names, max_size=2).map(tuple)
leaves = st.sampled_from(
    [
        1,
        0.5,
        "x",
        None,
        True,
        [1],
        {"a": 1},
        Secret({"b": [b"\xff"]}),
        UNKNOWN,
        Asset(text="", hash="ab"),
        math.inf,
    ]
)  # any value at all: see the tests of checkpoints

few = st.dictionaries(names, leaves, max_size=2)


@st.composite
def resources(draw: st.DrawFn) -> tuple[ResourceState, ...]:
    """Draw a stack, a provider and some resources that refer to what comes before them."""
    prefix = "urn:pulumi:dev::proj::"
    provider = f"{prefix}pulumi:providers:t::default"
    states = [
        ResourceState(urn=f"{prefix}pulumi:pulumi:Stack::proj-dev", custom=False, type="pulumi:pulumi:Stack"),
        ResourceState(urn=provider, custom=True, type="pulumi:providers:t", id="1"),
    ]
    for name in draw(st.lists(names, max_size=4, unique=True)):
        earlier = st.sampled_from([state.urn for state in states])
        references = st.lists(earlier, max_size=2, unique=True)
        custom = draw(st.booleans())
        states.append(
            ResourceState(
                urn=f"{prefix}t:i:T::{name}",
                custom=custom,
                type="t:i:T",
                id=draw(names) if custom else "",
                provider=f"{provider}::1" if custom else "",
                parent=draw(st.just("") | earlier),
                inputs=draw(few),
                outputs=draw(few),
                dependencies=tuple(draw(references)),
                property_dependencies=draw(st.dictionaries(names, references, max_size=2)),
                deleted_with=draw(st.just("") | earlier),
                replace_with=tuple(draw(references)),
                protect=draw(st.booleans()),
                taint=draw(st.booleans()),
                external=draw(st.booleans()),
                retain_on_delete=draw(st.booleans()),
                pending_replacement=draw(st.booleans()),
                init_errors=draw(texts),
                additional_secret_outputs=draw(texts),
                ignore_changes=draw(texts),
                replace_on_changes=draw(texts),
                hide_diff=draw(texts),
                custom_timeouts=draw(st.dictionaries(st.just("create"), st.integers(1, 9), max_size=1)),
                import_id=draw(st.just("") | names),
                replacement_trigger=draw(st.none() | few),
                created=draw(moments),
                modified=draw(moments),
                refresh_before_update=draw(st.booleans()),
                view_of=draw(st.just("") | earlier),
                resource_hooks=draw(
                    st.dictionaries(st.just("AfterCreate"), st.lists(names, min_size=1), max_size=1)
                ),
                extra=draw(st.dictionaries(st.just("sourcePosition"), names, max_size=1)),
            )
        )
    return tuple(states)


snapshots = st.builds(
    Snapshot,
    resources=resources(),
    pending=st.lists(
        st.builds(
            PendingOperation,
            st.builds(ResourceState, urn=names, custom=st.just(False), type=names, inputs=few),
            st.sampled_from(["creating", "updating", "deleting", "reading", "importing"]),
        ),
        max_size=2,
    ).map(tuple),
    extra=st.dictionaries(st.just("unheard"), names, max_size=1),
)


def equal(left: Any, right: Any) -> bool:
    """Compare states field by field, values as users of JSON do."""
    fields = [field.name for field in dataclasses.fields(ResourceState) if field.compare]
    return all(same(getattr(left, name), getattr(right, name)) for name in fields)


@given(snapshot=snapshots)
@settings(deadline=None)
def test_snapshots_round_trip(snapshot: Snapshot) -> None:
    written = codec(salts.record("pass")).encode("organization/proj/dev", snapshot)

    read = codec(salts.record("pass")).decode(checkpoint.parse(written))

    assert len(read.resources) == len(snapshot.resources)
    assert all(map(equal, read.resources, snapshot.resources))
    assert [op.kind for op in read.pending] == [op.kind for op in snapshot.pending]
    assert all(equal(a.resource, b.resource) for a, b in zip(read.pending, snapshot.pending, strict=True))
    assert read.extra == snapshot.extra


@given(snapshot=snapshots)
@settings(deadline=None)
def test_version_reflects_used_features(snapshot: Snapshot) -> None:
    document = json.loads(codec(salts.record("pass")).encode("organization/proj/dev", snapshot))

    assert (document["version"] == 4) == bool(document.get("features"))
    assert checkpoint.parse(json.dumps(document).encode()).features == set(document.get("features", []))
    assert ("hooks" in document.get("features", [])) == any(s.resource_hooks for s in snapshot.resources)


def thing(**fields: Any) -> Snapshot:
    """Return a snapshot of one component with these fields."""
    return Snapshot(
        resources=(ResourceState(urn="urn:pulumi:d::p::t:i:T::n", custom=False, type="t:i:T", **fields),)
    )


@pytest.mark.parametrize(
    ("snapshot", "features"),
    [
        (thing(), None),
        (thing(resource_hooks={"AfterCreate": ["h"]}), ["hooks"]),
        (thing(replace_with=("u",)), ["replaceWith"]),
        (thing(taint=True, view_of="u"), ["taint", "views"]),
        (thing(refresh_before_update=True), ["refreshBeforeUpdate"]),
        (thing(inputs={"x": [b"\xff"]}), ["byteString"]),
        (thing(inputs={"x": Secret({"deep": b"\xff"})}), ["byteString"]),
        (thing(extra={"extensionRef": "x"}), ["extensionParameterization"]),
        (thing(extra={"snippetID": "x"}), ["snippets-prototype"]),
        (Snapshot(extra={"snippets": [{"uuid": "x"}]}), ["snippets-prototype"]),
        (Snapshot(pending=(PendingOperation(thing(taint=True).resources[0], "creating"),)), ["taint"]),
    ],
)
def test_lists_used_features(snapshot: Snapshot, features: list[str] | None) -> None:
    document = json.loads(codec(salts.record("pass")).encode("organization/p/d", snapshot))

    assert document.get("features") == features
    assert document["version"] == (4 if features else 3)


def test_unchanged_secret_keeps_byte_string_feature() -> None:
    first = codec(salts.record("pass"))
    written = first.encode("organization/p/d", thing(inputs={"x": Secret(b"\xff")}))

    again = codec(salts.record("pass"))
    assert json.loads(again.encode("s", again.decode(checkpoint.parse(written))))["features"] == [
        "byteString"
    ]
