"""Transfer of field ownership in managedFields."""

from engine.kubernetes.operations.field_ownership import (
    owned_by,
    transfer_all,
    transfer_by_index,
    without_defaults,
)

OURS = "pulumi-kubernetes-12345678"


def entry(manager, operation="Update", fields=("a",), **more):
    return {
        "manager": manager,
        "operation": operation,
        "fieldsV1": {"f:data": {f"f:{field}": {} for field in fields}},
        **more,
    }


def metadata(*entries):
    return {"uid": "u", "resourceVersion": "7", "managedFields": list(entries)}


def test_owned_fields_need_no_transfer():
    meta = metadata(entry(OURS, "Apply"), entry("controller", subresource="status"))

    assert transfer_by_index(meta, OURS) is None
    assert transfer_all(meta, OURS) is None


def test_scale_subresource_is_not_transferred():
    assert transfer_all(metadata(entry("kubectl", subresource="scale")), OURS) is None


def test_multiple_entries_need_fresh_read():
    assert transfer_by_index(metadata(entry("pulumi-kubernetes"), entry("kubectl", "Apply")), OURS) == []


def test_entries_are_joined_into_one():
    meta = metadata(
        entry("controller"),
        entry(OURS, "Apply", ("a",)),
        entry("kubectl", fields=("b",)),
        entry("kubectl", "Apply", ("c",)),
    )
    test, replace = transfer_all(meta, OURS)

    assert test == {"op": "test", "path": "/metadata/resourceVersion", "value": "7"}
    assert replace["value"] == [entry(OURS, "Apply", ("c", "b", "a")), entry("controller")]


def test_kubectl_fields_are_transferred():
    """Observed with pulumi-kubernetes: the next update removes a label added by `kubectl label`."""
    meta = metadata(entry("kubectl-label"), entry("kubectl-last", "Apply"), entry("kube-controller-manager"))
    _, replace = transfer_all(meta, OURS)

    assert [item["manager"] for item in replace["value"]] == [OURS, "kube-controller-manager"]


def test_previous_manager_is_transferred():
    meta = metadata(entry("old", "Apply"))

    assert transfer_by_index(meta, OURS) is None
    assert {"op": "replace", "path": "/metadata/managedFields/0/manager", "value": OURS} in transfer_by_index(
        meta, OURS, "old"
    )


def test_distinguishes_own_and_other_owners():
    meta = metadata(entry(OURS, "Apply", ("a",)), entry("controller", fields=("a", "b")))

    assert owned_by(meta, ("data", "a"), OURS) == (True, True)
    assert owned_by(meta, ("data", "b"), OURS) == (False, True)
    assert owned_by(meta, ("data", "c"), OURS) == (False, False)


def test_releases_defaults_inside_empty_objects():
    owned = {"f:spec": {".": {}, "f:kind": {}, "f:deep": {"f:a": {}}}, "f:data": {"f:a": {}}}
    meta = metadata({**entry(OURS, "Apply"), "fieldsV1": owned}, entry("controller"))

    test, replace = without_defaults(meta, OURS, {"spec": {}, "data": {"a": "1"}})
    assert test["path"] == "/metadata/resourceVersion"
    assert replace["value"][0]["fieldsV1"] == {"f:spec": {}, "f:data": {"f:a": {}}}
    assert replace["value"][1] == entry("controller")

    _, replace = without_defaults(meta, OURS, {"spec": {"deep": {}}})
    assert replace["value"][0]["fieldsV1"]["f:spec"] == {".": {}, "f:kind": {}, "f:deep": {}}
    assert without_defaults(meta, OURS, {"data": {"a": "1"}}) is None
