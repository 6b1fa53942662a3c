"""Tests an environment's buckets, repositories and lifecycle rules."""

import pytest

from automation.assembly.connections import POLLED_PREFIXES
from components import naming
from components.bucket import Bucket, BucketArgs
from components.manifests.aws_regions import Cloud
from components.repository import Repository, RepositoryArgs
from tests.components.examples import ACCOUNT, ECR, ELSEWHERE, KEY, UPSTREAM_SECRET
from tests.components.manifest_assertions import at, that
from tests.components.pulumi_mocks import declare, environment, environment_with

BUCKETS = ["source", "context", "state"]
REPOSITORIES = ["functions", "cache", "service"]


@pytest.mark.parametrize("use", BUCKETS)
def test_bucket_is_private_encrypted_versioned_tls_only(use):
    arn = "arn:aws:s3:::" + environment()[f"storage-{use}-bucket"]["bucket"]
    that(environment()).has(f"""
        storage-{use}-ownership rule objectOwnership: BucketOwnerEnforced
        storage-{use}-public-access blockPublicAcls: true
        storage-{use}-public-access blockPublicPolicy: true
        storage-{use}-public-access ignorePublicAcls: true
        storage-{use}-public-access restrictPublicBuckets: true
        storage-{use}-encryption rules: [applyServerSideEncryptionByDefault: {{sseAlgorithm: AES256}}]
        storage-{use}-versioning versioningConfiguration: {{status: Enabled}}
    """)
    that(environment()[f"storage-{use}-policy"]["policy"]).has(f"""
        Statement * Condition:
            [Bool: {{aws:SecureTransport: "false"}}, NumericLessThan: {{s3:TlsVersion: 1.2}}]
        Statement * Effect: [Deny, Deny]
        Statement * Principal: ["*", "*"]
        Statement * Action: [s3:*, s3:*]
        Statement * Resource: [[{arn}, {arn}/*], [{arn}, {arn}/*]]
    """)
    that(environment_with(storageKmsKeyArn=KEY)[f"storage-{use}-encryption"]).has(f"""
        rules * applyServerSideEncryptionByDefault sseAlgorithm: [aws:kms]
        rules * applyServerSideEncryptionByDefault kmsMasterKeyId: [{KEY}]
        rules * bucketKeyEnabled: [true]
    """)


def lifecycle(made, bucket):
    """Return a bucket's lifecycle rules as (prefix, rule), by id."""
    rules = made[f"{bucket}-lifecycle"]["rules"]
    assert {rule.pop("status") for rule in rules} == {"Enabled"}
    return {rule.pop("id"): (rule.pop("filter")["prefix"], rule) for rule in rules}


def test_every_polled_prefix_of_the_state_bucket_is_a_queue():
    polled = [prefix for prefix in POLLED_PREFIXES if prefix.startswith(naming.LONG_TERM)]
    assert [prefix for prefix in polled if prefix.startswith(naming.QUEUES)] == polled != []


def test_only_contexts_and_logs_expire():
    def versions(days):
        return {"noncurrentVersionExpiration": {"noncurrentDays": days}}

    week = {"expiration": {"days": 7}}
    base_rules = {
        "delete-markers": ("", {"expiration": {"expiredObjectDeleteMarker": True}}),
        "unfinished-uploads": ("", {"abortIncompleteMultipartUpload": {"daysAfterInitiation": 1}}),
        "old-versions": ("", versions(30)),
    }
    source, context, state = (lifecycle(environment(), f"storage-{use}") for use in BUCKETS)
    assert source == base_rules
    queues = "audit-events delayed-events deletions/replaced deletions/secrets durable secret-changes"
    assert state == base_rules | {
        **{
            f"old-versions-{name}": (f"{name}/", versions(1))
            for name in f"{queues} temporary-stages waiting-outcomes".split()
        },
        **{f"old-versions-{key}": (key, versions(1)) for key in ("alerts", "write-marker")},
        "old-versions-pulumi/locks": (".pulumi/locks/", versions(1)),
    }
    assert context == base_rules | {
        "old-versions": ("", versions(1)),
        "expire": ("build-context/", week),
        **{f"expire-{part}": (f"{part}/", week) for part in ("builds", "runs", "logs")},
        "expire-event-data": ("event-data/", {"expiration": {"days": 8}}),
    }


def test_expiring_bucket_has_no_delete_marker_rule():
    """S3 rejects an expiration in days combined with one for delete markers."""
    args = BucketArgs(
        bucket="b", cloud=Cloud(account=ACCOUNT, region="r"), expire_days={"": 1}, noncurrent_days=1
    )
    rules = lifecycle(declare(lambda: Bucket("b", args)), "b")
    assert rules.keys() == {"expire", "old-versions", "unfinished-uploads"}
    assert rules["expire"] == ("", {"expiration": {"days": 1}})


