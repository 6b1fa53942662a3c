"""Wrong settings, and what the refusal says of them."""

from string import Template

import pulumi
import pytest
from hypothesis import example, given, settings
from hypothesis import strategies as st

from components.settings import KEYS, PlatformSettings, SettingsError
from tests.components import examples
from tests.components.declaring import configured, declare, parse

REFUSED = r"""
allowedRegistries=a:70000 -> 'a:70000' is not a registry
allowedRegistries=ghcr.io,https://x -> 'https://x' is not a registry: give host
allowedRegistries=ghcr.io -> leaves out .* in .*/knative-lambdas-dev: add
allowedRegistries=["a", 1] -> allowedRegistries is '\["a", 1\]'
allowedRegistries=[a -> allowedRegistries is '\[a'
allowedRegistries=[["a"]] -> allowedRegistries is '\[\["a"\]\]'
apiServerCidr=10.0.0.1/8 -> such as 10.0.0.0/16
awsAccountId=1234 -> awsAccountId is '1234': give the account's twelve
awsOidcIssuerUrl=http://x -> awsOidcIssuerUrl is 'http://x': give an abs
awsOidcProviderArn=arn:aws:iam::1:x -> oidc-provider/oidc.eks
awsOidcProviderArn=$PROVIDER + awsOidcIssuerUrl=https://x.test -> are both set
awsRegion=mars -> awsRegion is 'mars': give the name of a region
buildGoProxy=direct;off -> `direct` or `off`
buildNpmRegistryUrl=https://user:word@npm.test -> without credentials
buildPackagesSecret=function-a -> functions may read Secrets whose names begin with function-
buildRoleArn=admin -> buildRoleArn is 'admin'
colour=red -> colour is no key of this project: stacks/R
deadLetterReplaySeconds=3601 -> give whole seconds from 0 \(never\) to 3600
deadLetterReplaySeconds=soon -> give whole seconds from 0
deadLetterUri=ftp://x -> deadLetterUri is 'ftp://x'
driftHeal=Job -> give one or several of all, ServiceAccount, ConfigMap
engine=terraform -> engine is 'terraform': set it to one of embedded, automation-api
environment=staging -> environment is 'staging': set it to one of
environment=stg + serviceReplicas=6 + serviceMaxReplicas=5 -> serviceReplicas is 6 and serviceMaxReplicas is 5
environment=local + tlsOnly=true -> tlsOnly is true and tlsEnabled is false: set tlsEnabled
eventingDelivery=amqp + environment=local -> local has no RabbitMQ
eventingDelivery=amqp + gitopsEnabled=true -> Receivers
functionConnections={"functions": "10.0.0.5/32:80"} -> stands for functions of the same third party
functionConnections={"Orders": "10.0.0.5/32:80"} -> lower-case letters
functionConnections={"db": "db.example.com:5432"} -> functionConnections is .*: db: .*no names of hosts: give
functionConnections={"db": "10.0.0.5:5432"} -> db: .*as in 203.0.113.7/32:5432
functionConnections={"db": "postgres.data.svc"} -> db: .*does not end with a port
functionConnections={"db": "postgres.data.svc:70000"} -> db: .*does not end with a port
functionConnections={"db": "10.0.0.5/8:80"} -> db: .*give a network such as 10.0.0.0/16
functionConnections={"db": "169.254.169.254/32:80"} -> db: .*no pod reaches it
functionConnections={"db": 5432} -> db: .*give a place such as
functionConnections={"db": {"thirdParties": ["acme"]}} -> db: .*give a place such as
functionConnections={"db": {"to": "10.0.0.5/32:80", "thirdparties": ["acme"]}} -> db: .*give a place such as
functionConnections={"db": {"to": "10.0.0.5/32:80", "thirdParties": "acme"}} -> db: .*give a list such as
functionConnections={"db": {"to": "10.0.0.5/32:80", "thirdParties": []}} -> db: .*leave it out for all
functionConnections={"db": {"to": "10.0.0.5/32:80", "allFunctions": "yes"}} -> db: .*set it to true or false
functionConnections=postgres.data.svc:5432 -> give a JSON object of names
functionDomain=*.example.com -> such as fn.example.com, without `\*.`
functionDomain=https://example.com -> give a domain of the internet
functionDomain=a.svc.cluster.local -> give a domain of the internet
functionDomain=fn.example.com -> but knativeIssuer is not set
functionHttps=intranet -> functionHttps is 'intranet': give a network such as .*, internet, or none
functionHttps=10.0.0.0/8, ::1/8 -> functionHttps is '10.0.0.0/8, ::1/8': give a network
functionHttps=169.254.169.254/32 -> functionHttps is .*: this is the metadata service
functionImageSources=https://mirror.test -> 'https://mirror.test' is not a registry
functionImageSources=mirror.test/team -> leaves out functionImageSources mirror.test/team: add it
functionPublicInstances=acme=many -> such as 20,acme=200,eve=0
functionPublicInstances=1,2 -> such as 20,acme=200,eve=0
functionRolloutPauseSeconds=60 -> functionRolloutPauseSeconds is '60', but functionRolloutSteps is not set
functionRolloutReadySeconds=9 -> functionRolloutReadySeconds is '9': give a whole number from 10 to 3600
functionRolloutSteps=50,10 -> functionRolloutSteps is '50,10': give percents from 1 to 99, rising
functionRolloutSteps=10,10 -> give percents from 1 to 99, rising
functionRolloutSteps=0 -> give percents from 1 to 99, rising
functionRolloutSteps=100 -> give percents from 1 to 99, rising
functionRolloutSteps=10, -> give percents from 1 to 99, rising
functionRolloutSteps=a -> give percents from 1 to 99, rising
functionRolloutSteps=1.5 -> give percents from 1 to 99, rising
gateRules=[{"name": "big", "when": {"step": []}}] -> rule 1: 'step' means nothing; allowed: steps, kinds
gateRules=[{"name": "big", "when": {"more_than": -1}}] -> rule 1: more_than is -1: give a whole number from 0
gateRules=[{"name": "Big", "when": {"more_than": 1}}] -> rule 1: name is 'Big': give 1 to 63 lower-case
gateRules=[{"name": "big"}] -> rule 1: when is None: give one or several of steps, kinds
gitopsAlertType=pager -> gitopsAlertType is 'pager': .*msteams
gitopsEnabled=yes -> gitopsEnabled is 'yes': set it to true
gitopsEnabled=true -> gitopsToken is not set: Flux's Receivers need a long random token.*--secret gitopsToken
gitopsEnabled=true + gitopsToken=a + gitopsTokenSecret=b -> gitopsToken and gitopsTokenSecret are both set
gitopsImage=registry.test -> gitopsImage is 'registry.test': give one repository
gitopsLifecycleResources=Deployment/x -> 'Deployment/x' is not a resource of Flux: give Kind.*GitRep
gitopsSecurityResources=Kustomization/X -> 'Kustomization/X' is not a resource of Flux
gitopsSecurityResources=Kustomization -> is not a resource of Flux: give Kind/name or Kind/namespace/name
gitopsSecurityResources=Kustomization/ -> is not a resource of Flux
gitopsSecurityResources=Kustomization/a/b/c -> is not a resource of Flux
gitopsTokenSecret=A -> gitopsTokenSecret is 'A': give 1 to 63
identityIssuer=https://dex.test + identityAudience=me + identityRights={"*": "read"} -> set serviceConsole to
identityIssuer=http://dex.test -> identityIssuer is .*give an https URL without query
identityIssuer=https://dex.test?a=b -> identityIssuer is .*give an https URL without query
identityIssuer=https://dex.test -> identityIssuer, identityAudience and identityRights belong together
identityRights=admins -> identityRights is .*give a JSON object such as
identityRights={"admins": "all"} -> identityRights is .*'admins' has 'all': give a JSON object
identitySignOut=//evil.test -> identitySignOut is .*give a path such as /oauth2/sign_out
knativeIngress=nginx -> knativeIngress is 'nginx': set it to one of kourier, istio, contour
knativeIssuer=letsencrypt + knativeManaged=false -> but knativeManaged is false
mesh=consul -> mesh is 'consul': set it to one of istio, linkerd
observabilityAvailabilityPercent=100 -> from 50 to 99.999
observabilityEnabled=yes -> set it to true or false
observabilityLabels=release -> such as release=pro
observabilityOtlpEndpoint=http://alloy:9090 -> with port 4317 \(gRPC\) or 4318 \(HTTP\)
observabilityOtlpEndpoint=alloy:4317 -> give an http
observabilityTraceRatio=1.5 -> a number from 0 to 1
quotaPod=1 -> quotaPod is no key of this project \(did you mean quotaPods
quotaPods=0 -> quotaPods is '0': give a whole
quotaPods=999999999999999999999999999999 -> from 1 to 100000
quotaPods=000000001999999 -> from 1 to 100000
quotaRequestsCores=9 -> quotaRequestsCores is 9 and quotaLimitsCores is 8: requests cannot exceed limits
rabbitmqCluster=A_b -> rabbitmqCluster is 'A_b'
rabbitmqManaged=yes -> rabbitmqManaged is 'yes'
registryAddress=https://x -> registryAddress is 'http
registryAddress=ghcr.io/team -> registryAddress is 'ghcr.io/team'
registryAddress=ghcr.io + registryUpstream=public.ecr.aws -> only ECR caches
registryAddress=ghcr.io + registryRepository=teams/f + allowedRegistries=ghcr.io/t -> teams/f: add ghcr.io
registryProvider=oci -> registryAddress is not set and registryProvider is 'oci'
registryProvider=ecr + registryAddress=ghcr.io -> registryAddress is set and registryProvider is 'ecr'
registryPushConfig={} -> registryPushConfig is set and registryProvider is 'ecr'
registryRepository=Team -> registryRepository is 'Team'
registryRepository=a:1 -> registryRepository is 'a:1': give lower
registryRetentionDays=9999 -> from 1 to 3650, or 0 for never
registryUpstream=registry-1.docker.io -> set registryUpstreamSecretArn
registryUpstream=own.azurecr.io -> set registryUpstreamSecretArn
registryUpstreamSecretArn=$UPSTREAM_SECRET -> without registryUpstream
registryUpstreamSecretArn=arn:aws:secretsmanager:us-west-2:123456789012:secret:x -> ecr-pull.*/docker-hub
scanSeverity=HIGH + scanImage=none -> every rollout would be blocked: remove scanImage
scanSeverity=HIGH + allowedRegistries=registry.test -> leaves out scanImage ghcr.io/aquasecurity/trivy
secretsStored=storage,passwords -> secretsStored is .*: give one or several of storage, state, registry
serviceImage=a b -> serviceImage is 'a b'
serviceImage=ghcr.io/own/service:1 -> leaves out serviceImage ghcr.io/own/service:1: add its registry, or move
serviceRequestsMib=2048 -> serviceRequestsMib is 2048 and serviceLimitsMib is 1024
storageAccessKeyId=k -> belong together
storageContextDays=0 -> storageContextDays is '0': give a whole
storageEndpoint=http://minio:99999 -> storageEndpoint is
storageEndpoint=http://x + storageRegion=fr par -> such as auto or fr-par
storageKmsKeyArn=alias/mine -> storageKmsKeyArn is 'alias/mine'.* not an alias
storageProvider=aws + storageEndpoint=http://m -> storageEndpoint is .* set storageProvider to
storageProvider=gcs -> storageProvider is 'gcs': set it to one of aws, s3
storageRegion=auto + storagePathStyle=false -> storageRegion is 'auto' and storageProvider is 'aws'
storageSourceBucket=Code -> storageSourceBucket is 'Code': give 3 to 63
storageSourceBucket=a..b -> storageSourceBucket is 'a..b'
storageStateBucket=one + storageContextBucket=one -> use three different buckets
subscriberUri=localhost:1 -> subscriberUri is 'localhost
tlsClientCertificates=true -> eventing-rabbitmq, .* has no certificate: set eventingDelivery to amqp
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


@pytest.mark.parametrize("row", REFUSED.strip().splitlines())
def test_a_wrong_value_is_refused_with_what_is_allowed(row):
    said, told = Template(row).substitute(vars(examples)).split(" -> ")
    with pytest.raises(SettingsError, match=told):
        parse(**dict(each.split("=", 1) for each in said.split(" + ")))


@pytest.mark.parametrize(
    ("said", "named"),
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
def test_mistakes_are_reported_all_at_once(said, named):
    found = problems(**dict(each.split("=") for each in said.split()))
    assert [problem.split()[0] for problem in found] == named.split()


@pytest.mark.parametrize(
    ("key", "text", "told"),
    [
        ("serviceSignatureKeys", "whsec_c2hvcnQ=", "1: no signature key; allowed: whsec_ and 24 to 64"),
        ("serviceApiTokens", "exam-token name=me rights=read", "1: a token of 10 characters; allowed: 16"),
        ("serviceApiTokens", "# ours\nexam-token-123456 rights=all", "2: rights: allowed are read, "),
    ],
)
def test_a_secret_that_the_service_would_not_take_is_refused_without_being_told(key, text, told):
    with pytest.raises(SettingsError, match=f"{key}, line {told}") as refused:
        configured(read_stack, {"environment": "dev", key: text})
    assert text.splitlines()[-1].split()[0] not in str(refused.value)


@pytest.mark.parametrize(
    ("key", "told"),
    [
        ("colour", "colour is no key"),
        ("servicePassphrase", "servicePassphrase is in plain text: set it with `pulumi config set --secret"),
        ("namespace", "stack configuration:\n- environment is not set: set it to one of local, dev,"),
    ],
)
def test_a_stack_is_refused_without_a_trace_and_without_its_secret(key, told):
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
def test_any_text_is_a_value_or_is_refused_by_the_name_of_its_key(key, text):
    found = problems(**{key: text})
    assert all(key in problem for problem in found)
    assert "Invalid" not in "".join(found).replace(text, "")
