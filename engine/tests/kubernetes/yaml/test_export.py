"""Export of a recorded deployment as plain manifests."""

import json
from pathlib import Path

import pytest
import yaml
from hypothesis import given
from hypothesis import strategies as st

from engine.kubernetes.yaml.export import (
    KUSTOMIZATION,
    ExportError,
    export,
    exported_entries,
    file_name,
    kustomization,
)
from engine.kubernetes.yaml.manifests import decode
from engine.kubernetes.yaml.secret_store import SecretStore
from engine.kubernetes.yaml.writer import dump
from engine.tests.kubernetes.yaml.conftest import exported_object, manifest, recorded, resource

STATES = Path(__file__).parents[2] / "golden" / "states"
CIPHER = {"4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270", "ciphertext": "v1:x"}


def test_exports_one_ordered_file_per_object():
    deployment = json.loads((STATES / "healed.json").read_text())["checkpoint"]["latest"]

    exported = export(deployment, stack="dev")

    names = list(exported.files)
    assert names[0] == "1-namespace_golden.yaml"
    assert names[-1] == KUSTOMIZATION
    assert yaml.safe_load(exported.files[KUSTOMIZATION])["resources"] == names[:-1] == sorted(names[:-1])
    assert "3-service.serving.knative.dev_golden_lambda-t1-p1.yaml" in names
    assert exported.left_out == (
        "Secret golden/sec2: its data is secret",
        "Secret golden/sec: its data is secret",
        "job (kubernetes:batch/v1:Job): a Job that is removed after it finishes, and would run again",
    )
    for name in names[:-1]:
        (document,) = decode(exported.files[name])
        assert file_name(document) == name
        assert "pulumi" not in exported.files[name]


def test_export_is_deterministic():
    deployment = json.loads((STATES / "healed.json").read_text())["checkpoint"]["latest"]

    other = {**deployment, "resources": [*reversed(deployment["resources"])]}

    assert export(deployment, stack="dev").files == export(other, stack="dev").files


def test_files_are_ordered_by_dependency():
    documents = [
        manifest("ValidatingAdmissionPolicyBinding", "b", "", "admissionregistration.k8s.io/v1"),
        manifest("Zone", "z", api="example.com/v1"),
        manifest("Role", "r", api="rbac.authorization.k8s.io/v1"),
        manifest("Namespace", "ns", ""),
        manifest("CustomResourceDefinition", "zones.example.com", "", "apiextensions.k8s.io/v1"),
        manifest("ValidatingAdmissionPolicy", "p", "", "admissionregistration.k8s.io/v1"),
    ]

    names = list(export(recorded(*documents), stack="dev").files)

    assert [name.split("_")[0] for name in names[:-1]] == [
        "0-customresourcedefinition.apiextensions.k8s.io",
        "1-namespace",
        "2-role.rbac.authorization.k8s.io",
        "3-validatingadmissionpolicy.admissionregistration.k8s.io",
        "3-zone.example.com",
        "4-validatingadmissionpolicybinding.admissionregistration.k8s.io",
    ]


def test_strips_engine_and_server_metadata():
    document = manifest(
        status={"phase": "x"},
        metadata={
            "name": "one",
            "namespace": "ns",
            "uid": "u",
            "resourceVersion": "7",
            "annotations": {"pulumi.com/autonamed": "true", "pulumi.com/skipAwait": "true", "team": "a"},
            "labels": {},
        },
    )

    exported = exported_object(recorded(document))

    assert exported == manifest(metadata={"name": "one", "namespace": "ns", "annotations": {"team": "a"}})


def test_crd_uses_server_field_names():
    schema = {"x_kubernetes_preserve_unknown_fields": True}
    definition = manifest(
        "CustomResourceDefinition", "z.e.com", "", "apiextensions.k8s.io/v1", spec={"versions": [schema]}
    )

    exported = exported_object(recorded(definition))

    assert exported["spec"]["versions"] == [{"x-kubernetes-preserve-unknown-fields": True}]


