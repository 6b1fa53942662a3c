"""Tests the in-process store: Knative's kinds, watches and persistence."""

import os

import pytest

from kn_common.quantities import canonical, number
from local.emulator.apiserver.errors import ApiError
from local.emulator.apiserver.kinds import (
    CONFIGMAP,
    EVENT,
    JOB,
    KINDS,
    KSERVICE,
    NAMESPACE,
    POD,
    SECRET,
    TRIGGER,
)
from local.emulator.apiserver.store import Store, Write
from tests.emulator.apiserver.client import KNATIVE, WEB, deployment, job

WORKLOAD = {"spec": deployment(WEB)["spec"] | {"serviceName": "s"}}
MINIMAL = {
    **dict.fromkeys(["Deployment", "ReplicaSet", "StatefulSet", "DaemonSet"], WORKLOAD),
    **{f"{scope}RoleBinding": {"roleRef": {"kind": "ClusterRole", "name": "r"}} for scope in ("", "Cluster")},
    "Pod": {"spec": {"containers": [WEB]}},
    "Service": {"spec": {"ports": [{"port": 80}], **KNATIVE["spec"]}},
    "Event": {"involvedObject": {"kind": "Pod", "name": "p"}},
    "Job": {"spec": job()["spec"]},
    "CronJob": {"spec": {"schedule": "* * * * *", "jobTemplate": {"spec": job()["spec"]}}},
    "HorizontalPodAutoscaler": {"spec": {"maxReplicas": 1, "scaleTargetRef": {"kind": "Job", "name": "a"}}},
    "EndpointSlice": {"addressType": "IPv4", "endpoints": []},
    "LimitRange": {"spec": {"limits": []}},
    "PriorityClass": {"value": 1},
    "StorageClass": {"provisioner": "p"},
    "Configuration": KNATIVE,
    "Revision": {"spec": KNATIVE["spec"]["template"]["spec"]},
    "Trigger": {"spec": {"broker": "b", "subscriber": {"uri": "http://example.com"}}},
}
"""What a kind needs beyond its metadata."""


def create(store, kind=CONFIGMAP, name="a", metadata=None, **fields):
    metadata = {"name": name, "namespace": "default", **(metadata or {})}
    return store.create(kind, {"metadata": metadata, **MINIMAL.get(kind.kind, {}), **fields})


def patch(store, kind, name="a", how="merge", **changes):
    return store.patch(kind, "default", name, changes, how)


def rejection(call, *arguments, **options):
    with pytest.raises(ApiError) as raised:
        call(*arguments, **options)
    return f"{raised.value.code} {raised.value.reason}: {raised.value.message}"


def version(resource):
    return int(resource["metadata"]["resourceVersion"])


def owned_by(owner):
    reference = {"apiVersion": owner["apiVersion"], "kind": owner["kind"], "uid": owner["metadata"]["uid"]}
    return {"ownerReferences": [reference | {"name": owner["metadata"]["name"], "blockOwnerDeletion": True}]}


def values(store):
    configmaps = store.list(CONFIGMAP, "default", fields="metadata.name!=kube-root-ca.crt")
    return {item["metadata"]["name"]: item.get("data", {}).get("k") for item in configmaps}


def test_every_kind_can_be_created_listed_deleted():
    store = Store()
    for kind in KINDS.values():
        created = create(store, kind, unknown="is dropped")
        assert (created["apiVersion"], created["kind"]) == (kind.api_version, kind.kind)
        assert (created in store.list(kind), "unknown" in created) == (True, False)
        inside = {"namespace": "a"} if kind is NAMESPACE else {}
        create(store, SECRET, "dependent", owned_by(created) | inside)
        store.delete(kind, "default", "a")
        assert (rejection(store.get, kind, "default", "a")[:3], store.list(SECRET)) == ("404", [])
    assert store.list(CONFIGMAP, "a") == []


