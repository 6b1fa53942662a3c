"""Deleting: preconditions, finalizers, owners and their dependents, collections, namespaces."""

import itertools

import pytest

from tests.emulator.apiserver.client import UNKNOWN_UID, configmap, make_object

HOLD, RELEASE = ["example.com/hold"], {"metadata": {"finalizers": None}}


def create_owned(api, name, *owners, **metadata):
    """Make a ConfigMap with these owners; return the reference to it."""
    uid = api.post("configmaps", configmap(name, ownerReferences=list(owners), **metadata))["metadata.uid"]
    return {"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": uid, "blockOwnerDeletion": True}


def test_delete_checks_preconditions(api):
    old = api.post("configmaps", configmap())
    uid, version = old["metadata.uid"], api.patch("configmaps/a", {"data": {"k": "2"}}).version
    for options, status, text in [
        ({"preconditions": {"uid": UNKNOWN_UID}}, 409, f"({UNKNOWN_UID}) does not match the UID"),
        ({"preconditions": {"resourceVersion": old.version}}, 409, ""),
        ({"propagationPolicy": "Sideways"}, 422, ""),
    ]:
        assert api.delete("configmaps/a", options).matches(status, text)
    assert api.delete("configmaps/a", dryRun="All").status == 200

    response = api.delete("configmaps/a", {"preconditions": {"uid": uid, "resourceVersion": version}})
    assert (response.status, response["status"], api.get("configmaps/a").status) == (200, "Success", 404)
    assert response["details"] == {"name": "a", "kind": "configmaps", "uid": uid}


def test_collection_delete_respects_selector_and_finalizer(api):
    for name, group, finalizers in [("a", "1", HOLD), ("b", "1", []), ("c", "2", [])]:
        api.post("configmaps", configmap(name, labels={"group": group}, finalizers=finalizers))
    assert api.delete("configmaps", labelSelector="group=1").status == 200
    terminating = api.get("configmaps/a")
    assert (bool(terminating["metadata.deletionTimestamp"]), terminating["metadata.finalizers"]) == (
        True,
        HOLD,
    )
    assert (api.delete("configmaps/a").status, api.get("configmaps/a").version) == (200, terminating.version)
    api.patch("configmaps/a", RELEASE)
    assert api.get("configmaps").names == ["c"]


def test_namespace_deletion_cascades_and_blocks_creates(api):
    namespace = f"/api/v1/namespaces/{api.namespace}"
    api.post("configmaps", configmap("held", finalizers=HOLD))
    api.post("secrets", make_object("Secret"))
    assert (api.delete(namespace).status, api.get(namespace)["status.phase"]) == (200, "Terminating")
    late = api.post("configmaps", configmap("late"))
    assert (late.status, late["details.causes.0.reason"]) == (403, "NamespaceTerminating")
    api.patch("configmaps/held", RELEASE)
    api.wait_until_gone(namespace)
    assert api.get("configmaps")["items"] == api.get("secrets")["items"] == []
    assert api.delete("/api/v1/namespaces/default").matches(403, "this namespace may not be deleted")


@pytest.mark.parametrize(("policy", "order"), [("Background", 1), ("Foreground", -1)])
def test_propagation_policy_orders_deletions(api, policy, order):
    create_owned(api, "grandchild", create_owned(api, "child", create_owned(api, "owner")))
    with api.watch("configmaps", resourceVersion=api.get("configmaps").version) as events:
        api.delete("configmaps/owner", {"propagationPolicy": policy})
        deleted = (event["object.metadata.name"] for event in events if event["type"] == "DELETED")
        assert list(itertools.islice(deleted, 3)) == ["owner", "child", "grandchild"][::order]


@pytest.mark.parametrize("between", [[], ["child"]])
def test_foreground_deletion_waits_for_finalizer(api, between):
    owner = create_owned(api, "owner")
    create_owned(
        api, "last", *[create_owned(api, name, owner) for name in between] or [owner], finalizers=HOLD
    )
    api.delete("configmaps/owner", {"propagationPolicy": "Foreground"})
    api.until("configmaps/last", lambda response: response["metadata.deletionTimestamp"])
    assert api.get("configmaps").names == [*between, "last", "owner"]
    assert api.get("configmaps/owner")["metadata.finalizers"] == ["foregroundDeletion"]
    api.patch("configmaps/last", RELEASE)
    api.wait_until_gone("configmaps/last", "configmaps/child", "configmaps/owner")


@pytest.mark.parametrize("orphan", [{"propagationPolicy": "Orphan"}, {"orphanDependents": True}])
def test_collects_dependents_only_without_owner(api, orphan):
    first, second = create_owned(api, "first"), create_owned(api, "second")
    create_owned(api, "child", first, second)
    create_owned(api, "haunted", first | {"name": "ghost", "uid": UNKNOWN_UID})
    api.delete("configmaps/first")
    api.until("configmaps/child", lambda response: response["metadata.ownerReferences"] == [second])
    api.delete("configmaps/second", orphan)
    api.wait_until_gone("configmaps/second", "configmaps/haunted")
    assert (
        api.until("configmaps/child", lambda response: not response["metadata.ownerReferences"]).status == 200
    )
