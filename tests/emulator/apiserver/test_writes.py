"""Tests create, replace and patch: defaults, validation and error messages."""

import pytest

from tests.emulator.apiserver.client import (
    DEPLOYMENTS,
    JOBS,
    RBAC,
    SIDE,
    UNKNOWN_UID,
    WEB,
    binding,
    configmap,
    deployment,
    job,
    make_object,
)

POD, STRATEGIC = "spec.template.spec", "strategic-merge"
FIRST = f"{POD}.containers[0]"
MORE = {"app": "a", "more": "1"}


def test_changes_keep_uid_and_bump_version(api):
    dry = api.post("configmaps", configmap(), dryRun="All")
    created = api.post("configmaps", configmap("a", {"k": "v"}, labels={}, finalizers=[], annotations=None))
    assert (dry.status, bool(dry["metadata.uid"]), created.status) == (201, True, 201)
    assert (created["metadata.namespace"], api.get("configmaps/a").body) == (api.namespace, created.body)
    assert not {"labels", "finalizers", "annotations"} & created["metadata"].keys()
    same = [
        api.put("configmaps/a", created.body),
        api.patch("configmaps/a", {"data": {"k": "v"}}),
        api.patch("configmaps/a", [], "json"),
        api.patch("configmaps/a", b"null", "json"),
    ]
    assert [(response.status, response.version) for response in same] == [(200, created.version)] * 4

    replaced = api.put("configmaps/a", configmap("a", {"other": "w"}))
    assert (replaced["data"], int(replaced.version) > int(created.version)) == ({"other": "w"}, True)
    assert all(replaced[path] == created[path] for path in ("metadata.uid", "metadata.creationTimestamp"))
    stale = 'Conflict: Operation cannot be fulfilled on configmaps "a": the object has been modified'
    assert api.put("configmaps/a", created.body).matches(409, stale)
    assert api.patch("configmaps/a", configmap(resourceVersion=created.version)).matches(409, stale)


def test_bad_requests_get_real_server_errors(api):
    created, unknown = api.post("configmaps", configmap("a", {"x": "1"})), configmap("b") | {"nosuch": 1}
    failing = [{"op": op, "path": "/data/x", "value": op} for op in ("replace", "test")]
    for response, status, text in [
        (api.get("configmaps/b"), 404, 'NotFound: configmaps "b" not found'),
        (api.get(f"{JOBS}/b"), 404, 'jobs.batch "b" not found'),
        (api.patch("configmaps/b", {"data": {}}), 404, ""),
        (api.delete("configmaps/b"), 404, ""),
        (api.post("/api/v1/namespaces/no/configmaps", configmap()), 404, 'namespaces "no" not found'),
        (api.post("configmaps", configmap()), 409, 'AlreadyExists: configmaps "a" already exists'),
        (api.put("configmaps/a", configmap(uid=UNKNOWN_UID)), 409, "Precondition failed: UID in"),
        (api.put("configmaps", configmap()), 405, ""),
        (api.put("configmaps/a", configmap("b")), 400, ""),
        (api.post("configmaps", configmap("b", namespace="default")), 400, ""),
        (api.post("configmaps", make_object("Secret")), 400, ""),
        *((api.post("configmaps", body), 400, "BadRequest") for body in (b"{nope", b"[]", b'{"data": NaN}')),
        (api.post("configmaps", configmap("b", {"k": "x" * (1 << 20) + "x"})), 422, "Too long"),
        (api.post("configmaps", configmap("b", annotations={"k": "x" * (256 << 10)})), 422, "Too long"),
        (api.post("configmaps", unknown, fieldValidation="Strict"), 400, 'unknown field "nosuch"'),
        (api.post("configmaps", configmap("b"), dryRun="Maybe"), 422, ""),
        (api.post("secrets", make_object("Secret", data={"k": "%%%"})), 400, "illegal base64 data"),
        (api.post(JOBS, job(backoffLimit="3")), 400, "spec.backoffLimit"),
        (api.patch("configmaps/a", failing, "json"), 422, "Invalid"),
        (api.send("PATCH", "configmaps/a", {"data": {}}), 415, "UnsupportedMediaType"),
        (api.get("configmaps", labelSelector="a==b==c"), 400, ""),
        (api.get("configmaps", fieldSelector="data.k=v"), 400, ""),
    ]:
        assert response.matches(status, text), response
    assert (api.get("configmaps").names, api.get("configmaps/a").body) == (["a"], created.body)
    assert api.get("configmaps/b")["details"] == {"name": "b", "kind": "configmaps"}
    assert api.get(f"{JOBS}/b")["details"] == {"name": "b", "group": "batch", "kind": "jobs"}
    assert api.get("/apis/nosuch.example/v1/things").status == 404
    assert (api.post("configmaps", unknown).status, api.get("configmaps/b")["nosuch"]) == (201, None)


