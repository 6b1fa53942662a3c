"""Tests for invalid settings and their error messages."""

from string import Template

import pulumi
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from components.settings import KEYS, PlatformSettings, SettingsError
from tests.components import examples
from tests.components.pulumi_mocks import configured, declare, parse

INVALID_SETTINGS = r"""
allowedRegistries=a:70000 -> 'a:70000' is not a registry
allowedRegistries=ghcr.io,https://x -> 'https://x' is not a registry; expected a comma-separated list of host
allowedRegistries=ghcr.io -> does not include .* in .*/knative-lambdas-dev; add
allowedRegistries=["a", 1] -> allowedRegistries is '\["a", 1\]'
allowedRegistries=[a -> allowedRegistries is '\[a'
allowedRegistries=[["a"]] -> allowedRegistries is '\[\["a"\]\]'
apiServerCidr=10.0.0.1/8 -> such as 10.0.0.0/16
awsAccountId=1234 -> awsAccountId is '1234': expected a 12-digit account ID
awsOidcIssuerUrl=http://x -> awsOidcIssuerUrl is 'http://x': expected an abs
awsOidcProviderArn=arn:aws:iam::1:x -> oidc-provider/oidc.eks
awsOidcProviderArn=$PROVIDER + awsOidcIssuerUrl=https://x.test -> are both set
awsRegion=mars -> awsRegion is 'mars': expected a region name
buildGoProxy=direct;off -> `direct` or `off`
buildNpmRegistryUrl=https://user:word@npm.test -> without credentials
buildPackagesSecret=function-a -> functions can read Secrets whose names start with function-
buildRoleArn=admin -> buildRoleArn is 'admin'
colour=red -> unknown key colour; see docs/reference/stack-keys.md
deadLetterReplaySeconds=3601 -> expected a number of seconds from 0 \(never\) to 3600
deadLetterReplaySeconds=soon -> expected a number of seconds from 0
deadLetterUri=ftp://x -> deadLetterUri is 'ftp://x'
deadLetterUri=http://x + eventingDelivery=amqp -> deadLetterUri is 'http://x', but the consumer stores
driftHeal=Job -> expected one or more of all, ServiceAccount, ConfigMap
engine=terraform -> engine is 'terraform': expected one of embedded, automation-api
environment=staging -> environment is 'staging': expected one of
environment=stg + serviceReplicas=6 + serviceMaxReplicas=5 -> serviceReplicas is 6 and serviceMaxReplicas is 5
environment=local + tlsOnly=true -> tlsOnly is true, but tlsEnabled is false; set tlsEnabled
eventingDelivery=amqp + environment=local -> the local environment has no RabbitMQ
functionConnections={"functions": "10.0.0.5/32:80"} -> reserved for functions of the same tenant
functionConnections={"Orders": "10.0.0.5/32:80"} -> lowercase letters
functionConnections={"db": "db.example.com:5432"} -> functionConnections is .*: db: .*support host names; use
functionConnections={"db": "10.0.0.5:5432"} -> db: .*CIDR range \(203.0.113.7/32:5432\)
functionConnections={"db": "postgres.data.svc"} -> db: .*does not end with a port
functionConnections={"db": "postgres.data.svc:70000"} -> db: .*does not end with a port
functionConnections={"db": "10.0.0.5/8:80"} -> db: .*expected a CIDR range such as 10.0.0.0/16
functionConnections={"db": "169.254.169.254/32:80"} -> db: .*may not reach the metadata service
functionConnections={"db": 5432} -> db: .*expected a destination such as
functionConnections={"db": {"thirdParties": ["acme"]}} -> db: .*expected a destination such as
functionConnections={"db": {"to": "10.0.0.5/32:80", "thirdparties": ["acme"]}} -> db: expected a destination
functionConnections={"db": {"to": "10.0.0.5/32:80", "thirdParties": "acme"}} -> db: .*expected a list such as
functionConnections={"db": {"to": "10.0.0.5/32:80", "thirdParties": []}} -> db: .*omit it to allow all tenants
functionConnections={"db": {"to": "10.0.0.5/32:80", "allFunctions": "yes"}} -> db: .*expected true or false
functionConnections=postgres.data.svc:5432 -> expected a JSON object that maps names
functionDomain=*.example.com -> such as fn.example.com, without `\*.`
functionDomain=https://example.com -> expected a public domain name
functionDomain=a.svc.cluster.local -> expected a public domain name
functionDomain=fn.example.com -> but knativeIssuer is not set
functionHttps=intranet -> functionHttps is 'intranet': expected a CIDR range such as .*, internet or none
functionHttps=10.0.0.0/8, ::1/8 -> functionHttps is '10.0.0.0/8, ::1/8': expected a CIDR range
functionHttps=169.254.169.254/32 -> functionHttps is .*: pods may not reach the metadata service
functionImageSources=https://mirror.test -> 'https://mirror.test' is not a registry
functionImageSources=mirror.test/team -> does not include functionImageSources mirror.test/team; add it
functionPublicInstances=acme=many -> such as 20,acme=200,eve=0
functionPublicInstances=1,2 -> such as 20,acme=200,eve=0
functionRolloutPauseSeconds=60 -> functionRolloutPauseSeconds is '60', but functionRolloutSteps is not set
functionRolloutReadySeconds=9 -> functionRolloutReadySeconds is '9': expected an integer from 10 to 3600
functionRolloutSteps=50,10 -> functionRolloutSteps is '50,10': expected increasing percentages from 1 to 99
functionRolloutSteps=10,10 -> expected increasing percentages from 1 to 99
functionRolloutSteps=0 -> expected increasing percentages from 1 to 99
functionRolloutSteps=100 -> expected increasing percentages from 1 to 99
functionRolloutSteps=10, -> expected increasing percentages from 1 to 99
functionRolloutSteps=a -> expected increasing percentages from 1 to 99
functionRolloutSteps=1.5 -> expected increasing percentages from 1 to 99
gateRules=[{"name": "big", "when": {"step": []}}] -> rule 1: unknown field 'step'; allowed: steps, kinds
gateRules=[{"name": "big", "when": {"more_than": -1}}] -> rule 1: more_than is -1: expected an integer from 0
gateRules=[{"name": "Big", "when": {"more_than": 1}}] -> rule 1: name is 'Big': expected 1 to 63 lowercase
gateRules=[{"name": "big"}] -> rule 1: when is None: expected one or more of steps, kinds
gitopsAlertType=pager -> gitopsAlertType is 'pager': .*msteams
gitopsEnabled=yes -> gitopsEnabled is 'yes': expected true
gitopsEnabled=true -> gitopsToken is not set: Flux's Receivers need a long random token.*--secret gitopsToken
gitopsEnabled=true + gitopsToken=a + gitopsTokenSecret=b -> gitopsToken and gitopsTokenSecret are both set
gitopsImage=registry.test -> gitopsImage is 'registry.test': expected one repository
gitopsLifecycleResources=Deployment/x -> 'Deployment/x' is not a Flux resource; use .* Kind.*GitRep
gitopsSecurityResources=Kustomization/X -> 'Kustomization/X' is not a Flux resource
gitopsSecurityResources=Kustomization -> not a Flux resource; use .* Kind/name or Kind/namespace/name
gitopsSecurityResources=Kustomization/ -> is not a Flux resource
gitopsSecurityResources=Kustomization/a/b/c -> is not a Flux resource
gitopsTokenSecret=A -> gitopsTokenSecret is 'A': expected 1 to 63
identityIssuer=https://d.io + identityAudience=a + identityRights={"*":"read"} + serviceConsole=false -> only
identityIssuer=http://dex.test -> identityIssuer is .*expected an https URL without a query
identityIssuer=https://dex.test?a=b -> identityIssuer is .*expected an https URL without a query
identityIssuer=https://dex.test -> identityIssuer, identityAudience and identityRights must be set together
identityRights=admins -> identityRights is .*expected a JSON object such as
identityRights={"admins": "all"} -> identityRights is .*'admins' has 'all': expected a JSON object
identitySignOut=//evil.test -> identitySignOut is .*expected a path such as /oauth2/sign_out
knativeIngress=nginx -> knativeIngress is 'nginx': expected one of kourier, istio, contour
knativeIssuer=letsencrypt + knativeManaged=false -> but knativeManaged is false
mesh=consul -> mesh is 'consul': expected one of istio, linkerd
observabilityAvailabilityPercent=100 -> from 50 to 99.999
observabilityEnabled=yes -> expected true or false
observabilityLabels=release -> such as release=pro
observabilityOtlpEndpoint=http://alloy:9090 -> with port 4317 \(gRPC\) or 4318 \(HTTP\)
observabilityOtlpEndpoint=alloy:4317 -> expected an http
observabilityTraceRatio=1.5 -> a number from 0 to 1
quotaPod=1 -> unknown key quotaPod \(did you mean quotaPods
quotaPods=0 -> quotaPods is '0': expected an integer
quotaPods=999999999999999999999999999999 -> from 1 to 100000
quotaPods=000000001999999 -> from 1 to 100000
quotaRequestsCores=99 -> quotaRequestsCores is 99 and quotaLimitsCores is 48: requests cannot exceed limits
rabbitmqCluster=A_b -> rabbitmqCluster is 'A_b'
rabbitmqManaged=yes -> rabbitmqManaged is 'yes'
registryAddress=https://x -> registryAddress is 'http
registryAddress=ghcr.io/team -> registryAddress is 'ghcr.io/team'
registryAddress=ghcr.io + registryUpstream=public.ecr.aws -> only ECR caches
registryAddress=ghcr.io + registryRepository=teams/f + allowedRegistries=ghcr.io/t -> teams/f; add ghcr.io
registryProvider=oci -> registryAddress is required when registryProvider is 'oci'
registryProvider=ecr + registryAddress=ghcr.io -> registryAddress is set, but registryProvider is 'ecr'
registryPushConfig={} -> registryPushConfig is set, but registryProvider is 'ecr'
registryRepository=Team -> registryRepository is 'Team'
registryRepository=a:1 -> registryRepository is 'a:1': expected lower
registryRetentionDays=9999 -> from 1 to 3650, or 0 for never
registryUpstream=registry-1.docker.io -> set registryUpstreamSecretArn
registryUpstream=own.azurecr.io -> set registryUpstreamSecretArn
registryUpstreamSecretArn=$UPSTREAM_SECRET -> without registryUpstream
registryUpstreamSecretArn=arn:aws:secretsmanager:us-west-2:123456789012:secret:x -> ecr-pull.*/docker-hub
scanSeverity=HIGH + scanImage=none -> every rollout would be blocked; remove scanImage
scanSeverity=HIGH + allowedRegistries=registry.test -> does not include scanImage ghcr.io/aquasecurity/trivy
secretsStored=storage,passwords -> secretsStored is .*: expected one or more of storage, state, registry
serviceImage=a b -> serviceImage is 'a b'
serviceImage=ghcr.io/own/service:1 -> not include serviceImage ghcr.io/own/service:1; add its registry, or
serviceRequestsMib=2048 -> serviceRequestsMib is 2048 and serviceLimitsMib is 1024
storageAccessKeyId=k -> must be set together
storageContextDays=0 -> storageContextDays is '0': expected an integer
storageEndpoint=http://minio:99999 -> storageEndpoint is
storageEndpoint=http://x + storageRegion=fr par -> such as auto or fr-par
storageKmsKeyArn=alias/mine -> storageKmsKeyArn is 'alias/mine'.* not an alias
storageProvider=aws + storageEndpoint=http://m -> storageEndpoint is .* set storageProvider to
storageProvider=gcs -> storageProvider is 'gcs': expected one of aws, s3
storageRegion=auto + storagePathStyle=false -> storageRegion is 'auto', but storageProvider is 'aws'
storageSourceBucket=Code -> storageSourceBucket is 'Code': expected 3 to 63
storageSourceBucket=a..b -> storageSourceBucket is 'a..b'
storageStateBucket=one + storageContextBucket=one -> use three different buckets
subscriberUri=localhost:1 -> subscriberUri is 'localhost
tlsClientCertificates=true -> eventing-rabbitmq, .* has no client certificate; set eventingDelivery to amqp
"""
"""KEY=VALUE, several joined by ` + `, then a pattern for the message. `$NAME` is one of examples.py."""


