"""Normal forms: what Go and the API server make of a document."""

from hypothesis import given
from hypothesis import strategies as st

from engine.kubernetes.objects.normalization import floats_to_ints, normalize, quantity
from engine.tests.kubernetes.objects.documents import VALUES, details, document, kind, verdict


@given(VALUES)
def test_normal_forms_are_stable(value):
    inputs = document(("apps/v1", "Deployment"), {"spec": value})

    assert normalize(normalize(inputs)) == normalize(inputs)


@given(st.integers(-(10**9), 10**9))
def test_quantities_ignore_notation(amount):
    assert quantity(f"{amount}m") * 1000 == amount
    assert quantity(f"{amount}Ki") == quantity(amount) * 1024 == quantity(str(amount * 1024))


@given(VALUES)
def test_integral_numbers_are_ints_at_any_depth(value):
    def floats(item):
        if isinstance(item, dict):
            return {key: floats(inner) for key, inner in item.items()}
        if isinstance(item, list):
            return [floats(inner) for inner in item]
        return float(item) if isinstance(item, int) and not isinstance(item, bool) else item

    def types(item):
        if isinstance(item, dict):
            return {key: types(inner) for key, inner in item.items()}
        return [types(inner) for inner in item] if isinstance(item, list) else type(item)

    assert floats_to_ints(floats(value)) == value
    assert types(floats_to_ints(floats(value))) == types(value)


def test_zero_value_field_is_preserved():
    old, new = (
        kind("scheduling.k8s.io/v1", "PriorityClass", value=0),
        kind("scheduling.k8s.io/v1", "PriorityClass", value=1),
    )

    assert details(verdict(old, new)) == {"value": "update"}


def test_null_list_equals_empty_list():
    """Pulumi's provider updates such a CSINode each time."""
    document = kind("storage.k8s.io/v1", "CSINode", spec={"drivers": []})

    assert not verdict(document, document, live={**document, "spec": {"drivers": None}}).changes


def test_storage_capacity_compares_by_value():
    old, new = (kind("storage.k8s.io/v1", "CSIStorageCapacity", capacity=text) for text in ("1Gi", "1024Mi"))

    assert not verdict(old, new).changes