def test_invalid_objects_are_rejected_with_causes(api):
    greedy = WEB | {"resources": {"requests": {"cpu": "2"}, "limits": {"cpu": "1"}}}
    names = ["Upper", "under_score", "-dash", "dot.", "a" * 254]
    labels = [{"bad key": "v"}, {"k": "a" * 64}, {"k": "not a value"}, {"Bad.Prefix/k": "v"}]
    endless = job(pod={"containers": [], "restartPolicy": None})
    needed = {f"{POD}.containers": "Required", f"{POD}.restartPolicy": "Required"}
    unmounted = WEB | {"volumeMounts": [{"name": "gone", "mountPath": "/x"}]}
    misspelt = binding() | {"roleRef": {"kind": "role", "name": "a"}}
    far = WEB | {"ports": [{"containerPort": 70000}]}
    for resource, body, causes, text in [
        *(("configmaps", configmap(name), {"metadata.name": "Invalid"}, f'"{name}" is') for name in names),
        *(
            ("configmaps", configmap(labels=label_set), {"metadata.labels": "Invalid"}, "")
            for label_set in labels
        ),
        ("configmaps", configmap(""), {"metadata.name": "Required"}, "name or generateName is required"),
        ("configmaps", configmap("a", {"a/b": "x"}), {"data[a/b]": "Invalid"}, ""),
        (f"{RBAC}/rolebindings", misspelt, {"roleRef.kind": "NotSupported"}, '"role"'),
        (JOBS, job(WEB, WEB), {f"{POD}.containers[1].name": "Duplicate"}, ""),
        (JOBS, job(greedy), {f"{FIRST}.resources.requests": "Invalid"}, "or equal to cpu limit of 1"),
        (JOBS, job({"name": "a"}), {f"{FIRST}.image": "Required"}, ""),
        (JOBS, job({"image": "a"}), {f"{FIRST}.name": "Required"}, ""),
        (JOBS, job(unmounted), {f"{FIRST}.volumeMounts[0].name": "NotFound"}, ""),
        (JOBS, job(far), {f"{FIRST}.ports[0].containerPort": "Invalid"}, ""),
        (JOBS, endless, needed, 'Job.batch "a" is invalid: ['),
        (JOBS, endless, needed, 'restartPolicy: Required value: valid values: "OnFailure", "Never"'),
    ]:
        response = api.post(resource, body)
        assert (response.matches(422, text), response["reason"], response.causes) == (
            True,
            "Invalid",
            causes,
        ), response


@pytest.mark.parametrize(
    ("resource", "first", "second", "causes"),
    [
        (JOBS, job(WEB), job(WEB | {"image": "web:2"}), {"spec.template": "Invalid"}),
        (DEPLOYMENTS, deployment(WEB), deployment(WEB, labels=MORE), {"spec.selector": "Invalid"}),
        (
            "configmaps",
            make_object("ConfigMap", immutable=True),
            configmap("a", {"k": "2"}),
            {"data": "Forbidden"},
        ),
        (
            "secrets",
            make_object("Secret", type="one"),
            make_object("Secret", type="two"),
            {"type": "Invalid"},
        ),
        (f"{RBAC}/rolebindings", binding("one"), binding("other"), {"roleRef": "Invalid"}),
    ],
)
def test_immutable_fields_cannot_change(api, resource, first, second, causes):
    assert api.post(resource, first).status == 201
    for response in (api.patch(f"{resource}/a", second), api.apply(f"{resource}/a", second, force="true")):
        assert (response.status, response.causes) == (422, causes), response