@pytest.mark.parametrize(
    ("name", "emptied", "protected"),
    [("dev", BUCKETS, ()), ("stg", ["context"], ("source", "state")), ("prd", [], ("source", "state"))],
)
def test_production_protects_source_and_state(name, emptied, protected):
    """Bucket settings are protected too. Otherwise a retained bucket would lose its encryption and policy."""
    made, protected_prefixes = environment(name), tuple(f"platform-storage-{use}" for use in protected)
    assert [use for use in BUCKETS if made[f"storage-{use}-bucket"].get("forceDestroy")] == emptied
    assert [
        resource
        for resource, request in made.requests.items()
        if request.protect != resource.startswith(protected_prefixes)
    ] == []
    assert {made[f"registry-{use}-repository"]["forceDelete"] for use in REPOSITORIES} == {name == "dev"}


@pytest.mark.parametrize(
    ("use", "tags"), [("functions", "IMMUTABLE"), ("cache", "MUTABLE"), ("service", "MUTABLE")]
)
def test_repository_is_scanned_and_encrypted(use, tags):
    that(environment()).has(f"""
        registry-{use}-repository region: us-west-2
        registry-{use}-repository imageTagMutability: {tags}
        registry-{use}-repository imageScanningConfiguration scanOnPush: true
        registry-{use}-repository encryptionConfigurations: [encryptionType: AES256]
    """)
    that(environment_with(registryRetentionDays="90", registryKmsKeyArn=KEY)).has(f"""
        registry-{use}-repository encryptionConfigurations: [{{encryptionType: KMS, kmsKey: {KEY}}}]
    """)


def test_images_expire_only_with_a_retention():
    """ECR deletes by age, even an untagged image that pods use by its digest."""
    assert environment().of_kind("LifecyclePolicy").keys() == {"platform-registry-cache-lifecycle"}
    declared = environment_with(registryRetentionDays="90")
    assert "registry-service-lifecycle" not in declared
    that(declared).has("""
        registry-functions-lifecycle policy rules * selection countNumber: [90]
        registry-cache-lifecycle policy rules * selection:
            - {tagStatus: any, countType: sinceImagePushed, countUnit: days, countNumber: 3}
        registry-cache-lifecycle policy rules * action type: [expire]
    """)


def test_repository_expires_untagged_images_on_request():
    """ECR requires the rule for any image to be last."""
    args = RepositoryArgs(repository="r", region="us-west-2", immutable=False, expire_days=9, untagged_days=2)
    that(declare(lambda: Repository("r", args))).has("""
        r-lifecycle policy rules * selection tagStatus: [untagged, any]
        r-lifecycle policy rules * selection countNumber: [2, 9]
        r-lifecycle policy rules * rulePriority: [1, 2]
    """)


def test_base_images_use_pull_through_cache():
    made = environment_with(registryUpstream="registry-1.docker.io")
    assert made.exports["base_images"] == f"{ECR}/knative-lambda-base-dev/"
    assert made["registry-upstream"] == {
        "credentialArn": UPSTREAM_SECRET,
        "ecrRepositoryPrefix": "knative-lambda-base-dev",
        "region": "us-west-2",
        "upstreamRegistryUrl": "registry-1.docker.io",
    }


def test_names_follow_region_and_partition():
    made = environment_with(awsRegion="cn-north-1", storageStateBucket="states")
    regional = [name for kind, name, _ in made.identities() if kind.startswith(("aws:s3", "aws:ecr"))]
    assert {made[name]["region"] for name in regional} == {"cn-north-1"}
    assert '"arn:aws-cn:s3:::states/*"' in made["storage-state-policy"]["policy"]
    policy = made["roles-service-policy"]["policy"]
    assert '"arn:aws-cn:s3:::states/*"' in policy
    assert f':ecr:cn-north-1:{ACCOUNT}:repository/knative-lambdas-dev"' in policy


def test_external_storage_and_registry_are_not_created():
    minio, r2 = (
        environment_with(**ELSEWHERE),
        environment_with(storageRegion="auto", registryAddress="ghcr.io"),
    )
    assert not [kind for kind, *_ in minio.identities() if kind.startswith("aws:")]
    state = "s3://knative-lambda-dev-state?region"
    that(minio.exports).has(f"""
        source_bucket: knative-lambda-dev-fusion-modules-tmp
        context_bucket: knative-lambda-dev-context-tmp
        state_url: {state}=us-west-2&endpoint=http%3A%2F%2Fminio.storage.svc%3A9000&s3ForcePathStyle=true
    """)
    that(r2.exports).has(f"""
        state_url: {state}=auto&endpoint=https%3A%2F%2Fr2.test&s3ForcePathStyle=false
        registry: ghcr.io
        repository: team/functions
    """)


@pytest.mark.parametrize(("key", "use"), [("registryPullConfig", "pull"), ("registryPushConfig", "push")])
def test_push_credentials_default_to_pull_credentials(key, use):
    made = environment_with(**{key: '{"auths":{}}'})
    assert made.is_secret(f"platform-registry-{use}")
    that(made).has(f"""
        registry-{use} type: kubernetes.io/dockerconfigjson
        registry-{use} metadata name: knative-lambda-registry-{use}
        registry-{use} stringData: {{.dockerconfigjson: '{{"auths":{{}}}}'}}
    """)
    that(made.outputs).has(f"""
        platform-registry pull_secret: knative-lambda-registry-pull
        platform-registry push_secret: knative-lambda-registry-{use}
    """)
    assert at(environment().outputs, "platform-registry", "push_secret") == ""
