"""Tests server-side apply: field ownership, conflicts, removal and managedFields."""

import pytest

from tests.emulator.apiserver.client import (
    DEPLOYMENTS,
    JOBS,
    SIDE,
    WEB,
    configmap,
    deployment,
    job,
    make_object,
)

DEPLOYMENT, CONTAINERS = f"{DEPLOYMENTS}/a", "spec.template.spec.containers"


def owners(response):
    """Return fieldsV1 by manager. Managers that do not apply have the suffix ` Update`."""
    entries = response["metadata.managedFields"] or ()
    return {
        f"{entry['manager']} {entry['operation']}".removesuffix(" Apply"): entry["fieldsV1"]
        for entry in entries
    }


def fields(leaves="", **branches):
    """Return a set of fields as managedFields has it."""
    named = {leaf: {} for leaf in leaves.split()} | branches
    return {name if name == "." else f"f:{name}": below for name, below in named.items()}


def pairs(text):
    return dict(pair.split("=") for pair in text.split())


@pytest.mark.parametrize(
    ("steps", "data", "owned"),
    [
        ([("one", "k=1")], "k=1", {"one": "k"}),
        ([("one", "k=1 drop=2"), ("one", "k=1")], "k=1", {"one": "k"}),
        ([("one", "k=1"), ("two", "k=1")], "k=1", {"one": "k", "two": "k"}),
        ([("one", "k=1"), ("two", "k=1"), ("one", "")], "k=1", {"two": "k"}),
        ([("one", "a=1"), ("two", "b=2"), ("one", "a=3")], "a=3 b=2", {"one": "a", "two": "b"}),
        ([("one", "k=1 rest=1"), ("forced", "k=2")], "k=2 rest=1", {"one": "rest", "forced": "k"}),
        ([("one", "k=1 rest=1"), ("plain", "k=2")], "k=2 rest=1", {"one": "rest", "plain Update": "k"}),
    ],
)
def test_managers_own_last_applied_fields(api, steps, data, owned):
    for number, (manager, text) in enumerate(steps):
        if manager == "plain":
            response = api.patch("configmaps/a", {"data": pairs(text)}, fieldManager=manager)
        else:
            force = str(manager == "forced").lower()
            response = api.apply("configmaps/a", configmap("a", pairs(text)), manager, force=force)
        assert response.status == (200 if number else 201)
    assert response["data"] == pairs(data)
    assert owners(response) == {manager: fields(data=fields(keys)) for manager, keys in owned.items()}


def test_noop_dry_run_and_rejected_apply_change_nothing(api):
    def apply(value, manager="one", *, force="false", **metadata):
        return api.apply("configmaps/a", configmap("a", {"k": value}, **metadata), manager, force=force)

    assert apply("0", uid="unknown").matches(409, "uid mismatch")
    old = apply("0")
    created = apply("1", uid=old["metadata.uid"])
    assert apply("1").body == api.apply("configmaps/a", configmap(), "two").body == created.body
    assert api.apply("configmaps/a", configmap("a", {"k": "2"}), dryRun="All")["data"] == {"k": "2"}
    assert apply("2", force="true", uid="unknown").status in (409, 422)
    for response, status, text in [
        (apply("2", "two"), 409, 'Conflict: Apply failed with 1 conflict: conflict with "one": .data.k'),
        (apply("2", resourceVersion=old.version), 409, ""),
        (apply("2", managedFields=[{"manager": "x"}]), 400, "metadata.managedFields must be nil"),
        (apply("2", ""), 422, "fieldManager: Required value: is required"),
    ]:
        assert response.matches(status, text), response
    assert ".spec.nosuch: field not declared in schema" in api.apply(f"{JOBS}/a", job(nosuch=1))["message"]
    assert (old.status, created["data"], api.get("configmaps/a").body) == (201, {"k": "1"}, created.body)


def test_update_manager_conflicts_until_transferred(api):
    created = api.post("configmaps", configmap("a", {"k": "1", "gone": "1"}), fieldManager="one")
    cause = {"reason": "FieldManagerConflict", "message": 'conflict with "one" using v1', "field": ".data.k"}
    assert api.apply("configmaps/a", configmap("a", {"k": "2"}))["details.causes"] == [cause]

    entry = created["metadata.managedFields.0"] | {"operation": "Apply"}
    moved = api.patch("configmaps/a", {"metadata": {"managedFields": [entry]}})
    applied = api.apply("configmaps/a", configmap("a", {"k": "2"}))
    assert (list(owners(moved)), applied["data"]) == (["one"], {"k": "2"})
    assert owners(api.put("configmaps/a", configmap("a", {"k": "2"}, managedFields=[{}]))) == {}


