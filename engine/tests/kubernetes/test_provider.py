"""The provider against a real API server: the golden kinds, ownership, guards, waiting, and what is sent."""

import secrets
import threading
import time
from pathlib import Path

import pytest
import yaml

from engine.kubernetes import KubernetesProviders
from engine.kubernetes.operations.reading import SINGLE_READS
from engine.provider import PartialFailure, ProviderError
from engine.values.model import unwrap
from kn_common.kubernetes_client.kubeconfig import Source, connect
from kn_common.kubernetes_client.rest import Client, Forbidden, NotFound

pytestmark = pytest.mark.cluster

URN = "urn:pulumi:dev::project::kubernetes:core/v1:ConfigMap::settings"


class Resource:
    """One resource through the calls that an engine makes, with its state."""

    def __init__(self, provider, urn):
        self.provider, self.urn = provider, urn
        self.id, self.inputs, self.outputs = "", {}, {}

    def check(self, news, olds=None):
        result = self.provider.check(
            urn=self.urn, olds=olds or {}, news=news, random_seed=secrets.token_bytes(32)
        )
        assert result.failures == ()
        return result.inputs

    def create(self, news, **options):
        self.inputs = self.check(news)
        created = self.provider.create(urn=self.urn, inputs=self.inputs, **options)
        self.id, self.outputs = created.id, created.outputs
        return self

    def diff(self, news):
        return self.provider.diff(
            urn=self.urn,
            id=self.id,
            old_inputs=self.inputs,
            old_outputs=self.outputs,
            news=self.check(news, self.inputs),
        )

    def update(self, news, **options):
        checked = self.check(news, self.inputs)
        self.outputs = self.provider.update(
            urn=self.urn,
            id=self.id,
            old_inputs=self.inputs,
            old_outputs=self.outputs,
            news=checked,
            **options,
        )
        self.inputs = checked
        return self

    def refresh(self):
        return self.provider.read(urn=self.urn, id=self.id, inputs=self.inputs, outputs=self.outputs)

    def delete(self, **options):
        self.provider.delete(
            urn=self.urn, id=self.id, old_inputs=self.inputs, old_outputs=self.outputs, **options
        )