def read_stack():
    PlatformSettings.from_config(pulumi.Config())


def problems(**keys):
    try:
        parse(**keys)
    except SettingsError as refused:
        return refused.problems
    return ()


@pytest.mark.parametrize("row", INVALID_SETTINGS.strip().splitlines())
def test_rejects_invalid_value(row):
    assignments, pattern = Template(row).substitute(vars(examples)).split(" -> ")
    with pytest.raises(SettingsError, match=pattern):
        parse(**dict(each.split("=", 1) for each in assignments.split(" + ")))


@pytest.mark.parametrize(
    ("reported", "named"),
    [
        ("environment=x subscriberUri=y quotaPods=z colour=a", "colour environment subscriberUri quotaPods"),
        (
            "awsAccountId= quotaLimitsGib=1 storageAccessKeyId=k",
            "quotaRequestsGib storageAccessKeyId awsAccountId",
        ),
        (
            "environment=x gitopsEnabled=true storageAccessKeyId=k",
            "environment gitopsEnabled storageAccessKeyId",
        ),
        ("environment=x quotaRequestsCores=9 quotaLimitsCores=8", "environment quotaRequestsCores"),
    ],
)
def test_reports_all_errors_at_once(reported, named):
    errors = problems(**dict(each.split("=") for each in reported.split()))
    assert [
        problem.removeprefix("unknown key ").split()[0].rstrip(";") for problem in errors
    ] == named.split()