def test_objects_are_copied_and_share_revision_counter():
    store, body = Store(), {"metadata": {"name": "a", "namespace": "default"}, "data": {"k": "1"}}
    first, body["data"]["k"] = store.create(CONFIGMAP, body), "2"
    assert (values(store), "uid" in body["metadata"]) == ({"a": "1"}, False)
    store.update(CONFIGMAP, body)
    assert (first["data"], rejection(store.update, CONFIGMAP, first)[:12]) == ({"k": "1"}, "409 Conflict")

    pod = create(store, POD)
    running, again = (store.update_status(POD, "default", "a", {"phase": "Running"}) for _ in range(2))
    assert (running["status"], running["spec"]) == ({"phase": "Running"}, pod["spec"])
    assert version(pod) - 2 == version(first) == version(again) - 3 == store.storage.revision - 3
    assert rejection(store.update_status, POD, "default", "gone", {}).startswith("404")
    assert "field is immutable" in rejection(patch, store, POD, spec={"restartPolicy": "Never"})


def apply_revision_template(probe, burst_capacity="-1"):
    template = {
        "metadata": {"annotations": {"autoscaling.knative.dev/target-burst-capacity": burst_capacity}},
        "spec": {"containers": [{"image": "x:1", "readinessProbe": {"tcpSocket": {"port": 80}, **probe}}]},
    }
    service = Store().apply(KSERVICE, "default", "a", {"spec": {"template": template}}, Write("one"))
    return service["spec"]["template"]["spec"]["containers"][0]["readinessProbe"]


def test_readiness_probe_with_a_period_gets_the_defaults_of_kubernetes():
    probe = apply_revision_template({"periodSeconds": 5})

    assert (probe["timeoutSeconds"], probe["failureThreshold"]) == (1, 3)


@pytest.mark.parametrize(
    ("probe", "burst_capacity", "problem"),
    [
        ({"failureThreshold": 6}, "0", "failureThreshold is disallowed when periodSeconds is zero"),
        ({"timeoutSeconds": 5}, "0", "timeoutSeconds is disallowed when periodSeconds is zero"),
        ({"periodSeconds": -1}, "0", "-1 is out of bounds"),
        ({}, "-2", "invalid value: -2"),
    ],
)
def test_probe_and_burst_capacity_are_validated_as_by_knative(probe, burst_capacity, problem):
    assert problem in str(rejection(apply_revision_template, probe, burst_capacity))


def test_knative_kinds_are_defaulted_and_validated():
    def apply(manager, image="x:1"):
        spec = {"template": {"spec": {"containers": [{"image": image}]}}}
        return store.apply(KSERVICE, "default", "a", {"spec": spec}, Write(manager))

    store = Store()
    created, _ = apply("one"), create(store, TRIGGER)
    probe = {"tcpSocket": {"port": 0}, "successThreshold": 1}
    container = {"image": "x:1", "name": "user-container", "resources": {}, "readinessProbe": probe}
    spec = {"containerConcurrency": 0, "timeoutSeconds": 300, "enableServiceLinks": False}
    assert created["spec"]["template"] == {"spec": spec | {"containers": [container]}}
    assert created["spec"]["traffic"] == [{"latestRevision": True, "percent": 100}]
    assert (apply("one") is created, created["metadata"]["generation"]) == (True, 1)
    for error, status, text in [
        (rejection(apply, "two", "y:1"), "409", 'conflict with "one": .spec.template.spec.containers'),
        (rejection(create, store, KSERVICE, "b", spec={}), "400", "field(s): spec.template.spec.containers"),
        (rejection(create, store, TRIGGER, "b", spec={}), "400", "got none: spec.subscriber.ref"),
        (rejection(patch, store, KSERVICE, how="strategic", spec={}), "415", ""),
        (rejection(patch, store, TRIGGER, spec={"broker": "other"}), "400", "Immutable fields changed"),
        (rejection(store.apply, JOB, "default", "a", job({}), Write("a")), "500", "list without key"),
    ]:
        assert (error[:3], text in error) == (status, True), error


