"""Tests that a malformed request is rejected or stored, and never causes a server error."""

import copy
import functools
import operator

import pytest
from hypothesis import given, settings
from hypothesis import strategies as st

from local.emulator.apiserver.errors import ApiError
from local.emulator.apiserver.kinds import CONFIGMAP, kind_of
from local.emulator.apiserver.store import Store, Write
from tests.emulator.apiserver.client import KNATIVE, WEB, binding, configmap, deployment, job, make_object
from tests.support.hypothesis_budget import examples

pytestmark = pytest.mark.long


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
    make_object("serving.knative.dev/v1/Service", **KNATIVE),
    binding(subjects=[{"kind": "ServiceAccount", "name": "s", "namespace": "default"}]),
]


def field_paths(value):
    """Yield the path of everything in a document."""
    for key in value if isinstance(value, dict) else range(len(value)) if isinstance(value, list) else ():
        yield from [(key,), *((key, *below) for below in field_paths(value[key]))]


def attempt(call, *arguments, **options):
    """Return the reason of a documented rejection. Any other error is a bug."""
    try:
        call(*arguments, **options)
    except ApiError as error:
        if error.code >= 500 and "failed to create typed patch object" not in error.message:
            raise
        return error.status()["message"] and error.reason
    return None


@given(st.sampled_from(BODIES), st.integers(1, 2), st.data())
@settings(max_examples=examples(100))
def test_malformed_object_is_rejected_or_stored(good, count, data):
    good = good | {"metadata": {"name": "a", "namespace": "default"}}
    kind, body, store = kind_of(good), copy.deepcopy(good), Store()
    for _ in range(count):
        *parents, last = data.draw(st.sampled_from(list(field_paths(body))))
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
def test_arbitrary_patch_is_applied_or_rejected(patch):
    store = Store()
    store.create(CONFIGMAP, configmap("a", {"k": "v"}, namespace="default"))
    for how in ("merge", "json", "strategic"):
        attempt(store.patch, CONFIGMAP, "default", "a", patch, how, Write("one"))