@pytest.mark.parametrize(
    ("key", "text", "told"),
    [
        (
            "serviceSignatureKeys",
            "whsec_c2hvcnQ=",
            "1: invalid signature key; expected whsec_ followed by 24 to 64",
        ),
        (
            "serviceApiTokens",
            "exam-token name=me rights=read",
            "1: the token has 10 characters; expected at least 16",
        ),
        (
            "serviceApiTokens",
            "# ours\nexam-token-123456 rights=all",
            "2: rights: expected one or more of read, ",
        ),
    ],
)
def test_rejects_invalid_secret_without_leaking_it(key, text, told):
    with pytest.raises(SettingsError, match=f"{key}, line {told}") as refused:
        configured(read_stack, {"environment": "dev", key: text})
    assert text.splitlines()[-1].split()[0] not in str(refused.value)


@pytest.mark.parametrize(
    ("key", "told"),
    [
        ("colour", "unknown key colour"),
        (
            "servicePassphrase",
            "servicePassphrase is stored in plain text; rotate .* with `pulumi config set --secret",
        ),
        ("namespace", "stack configuration:\n- environment is not set; set it to one of local, dev,"),
    ],
)
def test_stack_error_has_no_traceback_or_secret(key, told):
    with pytest.raises(pulumi.RunError, match=told) as refused:
        declare(read_stack, {f"knative-lambda:{key}": "very-secret"})
    assert "very-secret" not in str(refused.value)


OF_AWS = sorted(name for name in KEYS if name.startswith(("aws", "registry", "storage")))
TEXT = st.text("aA09:/[].@-_, \n\0ä²", min_size=1)


@settings(max_examples=40)
@given(key=st.sampled_from([name for name in OF_AWS if not KEYS[name].is_secret]), text=TEXT)
@example(key="awsOidcIssuerUrl", text="https://[")
@example(key="storageEndpoint", text="https://[")
@example(key="registryAddress", text="[")
@example(key="registryRetentionDays", text="\N{SUPERSCRIPT TWO}")
def test_errors_always_name_their_key(key, text):
    errors = problems(**{"storageExpiry": "false", key: text})
    assert all(key in problem for problem in errors)
    assert "Invalid" not in "".join(errors).replace(text, "")
