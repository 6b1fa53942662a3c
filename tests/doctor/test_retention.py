"""Tests the checks of expiry and free space, and what a stack tells the control plane and its operator."""

from automation.functions.environment_status import EnvironmentObservations, environment_conditions
from automation.retention.ownership import OWNER_KEY
from components.manifests.service import NAME
from components.manifests.stores import STORAGE, StoresArgs, volume_claim
from components.settings import PlatformSettings
from doctor.retention import check_expiry, check_free_space, check_image_count, check_ownership
from local.emulator.objectstore import ObjectStore
from service.config.settings import read
from tests.automation.tables import cases
from tests.doctor.test_checks import cluster, format_findings, make_object, pod
from tests.emulator.objectstore.conftest import serving
from tests.kn_lambda.cli_helpers import Like, write_files

EXTERNAL = {"storageEndpoint": "http://127.0.0.1:9000", "registryAddress": "registry.test"}
OPT_IN = (
    "note: nothing deletes build-context/, builds/, runs/, logs/ in the bucket tmp…set storageExpiry true"
)


def make_deployment(variables):
    container = {"env": [{"name": name, "value": value} for name, value in variables.items()]}
    return make_object(f"own/{NAME}", spec={"template": {"spec": {"containers": [container]}}})


@cases(
    ({"stores": "cluster"}, True, ""),
    ({"stores": "cluster", "storageExpiry": "false"}, False, OPT_IN),
    (EXTERNAL | {"storageExpiry": "false"}, False, OPT_IN),
    (EXTERNAL | {"storageExpiry": "true"}, True, ""),
    ({"awsAccountId": "123456789012"}, False, ""),
)
def test_expiry_is_opt_in_only_for_existing_external_storage(keys, deletes, expected):
    variables = PlatformSettings.parse({"environment": "dev", **keys}).variables() | {"S3_TMP_BUCKET": "tmp"}
    assert format_findings(check_expiry(cluster(), [make_deployment(variables)])) == Like(expected)

    required = {
        "ENVIRONMENT": "dev",
        "PULUMI_BACKEND_URL": "s3://state",
        "ECR_REGISTRY": "registry.test",
        "MONITOR_IMAGE": "monitor",
    }
    settings = read(variables | required).automation
    assert (settings.storage.expiry, settings.has_cluster_storage) == (deletes, "stores" in keys)


@cases(
    ("49999", "ok: the ECR repository has 49,999 images…"),
    (
        "50000",
        "note: …50,000 images; by default, builds fail at 100,000 → set or lower registryUnusedImageMinutes…",
    ),
    ("", ""),
)
def test_repository_is_noted_long_before_it_is_full(count, expected):
    live = cluster(
        **{"/api/v1/namespaces/own/configmaps/knative-lambda-image-count": {"data": {"last": count}}}
    )
    deployment = make_deployment({}) | {"kind": "Deployment"}
    assert format_findings(check_image_count(live, [deployment])) == Like(expected)
    conditions = environment_conditions(EnvironmentObservations(image_count=int(count or 0)))
    assert ("registryUnusedImageMinutes" in str(conditions)) == expected.startswith("note")


@cases(
    (STORAGE, 50, 20, "ok: the volume of the storage: 50% of its bytes and 20% of its inodes are free"),
    (STORAGE, 50, 19, "note: …19% of its inodes are free → raise storesVolumeGib…"),
    (STORAGE, 19, 50, "note: …19% of its bytes…"),
    ("other", 0, 0, ""),
)
def test_volume_is_noted_before_it_is_full(claim, free_bytes, free_inodes, expected):
    volume = {"availableBytes": free_bytes, "capacityBytes": 100, "inodesFree": free_inodes, "inodes": 100}
    summary = {"pods": [{}, {"volume": [{**volume, "pvcRef": {"name": claim, "namespace": "own-stores"}}]}]}
    live = cluster(pods=[pod("own-stores")], **{"/api/v1/nodes/a/proxy/stats/summary": summary})
    manifests = [volume_claim(STORAGE, StoresArgs(client_namespace="own"))]
    assert format_findings(check_free_space(live, manifests)) == Like(expected)


@cases(
    ({}, "false", "ok: …belongs to this environment"),
    ({"logs/1": ""}, "false", "note: …no owner object…nothing in it expires…set storageExpiry to true"),
    ({"logs/1": ""}, "true", "ok: …"),
    ({"logs/1": "", OWNER_KEY: "s3://state"}, "false", "ok: …"),
    ({OWNER_KEY: "s3://other"}, "true", "note: …'s3://other'…set storageContextBucket…"),
)
def test_missing_proof_of_ownership_is_noted(objects, expiry, expected, tmp_path):
    (tmp_path / "tmp").mkdir()
    write_files(tmp_path / "tmp", objects)
    with serving(ObjectStore(tmp_path)) as server:
        keys = {
            "environment": "dev",
            "storageEndpoint": server.url,
            "storageExpiry": expiry,
        }
        variables = PlatformSettings.parse(EXTERNAL | keys).variables() | {
            "S3_TMP_BUCKET": "tmp",
            "PULUMI_BACKEND_URL": "s3://state?region=auto",
            "STORAGE_ACCESS_KEY_ID": "local",
            "STORAGE_SECRET_ACCESS_KEY": "local-secret",
        }
        assert format_findings(check_ownership(cluster(), [make_deployment(variables)])) == Like(expected)