@pytest.mark.parametrize(
    ("raw", "reason"),
    [
        pytest.param(
            resource({"bucket": "b"}, token="aws:s3/bucket:Bucket"),
            "r0 (aws:s3/bucket:Bucket): not a Kubernetes object",
            id="aws",
        ),
        pytest.param(
            resource(manifest(), token="kubernetes:core/v1:ConfigMapPatch"),
            "r0 (kubernetes:core/v1:ConfigMapPatch): a patch of an object that is managed elsewhere",
            id="patch",
        ),
        pytest.param(
            resource(manifest(), external=True),
            "r0 (kubernetes:v1:ConfigMap): only read by the stack, managed elsewhere",
            id="read",
        ),
        pytest.param(
            resource(manifest("Job", api="batch/v1", spec={"ttlSecondsAfterFinished": 60})),
            "r0 (kubernetes:batch/v1:Job): a Job that is removed after it finishes, and would run again",
            id="job",
        ),
        pytest.param(
            resource(manifest("Secret", data={"a": "Yg=="})), "Secret ns/one: its data is secret", id="secret"
        ),
        pytest.param(
            resource(manifest("Secret", stringData=CIPHER)),
            "Secret ns/one: its data is secret",
            id="encrypted",
        ),
        pytest.param(
            resource(manifest(data={"a": CIPHER})),
            "ConfigMap ns/one: some of its values are secret",
            id="secret-elsewhere",
        ),
        pytest.param(
            resource({**manifest(), "metadata": CIPHER}),
            "a ConfigMap: some of its values are secret",
            id="secret-name",
        ),
        pytest.param(
            resource(manifest(data={"a": "04da6b54-80e4-46f7-96ec-b56ff0331ba9"})),
            "ConfigMap ns/one: some of its values cannot be written in manifests",
            id="unknown",
        ),
    ],
)
def test_reports_omitted_objects(raw, reason):
    exported = export({"resources": [raw, resource(manifest(name="two"), 1)]}, stack="dev")

    assert exported.left_out == (reason,)
    assert f"# Omitted: {reason}\n" in exported.files[KUSTOMIZATION]
    assert list(exported.files) == ["2-configmap_ns_two.yaml", KUSTOMIZATION]


def test_skips_components_providers_and_pending_deletes():
    deployment = recorded(manifest())
    deployment["resources"] += [
        {"urn": "urn:pulumi:dev::p::a:b:C::c", "type": "a:b:C", "custom": False},
        resource({"version": "4"}, 1, token="pulumi:providers:kubernetes"),
        resource(manifest(data={"old": "1"}), 2, delete=True),
    ]

    assert exported_object(deployment) == manifest()
    assert export(deployment, stack="dev").left_out == ()


def test_exports_secret_without_data():
    token = manifest("Secret", "token", type="kubernetes.io/service-account-token")

    assert exported_object(recorded(token), store=SecretStore.parse("vault")) == token


def test_exports_secrets_only_on_request():
    opened = {
        "4dabf18193072939515e22adb298388d": "1b47061264138c4ac30d75fd1eb44270",
        "plaintext": '{"a":"Yg=="}',
    }

    assert exported_object(recorded(manifest("Secret", data=opened)), plain=True) == manifest(
        "Secret", data={"a": "Yg=="}
    )
    assert export(recorded(manifest("Secret", data=opened)), stack="dev").files == {}


def test_rejects_duplicate_objects():
    with pytest.raises(ExportError, match="dev contains /namespaces/ns/ConfigMap/one twice"):
        export(recorded(manifest(), manifest()), stack="dev")


def test_rejects_pending_operations():
    with pytest.raises(ExportError, match=r"1 operations of the stack were interrupted.*run `refresh`"):
        export({**recorded(manifest()), "pending_operations": [{}]}, stack="dev")


def test_recognises_only_own_kustomization():
    assert exported_entries(kustomization(["a.yaml", "b"], "dev")) == ["a.yaml", "b"]
    assert exported_entries(kustomization(["../a.yaml", "..", "b/c.yaml"], "dev")) == []
    assert exported_entries("kind: Kustomization\nresources:\n- a.yaml\n") is None


SCALARS = (
    st.none() | st.booleans() | st.integers() | st.text() | st.from_regex(r"[-+0-9eEx_.:]+", fullmatch=True)
)
VALUES = st.recursive(
    SCALARS, lambda inner: st.lists(inner) | st.dictionaries(st.text(min_size=1), inner), max_leaves=10
)


@given(st.dictionaries(st.text(min_size=1), VALUES, min_size=1))
def test_manifests_round_trip(document):
    text = dump(document)

    assert decode(text) == [document]
    assert yaml.safe_load(text) == document


NAMES = st.from_regex(r"[a-z0-9:.-]{1,253}", fullmatch=True)


@given(st.lists(st.tuples(NAMES, NAMES, NAMES), min_size=2, max_size=2, unique=True))
def test_different_objects_have_different_files(keys):
    names = [file_name(manifest("Kind", name, space, f"{group}/v1")) for group, space, name in keys]

    assert names[0] != names[1]
    assert all(len(name.encode()) <= 255 and "/" not in name for name in names)
