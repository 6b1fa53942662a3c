"""Property tests for server-side apply and field ownership."""

import copy

from hypothesis import given
from hypothesis import strategies as st

from local.emulator.apiserver import managed_fields
from local.emulator.apiserver.errors import ApiError
from local.emulator.apiserver.kinds import CONFIGMAP, DEPLOYMENT
from local.emulator.apiserver.store import Store, Write

IDENTITY = {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": {"name": "d"}}
KEYS, VALUES = st.sampled_from("abcd"), st.sampled_from("12")
MAPS = st.dictionaries(KEYS, VALUES, min_size=1, max_size=3)
CONTAINER_FIELDS = st.fixed_dictionaries(
    {"image": st.sampled_from(["x:1", "x:2"])},
    optional={
        "env": MAPS.map(lambda pairs: [{"name": name, "value": value} for name, value in pairs.items()]),
        "args": st.lists(VALUES, min_size=1, max_size=2),
    },
)


@st.composite
def configurations(draw, container_names="abcd", *, only_containers=False):
    """Draw a Deployment's configuration, with maps, keyed lists and atomic lists."""
    names = draw(st.lists(st.sampled_from(container_names), min_size=1, max_size=3, unique=True))
    spec = {
        "template": {"spec": {"containers": [{"name": name, **draw(CONTAINER_FIELDS)} for name in names]}}
    }
    metadata = {"name": "d"}
    if not only_containers:
        spec |= draw(st.fixed_dictionaries({}, optional={"minReadySeconds": st.integers(1, 3)}))
        metadata |= draw(st.fixed_dictionaries({}, optional={"labels": MAPS, "annotations": MAPS}))
    return IDENTITY | {"metadata": metadata, "spec": spec}


def new_store():
    """Return a store with a Deployment that stays valid, whatever other managers apply."""
    store, labels = Store(), {"app": "d"}
    pod = {"metadata": {"labels": labels}, "spec": {"containers": [{"name": "base", "image": "base:1"}]}}
    apply(store, IDENTITY | {"spec": {"selector": {"matchLabels": labels}, "template": pod}}, "base")
    return store


def apply(store, config, manager, *, force=False):
    return store.apply(DEPLOYMENT, "default", "d", copy.deepcopy(config), Write(manager, force=force))


def owned_by(obj, name):
    managers = managed_fields.load(obj["metadata"].get("managedFields"))
    return {path for manager, owned in managers.items() if manager.name == name for path in owned.fields}


def content_of(obj):
    return obj["metadata"].get("labels"), obj["metadata"].get("annotations"), obj["spec"]


def containers_of(obj):
    return {container["name"]: container for container in obj["spec"]["template"]["spec"]["containers"]}


@given(configurations())
def test_second_apply_changes_nothing(config):
    store = new_store()

    assert apply(store, config, "one") == apply(store, config, "one")


@given(configurations("ab"), configurations("cd", only_containers=True))
def test_managers_of_different_fields_commute(one, two):
    forward, backward = new_store(), new_store()

    apply(forward, one, "one")
    apply(backward, two, "two")
    first, second = apply(forward, two, "two"), apply(backward, one, "one")

    assert not owned_by(first, "one") & owned_by(first, "two")
    assert containers_of(first) == containers_of(second)


@given(configurations())
def test_empty_apply_removes_exactly_the_fields_of_its_manager(config):
    store = new_store()
    before = content_of(store.get(DEPLOYMENT, "default", "d"))
    apply(store, config, "one")

    after = apply(store, IDENTITY, "one")

    assert content_of(after) == before
    assert not owned_by(after, "one")


@given(configurations(), configurations())
def test_forced_apply_sets_and_owns_every_value(one, two):
    store = new_store()
    owned_before = owned_by(apply(store, one, "one"), "one")

    after = apply(store, two, "two", force=True)

    for name, wanted in containers_of(two).items():
        actual = containers_of(after)[name]
        assert all(actual[field] == wanted[field] for field in wanted.keys() - {"env"})
        assert all(variable in actual["env"] for variable in wanted.get("env", []))
    assert owned_by(after, "two") == owned_by(apply(new_store(), two, "two"), "two")
    assert owned_by(after, "one") <= owned_before


@given(configurations(), configurations())
def test_apply_conflicts_exactly_if_force_would_take_a_field(one, two):
    unforced, forced = new_store(), new_store()
    before = apply(unforced, one, "one")
    apply(forced, one, "one")
    forced_result = apply(forced, two, "two", force=True)
    takes_a_field = owned_by(forced_result, "one") != owned_by(before, "one")

    try:
        apply(unforced, two, "two")
        reason = None
    except ApiError as error:
        reason = error.reason

    assert reason == ("Conflict" if takes_a_field else None)
    expected = before if takes_a_field else forced_result
    assert content_of(unforced.get(DEPLOYMENT, "default", "d")) == content_of(expected)


@given(MAPS, MAPS)
def test_update_owns_exactly_what_it_changed(old, new):
    store, metadata = Store(), {"name": "a", "namespace": "default"}
    store.create(CONFIGMAP, {"metadata": metadata, "data": old}, Write("one"))

    after = store.update(CONFIGMAP, {"metadata": metadata, "data": new}, Write("two"))

    paths = {key: ("f:data", f"f:{key}") for key in new}
    changed = {paths[key] for key in new if new[key] != old.get(key)}
    assert owned_by(after, "two") == changed
    assert owned_by(after, "one") - {("f:data",)} == set(paths.values()) - changed
