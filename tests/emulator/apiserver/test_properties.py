"""What holds for any applied configuration, and for any spoiled request."""

import copy
import functools
import operator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from emulator.apiserver.errors import ApiError
from emulator.apiserver.kinds import CONFIGMAP, DEPLOYMENT, kind_of
from emulator.apiserver.managed_fields import load
from emulator.apiserver.store import Store, Write
from tests.emulator.apiserver.client import KNATIVE, WEB, binding, configmap, deployment, job, made
from tests.searching import examples

pytestmark = pytest.mark.long


KEYS, VALUES = st.sampled_from("abcd"), st.sampled_from("12")
PAIRS = st.dictionaries(KEYS, VALUES, min_size=1, max_size=3)
ENV = PAIRS.map(lambda pairs: [{"name": name, "value": value} for name, value in pairs.items()])
NOTHING = made("apps/v1/Deployment")


@st.composite
def configurations(draw, names="abcd", shared=True):
    """A part of a Deployment: any containers and, if `shared`, what other configurations may have too."""
    more = {"env": ENV, "args": st.lists(VALUES, min_size=1, max_size=2)}
    container = st.fixed_dictionaries({"name": st.sampled_from(names), "image": VALUES}, optional=more)
    containers = draw(st.lists(container, min_size=1, max_size=3, unique_by=lambda one: one["name"]))
    metadata = draw(st.fixed_dictionaries({}, optional={"labels": PAIRS} if shared else {}))
    spec = draw(st.fixed_dictionaries({}, optional={"replicas": st.integers(0, 3)})) if shared else {}
    spec["template"] = {"spec": {"containers": containers}}
    return made("apps/v1/Deployment", "a", metadata, spec=spec)


def applied(*configurations, force=True, store=None):
    """Apply by manager to a Deployment that is valid by itself; return the store and the object."""
    steps, store = [*([] if store else [("base", deployment(WEB))]), *configurations], store or Store()
    for manager, configuration in steps:
        found = store.apply(DEPLOYMENT, "default", "a", configuration, Write(manager, force=force))
    return store, found


def owned(found, manager):
    managers = load(found["metadata"].get("managedFields"))
    return {".".join(path) for who, one in managers.items() if who.name == manager for path in one.fields}


def content(found):
    containers = {one["name"]: one for one in found["spec"]["template"]["spec"]["containers"]}
    return found["metadata"].get("labels"), containers


@given(configurations())
def test_applying_twice_is_applying_once_and_applying_nothing_takes_it_all_back(one):
    store, once = applied(("one", one))
    assert applied(("one", copy.deepcopy(one)), store=store)[1] is once
    after, before = applied(("one", NOTHING), store=store)[1], applied()[1]
    assert (content(after), owned(after, "one"), after["metadata"]["name"]) == (content(before), set(), "a")
    assert after["spec"] == before["spec"] or "replicas" in one["spec"]


@given(configurations("ab", shared=False), configurations("cd", shared=False))
def test_managers_of_different_fields_never_conflict_and_their_order_does_not_matter(one, two):
    steps = [("one", one), ("two", two)]
    (_, forward), (_, backward) = applied(*steps, force=False), applied(*reversed(steps), force=False)
    assert (content(forward), owned(forward, "one") & owned(forward, "two")) == (content(backward), set())


@given(configurations(), configurations())
def test_force_sets_every_value_and_without_it_an_apply_does_the_same_or_nothing(one, two):
    (gentle, before), (_, forced) = applied(("one", one)), applied(("one", one), ("two", two))
    for wanted in two["spec"]["template"]["spec"]["containers"]:
        found = content(forced)[1][wanted["name"]]
        assert all(found[key] == wanted[key] for key in wanted.keys() - {"env"})
        assert all(variable in found["env"] for variable in wanted.get("env", ()))
    assert owned(forced, "one") <= owned(before, "one")
    refused = attempt(applied, ("two", two), force=False, store=gentle)
    after = gentle.get(DEPLOYMENT, "default", "a")
    is_same = (content(after), after["spec"]) == (content(forced), forced["spec"])
    assert (refused, after) == ("Conflict", before) or is_same


@given(st.dictionaries(KEYS, VALUES), st.dictionaries(KEYS, VALUES))
def test_a_plain_update_owns_exactly_what_it_changed(old, new):
    store = Store()
    store.create(CONFIGMAP, configmap("a", old, namespace="default"), Write("one"))
    after = store.update(CONFIGMAP, configmap("a", new, namespace="default"), Write("two"))
    kept = {f"f:data.f:{key}" for key, _ in new.items() & old.items()}
    assert owned(after, "one") == kept
    assert owned(after, "two") == {f"f:data.f:{key}" for key in new} - kept


JUNK = st.recursive(
    st.sampled_from([None, True, False, -5, 0, 5, 0.5, "", "x", "A_b", "1Gi"]),
    lambda part: st.lists(part, max_size=2) | st.dictionaries(st.sampled_from(["a", "name", "$patch"]), part),
    max_leaves=4,
)
RICH = WEB | {"ports": [{"containerPort": 80}], "volumeMounts": [{"name": "v", "mountPath": "/v"}]}
RICH |= {"resources": {"limits": {"cpu": "1"}, "requests": {"cpu": "1"}}, "env": [{"name": "A"}]}
BODIES = [
    configmap("a", {"k": "v"}),
    job(),
    deployment(RICH, volumes=[{"name": "v", "projected": {"sources": [{"configMap": {}}]}}]),
    made("serving.knative.dev/v1/Service", **KNATIVE),
    binding(subjects=[{"kind": "ServiceAccount", "name": "s", "namespace": "default"}]),
]


def places(value):
    """Yield the path of everything in a document."""
    for key in value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ():
        yield from [(key,), *((key, *below) for below in places(value[key]))]


def attempt(call, *arguments, **options):
    """Return the reason of a refusal that is a documented answer; any other error is a bug."""
    try:
        call(*arguments, **options)
    except ApiError as error:
        if error.code >= 500 and "failed to create typed patch object" not in error.message:
            raise
        return error.status()["message"] and error.reason
    return None


@given(st.sampled_from(BODIES), st.integers(1, 2), st.data())
@settings(max_examples=examples(100))
def test_a_spoiled_object_is_refused_or_stored_by_every_way_of_writing(good, count, data):
    good = good | {"metadata": {"name": "a", "namespace": "default"}}
    kind, body, store = kind_of(good), copy.deepcopy(good), Store()
    for _ in range(count):
        *parents, last = data.draw(st.sampled_from(list(places(body))))
        functools.reduce(operator.getitem, parents, body)[last] = data.draw(JUNK)
    attempt(Store().create, kind, body, Write("one", strict=True))
    attempt(Store().create, kind, body)
    attempt(Store().apply, kind, "default", "a", body, Write("one"))
    store.create(kind, good)
    attempt(store.update, kind, body)
    attempt(store.update, kind, body, Write("one", "status"))
    attempt(store.apply, kind, "default", "a", body, Write("one", force=True))
    for how in ("merge", "strategic"):
        attempt(store.patch, kind, "default", "a", body, how, Write("one"))
    store.list(kind, labels="a=b")


@given(JUNK | st.lists(st.fixed_dictionaries({"op": JUNK, "path": JUNK | st.just("/data/k"), "value": JUNK})))
def test_a_patch_of_any_json_is_applied_or_refused(patch):
    store = Store()
    store.create(CONFIGMAP, configmap("a", {"k": "v"}, namespace="default"))
    for how in ("merge", "json", "strategic"):
        attempt(store.patch, CONFIGMAP, "default", "a", patch, how, Write("one"))
