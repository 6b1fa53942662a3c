"""Discovery documents, tables and partial metadata: what kubectl and client libraries look at first."""

from tests.emulator.apiserver.client import Api


def test_the_groups_and_versions_are_listed(api: Api):
    assert api.get("/api").body["versions"] == ["v1"]
    groups = {
        group["name"]: group["preferredVersion"]["version"] for group in api.get("/apis").body["groups"]
    }

    assert groups["batch"] == "v1"
    assert groups["rbac.authorization.k8s.io"] == "v1"
    assert api.get("/apis/batch").body["kind"] == "APIGroup"


def test_resources_say_how_they_are_named_and_what_they_can(api: Api):
    resources = {item["name"]: item for item in api.get("/api/v1").body["resources"]}

    pods = resources["pods"]
    assert (pods["kind"], pods["singularName"], pods["namespaced"], pods["shortNames"]) == (
        "Pod",
        "pod",
        True,
        ["po"],
    )
    assert {"create", "delete", "get", "list", "patch", "update", "watch"} <= set(pods["verbs"])
    assert resources["pods/log"]["verbs"] == ["get"]
    assert resources["namespaces"]["namespaced"] is False


def test_every_listed_resource_can_be_listed(local_api: Api):
    groups = local_api.get("/apis").body["groups"]
    for root in [
        "/api/v1",
        *(f"/apis/{one['groupVersion']}" for group in groups for one in group["versions"]),
    ]:
        for resource in local_api.get(root).body["resources"]:
            if "list" in resource["verbs"]:
                answer = local_api.get(f"{root}/{resource['name']}")
                assert answer.body["kind"] == f"{resource['kind']}List", resource
