"""Rules of the diff that the golden edits do not reach, and its laws for any documents."""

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


def test_a_zero_that_go_would_not_write_is_no_change():
    old, new = deployment(paused=True), deployment(paused=True, minReadySeconds=0)

    assert not verdict(old, new).changes


def test_a_zero_that_means_something_is_a_change():
    """Go has a pointer here, so 0 is not the same as nothing."""
    old = kind("batch/v1", "Job", spec={"backoffLimit": 0})
    new = kind("batch/v1", "Job", spec={"backoffLimit": 0, "ttlSecondsAfterFinished": 0})

    assert details(verdict(old, new)) == {"spec.ttlSecondsAfterFinished": "add"}


def test_empty_values_under_the_users_own_keys_count():
    old, new = kind("v1", "ConfigMap", data={}), kind("v1", "ConfigMap", data={"name": ""})

    assert details(verdict(old, new)) == {"data": "add-replace"}


def test_fields_that_the_server_dropped_are_no_change():
    misspelt = deployment(replicas=1, replicaas=2)

    assert not verdict(misspelt, misspelt, live=deployment(replicas=1)).changes


def test_drift_in_the_recorded_object_is_a_change():
    wanted = deployment(replicas=1)

    assert details(verdict(wanted, wanted, live=deployment(replicas=5))) == {"spec.replicas": "update"}


def test_numbers_are_compared_by_value_and_never_with_booleans():
    assert not verdict(deployment(replicas=1), deployment(replicas=1.0)).changes
    assert verdict(deployment(replicas=1), deployment(replicas=True)).changes


def test_a_value_that_only_the_run_will_know_is_a_change():
    diff = verdict(deployment(replicas=1), deployment(replicas=UNKNOWN))

    assert details(diff) == {"spec.replicas": "update"}


def test_an_unknown_name_replaces_without_deleting_first():
    old, new = deployment(replicas=1), deployment(replicas=1)
    new["metadata"] = {**new["metadata"], "name": UNKNOWN}
    diff = verdict(old, new)

    assert (diff.replaces, diff.delete_before_replace) == (("metadata.name",), False)


def test_ignored_paths_and_what_is_below_them_are_left_out():
    old, new = deployment(replicas=1, template={"a": 1}), deployment(replicas=2, template={"a": 2})

    assert details(verdict(old, new, ignored=("spec.template",))) == {"spec.replicas": "update"}


def test_the_namespace_default_is_the_same_written_or_not():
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
def test_paths_are_written_as_pulumi_writes_them(path, text):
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
def test_diffs_of_further_kinds_are_those_of_pulumis_provider(api_version, name, old, new, expected):
    """Asked of its version 4.32, with states that it had made itself."""
    diff = verdict(kind(api_version, name, spec=old), kind(api_version, name, spec=new))

    assert details(diff) == expected


@given(KINDS, OBJECTS)
def test_unchanged_inputs_are_no_difference(kind, content):
    inputs = document(kind, content)
    diff = compare(old_inputs=inputs, live=inputs, news=inputs, namespaced=True)

    assert not diff.changes


@given(KINDS, OBJECTS, OBJECTS)
def test_fields_that_only_the_server_has_are_no_difference(kind, content, extra):
    inputs = document(kind, content)
    live = {**{f"server-{key}": value for key, value in extra.items()}, **inputs, "status": extra}
    diff = compare(old_inputs=inputs, live=live, news=inputs, namespaced=True)

    assert not diff.changes


@given(KINDS, OBJECTS, OBJECTS, st.booleans())
def test_the_quick_answer_for_unchanged_objects_is_that_of_a_comparison(kind, content, other, is_covered):
    inputs, live = document(kind, content), document(kind, {**other, **content} if is_covered else other)
    quick = compare(old_inputs=inputs, live=live, news=inputs, namespaced=True)
    with mock.patch("engine.kubernetes.objects.diff._covers", return_value=False):
        thorough = compare(old_inputs=inputs, live=live, news=inputs, namespaced=True)

    assert quick == thorough


@given(OBJECTS, OBJECTS)
def test_a_difference_is_found_exactly_where_normal_forms_differ(old, new):
    kind = ("serving.knative.dev/v1", "Service")
    before, after = document(kind, old), document(kind, new)
    diff = compare(old_inputs=before, live=before, news=after, namespaced=True)

    assert diff.changes == (not equal(normalize(before), normalize(after)))


@given(VALUES, VALUES)
def test_changes_lead_from_one_value_to_the_other(base, new):
    """Whatever changed lies at or below a reported path."""
    found = list(changes(base, new))

    assert bool(found) == (not equal(base, new))
    assert len({change.path for change in found}) == len(found)


@given(VALUES)
def test_pruning_to_a_things_own_shape_keeps_it(value):
    assert prune(value, value) == value


@given(VALUES, VALUES)
def test_pruning_is_idempotent(live, shape):
    once = prune(live, shape)

    assert prune(once, shape) == once


@given(st.lists(st.text('ab."[]', max_size=3) | st.integers(0, 9), min_size=1, max_size=4))
def test_path_texts_quote_what_would_be_ambiguous(path):
    text = path_text(tuple(path))

    assert all(f"[{part}]" in text for part in path if isinstance(part, int))
