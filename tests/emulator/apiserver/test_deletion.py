"""Deleting: preconditions, finalizers, owners and their dependents, collections, namespaces."""

import itertools

import pytest

from tests.emulator.apiserver.client import UNKNOWN_UID, configmap, made

HOLD, RELEASE = ["example.com/hold"], {"metadata": {"finalizers": None}}


def owned(api, name, *owners, **metadata):
    """Make a ConfigMap with these owners; return the reference to it."""
    uid = api.post("configmaps", configmap(name, ownerReferences=list(owners), **metadata))["metadata.uid"]
    return {"apiVersion": "v1", "kind": "ConfigMap", "name": name, "uid": uid, "blockOwnerDeletion": True}


def test_a_deletion_needs_its_preconditions_and_names_the_object(api):
    old = api.post("configmaps", configmap())
    uid, version = old["metadata.uid"], api.patch("configmaps/a", {"data": {"k": "2"}}).version
    for options, status, text in [
        ({"preconditions": {"uid": UNKNOWN_UID}}, 409, f"({UNKNOWN_UID}) does not match the UID"),
        ({"preconditions": {"resourceVersion": old.version}}, 409, ""),
        ({"propagationPolicy": "Sideways"}, 422, ""),
    ]:
        assert api.delete("configmaps/a", options).says(status, text)
    assert api.delete("configmaps/a", dryRun="All").status == 200

    answer = api.delete("configmaps/a", {"preconditions": {"uid": uid, "resourceVersion": version}})
    assert (answer.status, answer["status"], api.get("configmaps/a").status) == (200, "Success", 404)
    assert answer["details"] == {"name": "a", "kind": "configmaps", "uid": uid}


def test_a_finalizer_holds_an_object_and_a_collection_is_deleted_by_selector(api):
    for name, group, finalizers in [("a", "1", HOLD), ("b", "1", []), ("c", "2", [])]:
        api.post("configmaps", configmap(name, labels={"group": group}, finalizers=finalizers))
    assert api.delete("configmaps", labelSelector="group=1").status == 200
    held = api.get("configmaps/a")
    assert (bool(held["metadata.deletionTimestamp"]), held["metadata.finalizers"]) == (True, HOLD)
    assert (api.delete("configmaps/a").status, api.get("configmaps/a").version) == (200, held.version)
    api.patch("configmaps/a", RELEASE)
    assert api.get("configmaps").names == ["c"]


def test_a_namespace_takes_nothing_new_while_it_goes_with_all_in_it_but_default_stays(api):
    namespace = f"/api/v1/namespaces/{api.namespace}"
    api.post("configmaps", configmap("held", finalizers=HOLD))
    api.post("secrets", made("Secret"))
    assert (api.delete(namespace).status, api.get(namespace)["status.phase"]) == (200, "Terminating")
    late = api.post("configmaps", configmap("late"))
    assert (late.status, late["details.causes.0.reason"]) == (403, "NamespaceTerminating")
    api.patch("configmaps/held", RELEASE)
    api.gone(namespace)
    assert api.get("configmaps")["items"] == api.get("secrets")["items"] == []
    assert api.delete("/api/v1/namespaces/default").says(403, "this namespace may not be deleted")


@pytest.mark.parametrize(("policy", "order"), [("Background", 1), ("Foreground", -1)])
def test_dependents_go_after_their_owner_or_before_it(api, policy, order):
    owned(api, "grandchild", owned(api, "child", owned(api, "owner")))
    with api.watch("configmaps", resourceVersion=api.get("configmaps").version) as events:
        api.delete("configmaps/owner", {"propagationPolicy": policy})
        deleted = (one["object.metadata.name"] for one in events if one["type"] == "DELETED")
        assert list(itertools.islice(deleted, 3)) == ["owner", "child", "grandchild"][::order]


@pytest.mark.parametrize("between", [[], ["child"]])
def test_foreground_deletion_waits_for_a_dependent_with_a_finalizer(api, between):
    owner = owned(api, "owner")
    owned(api, "last", *[owned(api, name, owner) for name in between] or [owner], finalizers=HOLD)
    api.delete("configmaps/owner", {"propagationPolicy": "Foreground"})
    api.until("configmaps/last", lambda answer: answer["metadata.deletionTimestamp"])
    assert api.get("configmaps").names == [*between, "last", "owner"]
    assert api.get("configmaps/owner")["metadata.finalizers"] == ["foregroundDeletion"]
    api.patch("configmaps/last", RELEASE)
    api.gone("configmaps/last", "configmaps/child", "configmaps/owner")


@pytest.mark.parametrize("orphan", [{"propagationPolicy": "Orphan"}, {"orphanDependents": True}])
def test_a_dependent_stays_with_another_owner_or_as_an_orphan_but_not_with_one_that_never_was(api, orphan):
    first, second = owned(api, "first"), owned(api, "second")
    owned(api, "child", first, second)
    owned(api, "haunted", first | {"name": "ghost", "uid": UNKNOWN_UID})
    api.delete("configmaps/first")
    api.until("configmaps/child", lambda answer: answer["metadata.ownerReferences"] == [second])
    api.delete("configmaps/second", orphan)
    api.gone("configmaps/second", "configmaps/haunted")
    assert api.until("configmaps/child", lambda answer: not answer["metadata.ownerReferences"]).status == 200