def test_job_and_pod_get_defaults(api):
    container = WEB | {"readinessProbe": {"httpGet": {"port": 8080}}, "ports": [{"containerPort": 8080}]}
    container["env"] = [{"name": "N", "valueFrom": {"fieldRef": {"fieldPath": "metadata.name"}}}]
    container["resources"] = {"limits": {"cpu": "1000m", "memory": "1024Mi"}}
    token = {"sources": [{"serviceAccountToken": {"path": "t"}}]}
    volumes = [{"name": "t", "projected": token}, {"name": "e"}]
    created = api.post(JOBS, job(container, pod={"volumes": volumes}))
    owned = {"controller-uid": created["metadata.uid"], "job-name": "a"}
    probe = {"timeoutSeconds": 1, "periodSeconds": 10, "successThreshold": 1, "failureThreshold": 3}
    first = "template.spec.containers.0"
    expected = {
        "selector": {"matchLabels": {"batch.kubernetes.io/controller-uid": created["metadata.uid"]}},
        "template.metadata.labels": owned | {f"batch.kubernetes.io/{name}": owned[name] for name in owned},
        "parallelism": 1,
        "completions": 1,
        "backoffLimit": 6,
        "completionMode": "NonIndexed",
        "podReplacementPolicy": "TerminatingOrFailed",
        "template.spec.dnsPolicy": "ClusterFirst",
        "template.spec.terminationGracePeriodSeconds": 30,
        "template.spec.volumes.0.projected.defaultMode": 0o644,
        "template.spec.volumes.0.projected.sources.0.serviceAccountToken.expirationSeconds": 3600,
        "template.spec.volumes.1": {"name": "e", "emptyDir": {}},
        f"{first}.imagePullPolicy": "IfNotPresent",
        f"{first}.terminationMessagePath": "/dev/termination-log",
        f"{first}.ports": [{"containerPort": 8080, "protocol": "TCP"}],
        f"{first}.env.0.valueFrom.fieldRef.apiVersion": "v1",
        f"{first}.resources.limits": {"cpu": "1", "memory": "1Gi"},
        f"{first}.readinessProbe": probe | {"httpGet": {"path": "/", "port": 8080, "scheme": "HTTP"}},
    }
    assert {path: created[f"spec.{path}"] for path in expected} == expected


def test_defaults_names_secrets_and_namespaces(api):
    names = {api.post("configmaps", configmap("", generateName="gen-"))["metadata.name"] for _ in range(3)}
    secret = api.post("secrets", make_object("Secret", stringData={"a": "x"}))
    namespace = api.get(f"/api/v1/namespaces/{api.namespace}")
    assert [(name[:4], len(name)) for name in names] == [("gen-", 9)] * 3
    assert (secret["data"], secret["stringData"], secret["type"]) == ({"a": "eA=="}, None, "Opaque")
    assert (namespace["status.phase"], namespace["spec.finalizers"]) == ("Active", ["kubernetes"])
    assert namespace["metadata.labels"]["kubernetes.io/metadata.name"] == api.namespace


def test_only_spec_changes_bump_generation(api):
    budgets, spec = "policy/v1/poddisruptionbudgets", {"minAvailable": 1, "selector": {}}
    status, more = {"status": {"disruptionsAllowed": 3}}, {"spec": {"minAvailable": 9}}
    for response, expected in [
        (api.post(budgets, make_object("policy/v1/PodDisruptionBudget", spec=spec, **status)), (1, 1, False)),
        (api.patch(f"{budgets}/a", status | {"metadata": {"labels": {"a": "b"}}}), (1, 1, False)),
        (api.patch(f"{budgets}/a/status", status | more), (1, 1, True)),
    ]:
        has_status = response["status.disruptionsAllowed"] == 3
        assert (response["metadata.generation"], response["spec.minAvailable"], has_status) == expected
    assert api.patch(f"{budgets}/a", more)["metadata.generation"] == 2


