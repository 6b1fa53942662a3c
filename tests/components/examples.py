"""A build, a function and environments that several test modules share."""

from components import naming
from components.build import BuildArgs
from components.function import FunctionArgs
from components.manifests.observability.promql import Scope

ACCOUNT = "123456789012"
ECR = f"{ACCOUNT}.dkr.ecr.us-west-2.amazonaws.com"
ROLE = f"arn:aws:iam::{ACCOUNT}:role/builds"
KEY = f"arn:aws:kms:us-west-2:{ACCOUNT}:key/1234abcd"
ISSUER = "oidc.eks.us-west-2.amazonaws.com/id/A1B2"
PROVIDER = f"arn:aws:iam::{ACCOUNT}:oidc-provider/{ISSUER}"
UPSTREAM_SECRET = f"arn:aws:secretsmanager:us-west-2:{ACCOUNT}:secret:ecr-pullthroughcache/hub-a1"
HASH = "ab" * 32

BUILD = BuildArgs(
    job_name=naming.job_name("tp1", "p1", "b1"),
    namespace="knative-lambda-dev",
    third_party_id="tp1",
    parser_id="p1",
    build_id="b1",
    content_hash=HASH,
    context_bucket="contexts",
    context_key="key",
    image="registry.test/functions:1",
    cache_repository="registry.test/cache",
    executor_image="registry.test/kaniko:v1",
    monitor_image="registry.test/monitor:1",
    broker_url="http://broker.test",
    region="us-west-2",
    correlation_id="corr-1",
)
FUNCTION = FunctionArgs(
    function_name="lambda-tp1-p1",
    namespace="knative-lambda-dev",
    third_party_id="tp1",
    parser_id="p1",
    image="registry.test/knative-lambdas@sha256:" + "a" * 64,
    broker="knative-lambda-broker-dev",
    broker_url="http://broker.test",
)
IDS = {"third-party-id": "tp1", "parser-id": "p1"}
IDS |= {f"build.notifi.network/{name}": value for name, value in IDS.items()}
"""The labels that identify the tenant and function."""
SCOPE = Scope(
    environment="dev",
    namespace="knative-lambda-dev",
    rabbitmq_namespace="rabbitmq-dev",
    rabbitmq_cluster="rabbitmq-cluster-dev",
    builds=5,
)

ELSEWHERE = {
    "storageEndpoint": "http://minio.storage.svc:9000",
    "storageExpiry": "false",
    "registryAddress": "registry.test",
}
"""An environment that does not use AWS."""
UNWATCHED = {**ELSEWHERE, "observabilityEnabled": "false"}
"""Also omits dashboards and alerts, which take a quarter of the time to declare."""

SHARED = [
    {
        "buildRoleArn": ROLE,
        "deadLetterReplaySeconds": "3600",
        "functionRoles": f'{{"acme": "{ROLE}"}}',
        "functionConnections": '{"orders-db": "postgres.data.svc:5432"}',
        "functionDomain": "fn.example.com",
        "functionImageSources": "ghcr.io/osscontainertools/samples",
        "functionRolloutPauseSeconds": "60",
        "functionRolloutReadySeconds": "120",
        "functionRolloutSteps": "[10, 50]",
        "identityAudience": "console",
        "identityIssuer": "https://dex.auth.svc.cluster.local:5556",
        "identityRights": '{"platform-team": "deploy,approve"}',
        "knativeIngress": "contour",
        "knativeIssuer": "letsencrypt",
        "knativeUntaggedRegistries": "registry.test:5000,other:5000",
        "observabilityAvailabilityPercent": "99.5",
        "observabilityBuildSeconds": "240",
        "observabilityDashboardLabels": "dashboards=yes",
        "observabilityDeadLetters": "7",
        "observabilityLabels": "release=kps, team=a",
        "observabilityOtlpEndpoint": "http://alloy.observability.svc:4317",
        "observabilityRunbookUrl": "https://wiki.test/runbook",
        "observabilityTraceRatio": "0.1",
        "quotaBuilds": "40",
        "rabbitmqStorageClass": "fast",
        "registryKmsKeyArn": KEY,
        "registryRetentionDays": "90",
        "registryUpstream": "registry-1.docker.io",
        "registryUpstreamSecretArn": UPSTREAM_SECRET,
        "schedulerUri": "http://notifi-scheduler.notifi.svc.cluster.local:5000",
        "serviceConsole": "true",
        "serviceLimitsMib": "2000",
        "serviceReplicas": "4",
        "serviceRequestsMib": "600",
        "storageKmsKeyArn": KEY,
        "tlsOnly": "true",
    },
    {
        "awsOidcIssuerUrl": f"https://{ISSUER}",
        "awsRegion": "cn-north-1",
        "gitopsEnabled": "true",
        "gitopsNamespace": "flux",
        "gitopsToken": "very-secret",
        "namespace": "a-namespace-with-a-name-that-is-cut",
        "storageStateBucket": "states",
    },
    {
        **UNWATCHED,
        "mesh": "linkerd",
        "tenantIsolation": "false",  # A mesh requires it.
        "secretsStore": "vault",
        "secretsStored": "storage,state,registry,rabbitmq",
    },
    {
        **ELSEWHERE,
        "eventingDelivery": "amqp",
        "mesh": "istio",
        "tenantIsolation": "false",
        "tlsIssuer": "company",
    },
    {
        **UNWATCHED,
        "environment": "prd",
        "eventingDelivery": "amqp",
        "knativeManaged": "false",
        "subscriberUri": "http://elsewhere.test/",
        "tlsClientCertificates": "true",
        "tlsIssuer": "company",
    },
    {
        "allowedRegistries": "ghcr.io/team",
        "brokerUri": "http://broker.test",
        "buildExecutorImage": "ghcr.io/team/kaniko:1",
        "deadLetterReplaySeconds": "0",
        "engine": "automation-api",
        "functionLokiLogin": "me:very-secret",
        "functionLokiUri": "http://loki.test",
        "notifiNamespace": "alerts",
        "outcomeCallbackKey": "whsec_" + "B" * 32,
        "outcomeCallbackUri": "http://backend.shop.svc:9000/outcomes",
        "quotaPods": "7",
        "registryAddress": "ghcr.io",
        "registryInsecure": "true",
        "registryPullConfig": '{"auths":{}}',
        "registryRepository": "team/functions",
        "serviceApiTokens": "a-token-of-16-ch",
        "serviceAttestationKey": "-----BEGIN PRIVATE KEY-----",
        "serviceImage": "ghcr.io/team/service:1",
        "servicePassphrase": "open sesame",
        "serviceSignatureKeys": "whsec_" + "A" * 32,
        "serviceSignedPaths": "/, /events",
        "sinkUri": "http://sink.test/$(A)",
        "storageAccessKeyId": "key",
        "storageEndpoint": "https://r2.test",
        "storageExpiry": "true",
        "storagePathStyle": "false",
        "storageRegion": "auto",
        "storageSecretAccessKey": "very-secret",
        "tlsEnabled": "false",
    },
    {**UNWATCHED, "rabbitmqCluster": "shared", "rabbitmqManaged": "false", "rabbitmqNamespace": "queues"},
    {**ELSEWHERE, "deadLetterUri": "http://letters.test/", "subscriberUri": "http://service.test/"},
    {
        "environment": "local",
        "observabilityEnabled": "true",
        "registryPullConfig": "{}",
        "registryPushConfig": '{"auths":{}}',
        "subscriberUri": "http://127.0.0.1:1/",
    },
]
"""Stack keys of the shared environments. Declaring one is slow, so each combines unrelated keys."""