def test_list_ownership_follows_list_type(api):
    api.apply(DEPLOYMENT, deployment(WEB | {"args": ["a"], "imagePullPolicy": "Never"}, SIDE))
    rejected = api.apply(
        DEPLOYMENT, deployment(WEB | {"args": ["a", "b"]}, SIDE | {"image": "side:2"}), "two"
    )
    assert sorted(rejected.causes) == [f'.{CONTAINERS}[name="side"].image', f'.{CONTAINERS}[name="web"].args']
    assert rejected.matches(409, 'Apply failed with 2 conflicts: conflicts with "one":\n- .spec')

    pod = {"spec": {"containers": [{"name": "extra", "image": "x:1"}]}}
    api.apply(DEPLOYMENT, make_object("apps/v1/Deployment", spec={"template": pod}), "two")
    left = {
        container["name"]: container["imagePullPolicy"]
        for container in api.apply(DEPLOYMENT, deployment(WEB))[CONTAINERS]
    }
    assert [*left.items()] == [("web", "IfNotPresent"), ("extra", "IfNotPresent")]
    policy = api.apply(DEPLOYMENT, deployment(WEB | {"imagePullPolicy": "Never"}), "three")
    assert policy[f"{CONTAINERS}.0.imagePullPolicy"] == "Never"


def test_labels_and_finalizers_are_owned_per_item(api):
    api.apply("configmaps/a", configmap(labels={"x": "1"}, finalizers=["example.com/one"]))
    both = api.apply("configmaps/a", configmap(labels={"y": "2"}, finalizers=["example.com/two"]), "two")
    left = api.apply("configmaps/a", configmap())
    api.patch("configmaps/a", {"metadata": {"finalizers": None}})

    assert (both["metadata.labels"], len(both["metadata.finalizers"])) == ({"x": "1", "y": "2"}, 2)
    assert (left["metadata.labels"], left["metadata.finalizers"]) == ({"y": "2"}, ["example.com/two"])
    second = fields(finalizers={'v:"example.com/two"': {}}, labels=fields("y"))
    assert owners(both)["two"] == fields(metadata=second)


BODY = deployment(WEB | {"ports": [{"containerPort": 80}]})
PORT = {'k:{"containerPort":80,"protocol":"TCP"}': fields(". containerPort")}


def test_post_owns_all_fields_and_defaults(api):
    spec = owners(api.post(DEPLOYMENTS, BODY, fieldManager="one"))["one Update"]["f:spec"]
    web = spec["f:template"]["f:spec"]["f:containers"]['k:{"name":"web"}']
    assert spec.items() >= fields("progressDeadlineSeconds replicas revisionHistoryLimit selector").items()
    assert "f:maxSurge" in spec["f:strategy"]["f:rollingUpdate"]
    assert web.items() >= fields(". image imagePullPolicy name resources terminationMessagePath").items()
    assert web["f:ports"].items() >= {key: port | fields("protocol") for key, port in PORT.items()}.items()


def test_apply_owns_only_given_fields(api):
    status = {"status": {"collisionCount": 3}}
    created = api.apply(DEPLOYMENT, BODY | status)
    pod = fields(containers={'k:{"name":"web"}': fields(". image name", ports=PORT)})
    spec = fields("replicas selector", template=fields(metadata=fields(labels=fields("app")), spec=pod))
    assert (owners(created)["one"], created["status.collisionCount"]) == (fields(spec=spec), None)

    response = api.apply(f"{DEPLOYMENT}/status", make_object("apps/v1/Deployment", **status), "two")
    (entry,) = (
        candidate for candidate in response["metadata.managedFields"] if candidate["manager"] == "two"
    )
    assert (response["status.collisionCount"], entry["subresource"]) == (3, "status")
    assert entry["fieldsV1"] == fields(status=fields("collisionCount"))


def test_apply_accepts_yaml_floats_and_string_data(api):
    text = b"apiVersion: v1\nkind: ConfigMap\nmetadata: {name: a}\ndata:\n  day: 2020-01-01\n  num: '1'\n"
    assert api.apply("configmaps/a", text)["data"] == {"day": "2020-01-01", "num": "1"}
    assert api.apply(f"{JOBS}/a", job(backoffLimit=3.0))["spec.backoffLimit"] == 3
    created, again = (api.apply("secrets/a", make_object("Secret", stringData={"a": "x"})) for _ in range(2))
    assert (created["data"], owners(created)) == ({"a": "eA=="}, {"one": fields(stringData=fields("a"))})
    assert again.version == created.version