def test_merge_and_json_patches_apply(api):
    finalizers = ["example.com/one", "example.com/two"]
    metadata = {"annotations": {"a.b/c": "1"}, "finalizers": finalizers}
    api.post("configmaps", configmap("a", {"x": "1", "drop": "2"}, **metadata))
    merged = api.patch("configmaps/a", {"data": {"drop": None, "y": "3"}})
    operations = [
        {"op": "test", "path": "/metadata/resourceVersion", "value": merged.version},
        {"op": "replace", "path": "/data/x", "value": "9"},
        {"op": "move", "from": "/data/y", "path": "/data/z"},
        {"op": "copy", "from": "/data/x", "path": "/data/copy"},
        {"op": "add", "path": "/metadata/labels", "value": {"a-b": "c"}},
        {"op": "remove", "path": "/data/x"},
        {"op": "add", "path": "/metadata/finalizers/1", "value": "example.com/between"},
        {"op": "replace", "path": "/metadata/annotations/a.b~1c", "value": "2"},
    ]
    patched, again = (api.patch("configmaps/a", operations, "json") for _ in range(2))
    without = {"$deleteFromPrimitiveList/finalizers": finalizers[:1], "finalizers": finalizers[1:]}
    less = api.patch("configmaps/a", {"metadata": without}, STRATEGIC)
    api.patch("configmaps/a", {"metadata": {"finalizers": None}})

    assert (merged["data"], patched["data"]) == ({"x": "1", "y": "3"}, {"copy": "9", "z": "3"})
    assert (patched["metadata.labels"], patched["metadata.annotations"]) == ({"a-b": "c"}, {"a.b/c": "2"})
    assert (again.status, less["metadata.finalizers"]) == (422, ["example.com/between", finalizers[1]])


def env(**values):
    return [{"name": name, "value": value} for name, value in values.items()]


@pytest.mark.parametrize(
    ("how", "containers", "order", "expected"),
    [
        ("merge", [SIDE], None, ["side:1"]),
        (STRATEGIC, [SIDE | {"image": "side:2"}], None, ["web:1 A=1 B=2", "side:2"]),
        (STRATEGIC, [WEB | {"env": env(B="3", C="4")}], None, ["web:1 A=1 B=3 C=4", "side:1"]),
        (STRATEGIC, [WEB | {"env": [{"$patch": "replace"}, *env(Z="1")]}], None, ["web:1 Z=1", "side:1"]),
        (STRATEGIC, [{"name": "web", "$patch": "delete"}], None, ["side:1"]),
        (STRATEGIC, [{"name": "web"}], [{"name": "side"}, {"name": "web"}], ["side:1", "web:1 A=1 B=2"]),
    ],
)
def test_only_strategic_patch_merges_lists(api, how, containers, order, expected):
    def summarize(container):
        variables = sorted(f"{variable['name']}={variable['value']}" for variable in container.get("env", ()))
        return " ".join([container["image"], *variables])

    api.post(DEPLOYMENTS, deployment(WEB | {"env": env(A="1", B="2")}, SIDE))
    patch = {"containers": containers, "volumes": [{"name": "tmp", "emptyDir": {}}]}
    patch |= {"$setElementOrder/containers": order} if order else {}
    pod = api.patch(f"{DEPLOYMENTS}/a", {"spec": {"template": {"spec": patch}}}, how)[POD]
    assert ([*map(summarize, pod["containers"])], pod["volumes"]) == (expected, patch["volumes"])


def test_strategic_patch_replaces_conditions_by_type(api):
    api.post(DEPLOYMENTS, deployment(WEB))
    for status in ("False", "True"):
        conditions = [{"type": "Custom", "status": status, "reason": "Test", "message": ""}]
        response = api.patch(f"{DEPLOYMENTS}/a/status", {"status": {"conditions": conditions}}, STRATEGIC)
    assert [
        condition["status"] for condition in response["status.conditions"] if condition["type"] == "Custom"
    ] == ["True"]
