"""An environment's buckets and repositories, and what goes away in them by itself."""

import pytest

from components.bucket import Bucket, BucketArgs
from components.manifests.aws_regions import Cloud
from tests.components.declaring import declare, environment, having
from tests.components.examples import ACCOUNT, ECR, ELSEWHERE, KEY, UPSTREAM_SECRET
from tests.components.facts import at, that

BUCKETS = ["source", "context", "state"]
REPOSITORIES = ["functions", "cache", "service"]


@pytest.mark.parametrize("use", BUCKETS)
def test_a_bucket_is_private_encrypted_kept_in_versions_and_reached_by_current_tls_only(use):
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
    that(having(storageKmsKeyArn=KEY)[f"storage-{use}-encryption"]).has(f"""
        rules * applyServerSideEncryptionByDefault sseAlgorithm: [aws:kms]
        rules * applyServerSideEncryptionByDefault kmsMasterKeyId: [{KEY}]
        rules * bucketKeyEnabled: [true]
    """)


def lifecycle(made, bucket):
    """Return a bucket's rules as (prefix, what goes when), by id."""
    rules = made[f"{bucket}-lifecycle"]["rules"]
    assert {rule.pop("status") for rule in rules} == {"Enabled"}
    return {rule.pop("id"): (rule.pop("filter")["prefix"], rule) for rule in rules}


def test_contexts_and_logs_expire_and_code_states_and_provenance_do_not():
    def versions(days):
        return {"noncurrentVersionExpiration": {"noncurrentDays": days}}

    week = {"expiration": {"days": 7}}
    of_code = {
        "delete-markers": ("", {"expiration": {"expiredObjectDeleteMarker": True}}),
        "unfinished-uploads": ("", {"abortIncompleteMultipartUpload": {"daysAfterInitiation": 1}}),
        "old-versions": ("", versions(30)),
    }
    source, context, state = (lifecycle(environment(), f"storage-{use}") for use in BUCKETS)
    assert source == of_code
    assert state == of_code | {"old-versions-durable": ("durable/", versions(1))}
    assert context == of_code | {
        "old-versions": ("", versions(1)),
        "expire": ("build-context/", week),
        **{f"expire-{part}": (f"{part}/", week) for part in ("builds", "runs", "logs")},
    }


def test_a_bucket_in_which_everything_expires_has_no_rule_for_delete_markers():
    """S3 refuses an expiration in days together with one of delete markers."""
    args = BucketArgs(bucket="b", cloud=Cloud(account=ACCOUNT, region="r"), expire_days=1, noncurrent_days=1)
    rules = lifecycle(declare(lambda: Bucket("b", args)), "b")
    assert rules.keys() == {"expire", "old-versions", "unfinished-uploads"}
    assert rules["expire"] == ("", {"expiration": {"days": 1}})


@pytest.mark.parametrize(
    ("name", "emptied", "protected"),
    [("dev", BUCKETS, ()), ("stg", ["context"], ("source", "state")), ("prd", [], ("source", "state"))],
)
def test_production_never_deletes_objects_and_protects_code_and_states(name, emptied, protected):
    """With their settings: a bucket that is kept would else lose its encryption and its policy."""
    made, kept = environment(name), tuple(f"platform-storage-{use}" for use in protected)
    assert [use for use in BUCKETS if made[f"storage-{use}-bucket"].get("forceDestroy")] == emptied
    assert [each for each, sent in made.requests.items() if sent.protect != each.startswith(kept)] == []
    assert {made[f"registry-{use}-repository"]["forceDelete"] for use in REPOSITORIES} == {name == "dev"}


@pytest.mark.parametrize(
    ("use", "tags", "days", "retained"),
    [
        ("functions", "IMMUTABLE", [1], [1, 90]),
        ("cache", "MUTABLE", [1, 3], [1, 3]),
        ("service", "MUTABLE", [1], [1]),
    ],
)
def test_a_repository_is_scanned_encrypted_and_loses_images_after_their_days(use, tags, days, retained):
    """ECR deletes by age alone, also images that functions run; and it wants the rule for any image last."""
    that(environment()).has(f"""
        registry-{use}-repository region: us-west-2
        registry-{use}-repository imageTagMutability: {tags}
        registry-{use}-repository imageScanningConfiguration scanOnPush: true
        registry-{use}-repository encryptionConfigurations: [encryptionType: AES256]
        registry-{use}-lifecycle policy rules * selection countNumber: {days}
    """)
    that(having(registryRetentionDays="90", registryKmsKeyArn=KEY)).has(f"""
        registry-{use}-repository encryptionConfigurations: [{{encryptionType: KMS, kmsKey: {KEY}}}]
        registry-{use}-lifecycle policy rules * selection countNumber: {retained}
        registry-cache-lifecycle policy rules * selection tagStatus: [untagged, any]
        registry-cache-lifecycle policy rules * selection countType: [sinceImagePushed, sinceImagePushed]
        registry-cache-lifecycle policy rules * rulePriority: [1, 2]
        registry-cache-lifecycle policy rules * action type: [expire, expire]
    """)


def test_base_images_come_by_way_of_ecr():
    made = having(registryUpstream="registry-1.docker.io")
    assert made.exports["base_images"] == f"{ECR}/knative-lambda-base-dev/"
    assert made["registry-upstream"] == {
        "credentialArn": UPSTREAM_SECRET,
        "ecrRepositoryPrefix": "knative-lambda-base-dev",
        "region": "us-west-2",
        "upstreamRegistryUrl": "registry-1.docker.io",
    }


def test_names_are_those_of_the_region_and_its_partition():
    made = having(awsRegion="cn-north-1", storageStateBucket="states")
    regional = [name for kind, name, _ in made.identities() if kind.startswith(("aws:s3", "aws:ecr"))]
    assert {made[name]["region"] for name in regional} == {"cn-north-1"}
    assert '"arn:aws-cn:s3:::states/*"' in made["storage-state-policy"]["policy"]
    rights = made["roles-service-policy"]["policy"]
    assert '"arn:aws-cn:s3:::states/*"' in rights
    assert f':ecr:cn-north-1:{ACCOUNT}:repository/knative-lambdas-dev"' in rights


def test_storage_and_registries_elsewhere_are_named_and_not_made():
    minio, r2 = having(**ELSEWHERE), having(storageRegion="auto", registryAddress="ghcr.io")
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
def test_builds_have_the_login_of_pods_unless_they_have_their_own(key, use):
    made = having(**{key: '{"auths":{}}'})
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
