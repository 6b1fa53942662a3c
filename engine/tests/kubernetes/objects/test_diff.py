"""Diff rules that the golden edits do not cover, and property-based tests."""

from unittest import mock

import pytest
from hypothesis import given
from hypothesis import strategies as st

from engine.kubernetes.objects.diff import changes, compare, equal, path_text, prune
from engine.kubernetes.objects.normalization import normalize
from engine.tests.kubernetes.objects.documents import KINDS, OBJECTS, VALUES, details, document, kind, verdict
from engine.values.model import UNKNOWN


def deployment(**spec):
    metadata = {"name": "web", "namespace": "default"}
    return {"apiVersion": "apps/v1", "kind": "Deployment", "metadata": metadata, "spec": spec}


def test_omitempty_zero_is_not_a_change():
    old, new = deployment(paused=True), deployment(paused=True, minReadySeconds=0)

    assert not verdict(old, new).changes


def test_pointer_zero_is_a_change():
    """Go has a pointer here, so 0 is not the same as nothing."""
    old = kind("batch/v1", "Job", spec={"backoffLimit": 0})
    new = kind("batch/v1", "Job", spec={"backoffLimit": 0, "ttlSecondsAfterFinished": 0})

    assert details(verdict(old, new)) == {"spec.ttlSecondsAfterFinished": "add"}


def test_empty_user_values_are_changes():
    old, new = kind("v1", "ConfigMap", data={}), kind("v1", "ConfigMap", data={"name": ""})

    assert details(verdict(old, new)) == {"data": "add-replace"}


def test_ignores_fields_dropped_by_server():
    misspelt = deployment(replicas=1, replicaas=2)

    assert not verdict(misspelt, misspelt, live=deployment(replicas=1)).changes


def test_recorded_drift_is_a_change():
    desired = deployment(replicas=1)

    assert details(verdict(desired, desired, live=deployment(replicas=5))) == {"spec.replicas": "update"}


def test_numbers_compare_by_value():
    assert not verdict(deployment(replicas=1), deployment(replicas=1.0)).changes
    assert verdict(deployment(replicas=1), deployment(replicas=True)).changes


def test_unknown_value_is_a_change():
    diff = verdict(deployment(replicas=1), deployment(replicas=UNKNOWN))

    assert details(diff) == {"spec.replicas": "update"}


def test_an_unknown_name_replaces_without_deleting_first():
    old, new = deployment(replicas=1), deployment(replicas=1)
    new["metadata"] = {**new["metadata"], "name": UNKNOWN}
    diff = verdict(old, new)

    assert (diff.replaces, diff.delete_before_replace) == (("metadata.name",), False)


def test_skips_ignored_paths_and_children():
    old, new = deployment(replicas=1, template={"a": 1}), deployment(replicas=2, template={"a": 2})

    assert details(verdict(old, new, ignored=("spec.template",))) == {"spec.replicas": "update"}


def test_omitted_namespace_equals_default():
    old, new = deployment(replicas=1), deployment(replicas=1)
    del old["metadata"]["namespace"]

    assert not verdict(old, new).changes


@pytest.mark.parametrize(
    ("path", "text"),
    [
        pytest.param(("spec", "containers", 0, "image"), "spec.containers[0].image", id="index"),
        pytest.param(("metadata", "labels", "a.b/c"), 'metadata.labels["a.b/c"]', id="dots"),
        pytest.param(("data", 'say "x"'), 'data["say \\"x\\""]', id="quotes"),
        pytest.param(("data", "parser-id"), "data.parser-id", id="dash"),
    ],
)
def test_path_format_matches_pulumi(path, text):
    assert path_text(path) == text