@pytest.mark.parametrize("propagation", ["Background", "Foreground"])
def test_namespace_deletion_removes_external_dependents(propagation):
    create(store := Store(), name="elsewhere", metadata=owned_by(create(store, NAMESPACE)))
    store.delete(NAMESPACE, None, "a", propagation=propagation)
    assert (values(store), store.find(NAMESPACE, None, "a")) == ({}, None)


@pytest.fixture
def path(tmp_path):
    return tmp_path / "objects.jsonl"


def test_reopened_store_restores_objects_and_revision(path):
    store = Store(path)
    secret = create(store, SECRET, stringData={"key": "ü"})
    for kind in (CONFIGMAP, POD, EVENT):
        create(store, kind)
    patch(store, CONFIGMAP, data={"k": "2"})
    for _ in range(2):  # the second store reads the file that the first one rewrote
        create(store, name="deleted")
        last, store = version(store.delete(CONFIGMAP, "default", "deleted")), Store(path)
        assert (store.get(SECRET, "default", "a"), values(store)) == (secret, {"a": "2"})
        assert (store.list(POD), store.list(EVENT), store.storage.revision) == ([], [], last)
    store.watch(CONFIGMAP, since=str(last)).close()
    for since in (str(last - 1), str(last + 1), "nonsense"):
        assert rejection(store.watch, CONFIGMAP, since=since).startswith("410 Expired: too old resource")


def test_truncated_file_keeps_acknowledged_writes(path):
    store = Store(path)
    states = [(path.stat().st_size, {})]
    for change, more in [(create, {}), (create, {"name": "b"}), (patch, {"data": {"k": "2"}}), (None, {})]:
        change(store, CONFIGMAP, **more) if change else store.delete(CONFIGMAP, "default", "b")
        states.append((path.stat().st_size, values(store)))
    content = path.read_bytes()
    for end in sorted(size - short for size, _ in states[1:] for short in (0, 1, 2, 50)):
        path.write_bytes(content[:end])
        assert values(Store(path)) == [state for size, state in states if size <= end + 1][-1]


@pytest.mark.parametrize("kind", [CONFIGMAP, NAMESPACE])
def test_interrupted_deletion_is_finished(path, kind):
    store = Store(path)
    create(store, name="dependent", metadata=owned_by(create(store, kind)))
    size = path.stat().st_size
    store.delete(kind, "default", "a")
    os.truncate(path, path.read_bytes().index(b"\n", size) + 1)
    assert (values(again := Store(path)), rejection(again.get, kind, "default", "a")[:3]) == ({}, "404")


def test_full_disk_fails_only_that_write(path, monkeypatch):
    store = Store(path)
    create(store, name="before")
    with monkeypatch.context() as full:
        full.setattr(os, "write", lambda file, content, write=os.write: write(file, content[:50]))
        with pytest.raises(OSError, match="No space left"):
            create(store, name="refused")
    create(store, name="after")
    assert list(values(store)) == list(values(Store(path))) == ["after", "before"]


def test_quantities_are_canonicalized():
    expected = {"1024Mi": "1Gi", "1000m": "1", "0.5": "500m", ".5Gi": "512Mi", "1000k": "1M"}
    expected |= {"1.1Gi": "1181116006400m"}
    expected |= {"1000Ki": "1000Ki", "2Ki": "2Ki", "1e3": "1e3", 2: "2", 0.1: "100m", "0": "0", "0Mi": "0"}
    expected |= dict.fromkeys(["", "Mi", "1Q", "one", "1 Gi", "--1"])
    assert {text: canonical(text) for text in expected} == expected
    assert [number(text) for text in ("500m", "2", "64Mi", "1G", "1.5")] == [0.5, 2, 64 << 20, 1e9, 1.5]
    with pytest.raises(ValueError, match="invalid quantity '12 pigs'"):
        number("12 pigs")