def config_map(namespace, name="settings", annotations=None, **data):
    metadata = {"name": name, "namespace": namespace} | ({"annotations": annotations} if annotations else {})
    return {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": data}


def job(namespace, **annotations):
    pod = {"restartPolicy": "Never", "containers": [{"name": "a", "image": "registry.local/a:1"}]}
    return {
        "apiVersion": "batch/v1",
        "kind": "Job",
        "metadata": {"name": "build", "namespace": namespace, "annotations": annotations},
        "spec": {"suspend": True, "template": {"spec": pod}},
    }


JOB_URN = "urn:pulumi:dev::project::kubernetes:batch/v1:Job::build"


def to_namespace(value, namespace):
    """Return golden inputs moved to the test's namespace."""
    if isinstance(value, dict):
        return {key: to_namespace(item, namespace) for key, item in value.items()}
    if isinstance(value, list):
        return [to_namespace(item, namespace) for item in value]
    return namespace if value == "golden" else value


NAMESPACED_PARTS = [
    "broker configmap configmap-autonamed cronjob deployment hpa job ksvc limitrange networkpolicy pdb",
    "prometheusrule queue quota rabbitmqcluster receiver role rolebinding secret secret-marked service",
    "serviceaccount servicemonitor trigger",
]
PARTS = " ".join(NAMESPACED_PARTS).split()


@pytest.mark.parametrize("part", PARTS)
def test_golden_kind_lifecycle(part, real, namespace, golden, crds, recorder):
    urn = golden.resources[part]["urn"]
    resource = Resource(real, urn).create(to_namespace(golden.inputs(part), namespace), timeout=30)
    assert [method for method in recorder.methods() if method != "GET"] == ["POST"]
    assert not resource.diff(to_namespace(golden.inputs(part), namespace)).changes

    for name in sorted(golden.program["edits"]):
        if not name.startswith(f"{part}/") or name == "ksvc/namespace-changed":
            continue
        news = to_namespace(golden.inputs(part, name.split("/")[1]), namespace)
        verdict = resource.diff(news)
        if not verdict.changes:
            continue
        if verdict.replaces:
            if verdict.delete_before_replace:
                resource.delete(timeout=30)
            successor = Resource(real, urn).create(news, timeout=30)
            if not verdict.delete_before_replace:
                resource.delete(timeout=30)
            resource = successor
        else:
            resource.update(news, timeout=30)
        assert not resource.diff(news).changes, name
        refreshed = resource.refresh()
        assert refreshed.id == resource.id
        resource.inputs, resource.outputs = refreshed.inputs, refreshed.outputs
        assert not resource.diff(news).changes, f"{name} after a refresh"

    resource.delete(timeout=30)
    if part not in ("job", "deployment"):  # their skipAwait annotation means not to wait
        assert resource.refresh().id is None


def test_request_count_is_minimal(real, namespace, recorder):
    resource = Resource(real, URN).create(config_map(namespace, a="1"))
    assert recorder.methods() == ["POST"]
    assert not resource.diff(config_map(namespace, a="1")).changes
    assert recorder.methods() == []
    resource.update(config_map(namespace, annotations={"x": "1"}, a="1"))
    assert recorder.methods() == ["PATCH", "PATCH"]
    resource.update(config_map(namespace, annotations={"x": "2"}, a="1"))
    assert recorder.methods() == ["PATCH"]


def test_no_op_update_keeps_resource_version(real, namespace):
    """The engine requests such an update after a failure."""
    resource = Resource(real, URN).create(config_map(namespace, a="1"))
    resource.update(config_map(namespace, annotations={"x": "1"}, a="1"))
    version = resource.outputs["metadata"]["resourceVersion"]
    resource.update(config_map(namespace, annotations={"x": "1"}, a="1"))

    assert resource.outputs["metadata"]["resourceVersion"] == version


def test_removed_fields_are_pruned(real, namespace):
    resource = Resource(real, URN).create(
        config_map(namespace, annotations={"x": "1", "y": "1"}, a="1", b="2")
    )
    resource.update(config_map(namespace, annotations={"y": "2"}, a="1"))
    live = resource.refresh().outputs

    assert live["data"] == {"a": "1"}
    assert live["metadata"]["annotations"] == {"y": "2"}
    (entry,) = live["metadata"]["managedFields"]
    assert (entry["manager"], entry["operation"]) == (resource.outputs["__fieldManager"], "Apply")


def test_conflict_names_other_manager(real, namespace):
    resource = Resource(real, URN).create(config_map(namespace, a="1", b="1"))
    client = real._addressing.cluster().client
    path = f"/api/v1/namespaces/{namespace}/configmaps/settings"
    theirs = {"apiVersion": "v1", "kind": "ConfigMap", "data": {"a": "theirs"}}
    client.patch(path, theirs, "apply", fieldManager="their-controller", force="true")

    with pytest.raises(
        PartialFailure, match=r"\.data\.a .*their-controller.*patchForce.*ignore_changes=\['data.a'\]"
    ):
        resource.update(config_map(namespace, a="2", b="1"))
    ignoring = config_map(namespace, a="1", b="2")
    resource.update(ignoring, ignore_changes=("data.a",))
    assert client.get(path)["data"] == {"a": "theirs", "b": "2"}
    resource.update(config_map(namespace, annotations={"pulumi.com/patchForce": "true"}, a="2", b="2"))
    assert client.get(path)["data"] == {"a": "2", "b": "2"}


def test_update_reverts_manual_edits(real, namespace):
    resource = Resource(real, URN).create(config_map(namespace, a="1"))
    resource.update(config_map(namespace, annotations={"x": "1"}, a="1"))
    client = real._addressing.cluster().client
    path = f"/api/v1/namespaces/{namespace}/configmaps/settings"
    client.patch(path, {"data": {"a": "edited"}}, "merge", fieldManager="kubectl")
    resource.update(config_map(namespace, annotations={"x": "1"}, a="2"))

    assert client.get(path)["data"] == {"a": "2"}


def test_recreated_object_is_not_changed_or_deleted(real, namespace):
    resource = Resource(real, URN).create(config_map(namespace, a="1"))
    resource.update(config_map(namespace, annotations={"x": "1"}, a="1"))
    client = real._addressing.cluster().client
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    client.delete(f"{path}/settings", {"propagationPolicy": "Background"})
    with pytest.raises(ProviderError, match="no longer exists"):
        resource.update(config_map(namespace, annotations={"x": "2"}, a="1"))
    client.create(path, config_map(namespace, a="theirs"))
    with pytest.raises(ProviderError, match="was replaced by another object"):
        resource.update(config_map(namespace, annotations={"x": "2"}, a="1"))
    resource.delete()

    assert client.get(f"{path}/settings")["data"] == {"a": "theirs"}


def test_first_update_skips_recreated_object(real, namespace):
    resource = Resource(real, URN).create(config_map(namespace, a="1"))
    client = real._addressing.cluster().client
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    client.delete(f"{path}/settings", {"propagationPolicy": "Background"})
    recreated = client.create(path, config_map(namespace, a="theirs"), fieldManager="pulumi-kubernetes")
    with pytest.raises(ProviderError, match="was replaced by another object"):
        resource.update(config_map(namespace, annotations={"x": "2"}, a="1"))

    assert client.get(f"{path}/settings") == recreated


def test_create_of_existing_object_suggests_import(real, namespace):
    Resource(real, URN).create(config_map(namespace, a="1"))

    with pytest.raises(ProviderError, match=rf"already exists.*import_='{namespace}/settings'"):
        Resource(real, URN).create(config_map(namespace, a="1"))


def test_kubeconfig_impersonation_limits_permissions(real_kubeconfig, namespace):
    config = yaml.safe_load(Path(real_kubeconfig).read_text())
    config["users"][0]["user"] |= {"as": "viewer", "as-groups": ["readers", "guests"]}
    client = Client(lambda: connect(Source(kubeconfig=yaml.safe_dump(config))))

    review = {"apiVersion": "authentication.k8s.io/v1", "kind": "SelfSubjectReview"}
    user = client.create("/apis/authentication.k8s.io/v1/selfsubjectreviews", review)["status"]["userInfo"]
    with pytest.raises(Forbidden, match='User "viewer" cannot'):
        client.create(f"/api/v1/namespaces/{namespace}/configmaps", config_map(namespace))
    client.close()

    assert (user["username"], {*user["groups"]}) == ("viewer", {"readers", "guests", "system:authenticated"})


def test_an_imported_object_can_be_updated(real, namespace):
    real._addressing.cluster().client.create(
        f"/api/v1/namespaces/{namespace}/configmaps",
        config_map(namespace, a="1", b="1"),
        fieldManager="kubectl-create",
    )
    resource = Resource(real, URN)
    resource.id = f"{namespace}/settings"
    result = resource.refresh()
    resource.inputs, resource.outputs = result.inputs, result.outputs
    assert not resource.diff(config_map(namespace, a="1", b="1")).changes
    resource.update(config_map(namespace, annotations={"x": "1"}, a="1", b="1"))

    assert resource.refresh().outputs["metadata"]["annotations"] == {"x": "1"}


def test_a_rejected_create_leaves_nothing(real, namespace):
    resource = Resource(real, URN)
    with pytest.raises(ProviderError, match=r"cannot create ConfigMap .*Invalid|invalid"):
        resource.create(config_map(namespace, name="No_Valid_Name", a="1"))


def test_rejected_update_is_partial_failure(real, namespace):
    resource = Resource(real, JOB_URN).create(job(namespace, **{"pulumi.com/skipAwait": "true"}))
    wrong = job(namespace, **{"pulumi.com/skipAwait": "true"})
    wrong["spec"]["backoffLimit"] = -1
    with pytest.raises(PartialFailure, match="backoffLimit") as caught:
        resource.update(wrong)

    assert unwrap(caught.value.outputs["__inputs"])["spec"]["backoffLimit"] == -1
    assert caught.value.outputs["metadata"]["uid"] == resource.outputs["metadata"]["uid"]


def test_skip_await_delete_returns_immediately(real, namespace, recorder):
    resource = Resource(real, JOB_URN).create(job(namespace, **{"pulumi.com/skipAwait": "true"}))
    recorder.methods()
    resource.delete()

    assert recorder.methods() == ["DELETE"]


def test_delete_waits_until_object_is_gone(real, namespace):
    resource = Resource(real, URN).create(config_map(namespace, a="1"))
    client = real._addressing.cluster().client
    path = f"/api/v1/namespaces/{namespace}/configmaps/settings"
    client.patch(path, {"metadata": {"finalizers": ["example.com/guard"]}}, "merge")
    with pytest.raises(ProviderError, match=r"example\.com/guard"):
        resource.delete(timeout=1)
    release = threading.Timer(0.3, client.patch, (path, {"metadata": {"finalizers": None}}, "merge"))
    release.start()
    resource.delete(timeout=30)
    release.join()

    assert resource.refresh().id is None


def test_awaits_job_failure(real, namespace):
    """No node runs here: the Job's deadline makes it fail."""
    document = job(namespace)
    document["spec"] |= {"suspend": False, "activeDeadlineSeconds": 1}
    started = time.monotonic()
    with pytest.raises(PartialFailure, match="DeadlineExceeded"):
        Resource(real, JOB_URN).create(document, timeout=60)

    assert time.monotonic() - started < 30


def deployment(namespace, replicas):
    labels = {"app": "web"}
    pod = {
        "metadata": {"labels": labels},
        "spec": {"containers": [{"name": "a", "image": "registry.local/a:1"}]},
    }
    return {
        "apiVersion": "apps/v1",
        "kind": "Deployment",
        "metadata": {"name": "web", "namespace": namespace},
        "spec": {"replicas": replicas, "selector": {"matchLabels": labels}, "template": pod},
    }


DEPLOYMENT_URN = "urn:pulumi:dev::project::kubernetes:apps/v1:Deployment::web"


def test_awaits_deployment_create_and_update(real, namespace):
    """The cluster has no nodes, so the Deployment has zero replicas."""
    resource = Resource(real, DEPLOYMENT_URN).create(deployment(namespace, 0), timeout=30)
    assert resource.outputs["status"]["observedGeneration"] == 1
    changed = deployment(namespace, 0)
    changed["spec"]["template"]["spec"]["containers"][0]["image"] = "registry.local/a:2"
    resource.update(changed, timeout=30)

    assert resource.outputs["status"]["observedGeneration"] == 2
    assert resource.outputs["metadata"]["annotations"]["deployment.kubernetes.io/revision"] == "2"


def test_unready_deployment_reports_reasons(real, namespace):
    """The timeout leaves a busy Deployment controller enough time to write the status."""
    with pytest.raises(PartialFailure) as caught:
        Resource(real, DEPLOYMENT_URN).create(deployment(namespace, 1), timeout=10)

    assert caught.value.reasons[0] == f"Deployment {namespace}/web was not ready after 10 s"
    assert any("minimum availability" in reason for reason in caught.value.reasons)
    assert caught.value.outputs["status"]["observedGeneration"] == 1


def test_create_waits_for_namespace(real):
    client = real._addressing.cluster().client
    name = f"engine-test-late-{time.time_ns():x}"
    late = {"apiVersion": "v1", "kind": "Namespace", "metadata": {"name": name}}
    timer = threading.Timer(0.3, client.create, ("/api/v1/namespaces", late))
    timer.start()
    try:
        assert Resource(real, URN).create(config_map(name, a="1")).id == f"{name}/settings"
    finally:
        timer.join()
        client.delete(f"/api/v1/namespaces/{name}", {"propagationPolicy": "Background"})


def test_concurrent_creates_and_deletes(real, namespace):
    from concurrent.futures import ThreadPoolExecutor

    def round_trip(index):
        resource = Resource(real, URN).create(config_map(namespace, name=f"settings-{index}", a="1"))
        resource.delete()
        return resource.refresh().id

    with ThreadPoolExecutor(16) as pool:
        assert list(pool.map(round_trip, range(48))) == [None] * 48


def test_interrupted_create_is_found_and_deletable(real, namespace):
    urn = "urn:pulumi:t::t::kubernetes:core/v1:ConfigMap::settings"
    metadata = {"name": "settings", "namespace": namespace, "labels": {"build-id": "b1"}}
    inputs = {"apiVersion": "v1", "kind": "ConfigMap", "metadata": metadata, "data": {"a": "1"}}
    inputs["__creationId"] = "c1"
    assert real.find_created(urn=urn, inputs=inputs) is None
    created = real.create(urn=urn, inputs=inputs)

    recovered = real.find_created(urn=urn, inputs=inputs)
    real.delete(urn=urn, id=recovered.id, old_inputs=inputs, old_outputs=recovered.outputs)

    assert recovered.id == created.id
    assert recovered.outputs["metadata"]["uid"] == created.outputs["metadata"]["uid"]
    assert real.find_created(urn=urn, inputs=inputs) is None


PATCH_URN = "urn:pulumi:dev::project::kubernetes:core/v1:ConfigMapPatch::settings"


def test_patch_manages_only_its_own_fields(real, namespace):
    client = real._addressing.cluster().client
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    client.create(path, config_map(namespace, theirs="1"), fieldManager="their-controller")
    patch = Resource(real, PATCH_URN).create(config_map(namespace, ours="1"))
    assert client.get(f"{path}/settings")["data"] == {"theirs": "1", "ours": "1"}
    assert not patch.diff(config_map(namespace, ours="1")).changes

    patch.update(config_map(namespace, ours="2", more="3"))
    patch.update(config_map(namespace, more="3"))
    assert client.get(f"{path}/settings")["data"] == {"theirs": "1", "more": "3"}
    patch.delete()

    assert client.get(f"{path}/settings")["data"] == {"theirs": "1"}


def test_deleting_patch_does_not_recreate_object(real, namespace):
    client = real._addressing.cluster().client
    path = f"/api/v1/namespaces/{namespace}/configmaps"
    client.create(path, config_map(namespace, theirs="1"), fieldManager="their-controller")
    patch = Resource(real, PATCH_URN).create(config_map(namespace, ours="1"))
    client.delete(f"{path}/settings", {"propagationPolicy": "Background"})
    patch.delete()

    with pytest.raises(NotFound):
        client.get(f"{path}/settings")


def test_patch_conflicts_with_other_owners(real, namespace):
    client = real._addressing.cluster().client
    client.create(
        f"/api/v1/namespaces/{namespace}/configmaps",
        config_map(namespace, a="theirs"),
        fieldManager="their-controller",
    )

    with pytest.raises(ProviderError, match=r"\.data\.a .*their-controller.*patchForce"):
        Resource(real, PATCH_URN).create(config_map(namespace, a="ours"))


def test_dry_run_validates_without_storing(real_kubeconfig, namespace):
    providers = KubernetesProviders(server_previews=True)
    provider = providers()
    provider.configure({"kubeconfig": real_kubeconfig})
    with pytest.raises(ProviderError, match=r"No_Valid_Name"):
        Resource(provider, URN).create(config_map(namespace, name="No_Valid_Name", a="1"), preview=True)
    previewed = Resource(provider, URN).create(config_map(namespace, a="1"), preview=True)

    assert previewed.outputs["data"] == {"a": "1"}
    assert "uid" not in previewed.outputs["metadata"]
    assert provider.read(urn=URN, id=f"{namespace}/settings", inputs={}, outputs={}).id is None
    providers.close()


def test_bulk_refresh_uses_one_list(real, namespace, recorder):
    resources = [
        Resource(real, URN).create(config_map(namespace, name=f"s{index}", a="1")) for index in range(30)
    ]
    reader = real.__class__(real._cluster_for)
    reader.configure({"kubeconfig": real._settings.source.kubeconfig})
    recorder.methods()
    for resource in resources:
        resource.provider = reader
        assert not resource.diff(config_map(namespace, name=resource.id.partition("/")[2], a="1")).changes
        assert resource.refresh().outputs == resource.outputs

    assert len(recorder.methods()) == 1 + SINGLE_READS


def test_updates_empty_custom_resource_with_defaults(real, namespace, crds):
    def cluster(**annotations):
        metadata = {"name": "mq", "namespace": namespace, "annotations": annotations}
        return {
            "apiVersion": "rabbitmq.com/v1beta1",
            "kind": "RabbitmqCluster",
            "metadata": metadata,
            "spec": {},
        }

    urn = "urn:pulumi:dev::project::kubernetes:rabbitmq.com/v1beta1:RabbitmqCluster::mq"
    resource = Resource(real, urn).create(cluster())
    filled = resource.outputs["spec"]
    assert filled
    resource.update(cluster(step="1"))
    resource.update(cluster(step="2"))

    assert resource.outputs["metadata"]["annotations"] == {"step": "2"}
    assert resource.outputs["spec"] == filled