@pytest.mark.parametrize(
    ("api_version", "name", "old", "new", "expected"),
    [
        pytest.param("networking.k8s.io/v1", "Ingress", {}, {"rules": []}, {}, id="rules of an Ingress"),
        pytest.param("v1", "Service", {}, {"type": ""}, {}, id="the type of a Service"),
        pytest.param("v1", "Node", {}, {"podCIDR": ""}, {}, id="the range of a Node"),
        pytest.param(
            "v1",
            "PersistentVolume",
            {"capacity": {"storage": "1Gi"}},
            {"capacity": {"storage": "1024Mi"}},
            {},
            id="a quantity in other words",
        ),
        pytest.param(
            "resource.k8s.io/v1",
            "ResourceSlice",
            {"devices": [{"capacity": {"memory": {"value": "1Gi"}}}]},
            {"devices": [{"capacity": {"memory": {"value": "1024Mi"}}}]},
            {},
            id="a quantity inside an object",
        ),
        pytest.param(
            "v1",
            "Pod",
            {"containers": [{"name": "a", "image": "i"}]},
            {"containers": [{"name": "b", "image": "i"}]},
            {"spec.containers[0].name": "update"},
            id="the name of a Pod's container",
        ),
        pytest.param(
            "v1",
            "Pod",
            {"containers": [{"name": "a", "image": "i"}]},
            {"containers": [{"name": "a", "image": "j"}]},
            {"spec.containers[0].image": "update-replace"},
            id="the image of a Pod's container",
        ),
    ],
)
def test_other_kinds_match_pulumi_provider(api_version, name, old, new, expected):
    """Expected values come from pulumi-kubernetes 4.32, with states that it wrote."""
    diff = verdict(kind(api_version, name, spec=old), kind(api_version, name, spec=new))

    assert details(diff) == expected


@given(KINDS, OBJECTS)
def test_unchanged_inputs_are_no_difference(kind, content):
    inputs = document(kind, content)
    diff = compare(old_inputs=inputs, live=inputs, news=inputs, namespaced=True)

    assert not diff.changes


@given(KINDS, OBJECTS, OBJECTS)
def test_ignores_server_only_fields(kind, content, extra):
    inputs = document(kind, content)
    live = {**{f"server-{key}": value for key, value in extra.items()}, **inputs, "status": extra}
    diff = compare(old_inputs=inputs, live=live, news=inputs, namespaced=True)

    assert not diff.changes


@given(KINDS, OBJECTS, OBJECTS, st.booleans())
def test_fast_path_matches_full_comparison(kind, content, other, is_covered):
    inputs, live = document(kind, content), document(kind, {**other, **content} if is_covered else other)
    quick = compare(old_inputs=inputs, live=live, news=inputs, namespaced=True)
    with mock.patch("engine.kubernetes.objects.diff._covers", return_value=False):
        thorough = compare(old_inputs=inputs, live=live, news=inputs, namespaced=True)

    assert quick == thorough


@given(OBJECTS, OBJECTS)
def test_diff_agrees_with_normal_forms(old, new):
    kind = ("serving.knative.dev/v1", "Service")
    before, after = document(kind, old), document(kind, new)
    diff = compare(old_inputs=before, live=before, news=after, namespaced=True)

    assert diff.changes == (not equal(normalize(before), normalize(after)))


@given(VALUES, VALUES)
def test_changes_are_complete_and_unique(base, new):
    """Whatever changed lies at or below a reported path."""
    reported = list(changes(base, new))

    assert bool(reported) == (not equal(base, new))
    assert len({change.path for change in reported}) == len(reported)


@given(VALUES)
def test_pruning_to_own_shape_is_identity(value):
    assert prune(value, value) == value


@given(VALUES, VALUES)
def test_pruning_is_idempotent(live, shape):
    once = prune(live, shape)

    assert prune(once, shape) == once


@given(st.lists(st.text('ab."[]', max_size=3) | st.integers(0, 9), min_size=1, max_size=4))
def test_path_text_brackets_indexes(path):
    text = path_text(tuple(path))

    assert all(f"[{part}]" in text for part in path if isinstance(part, int))
