import pulumi
import pytest

from components.manifests.flux import FluxResource
from components.settings import KEYS, PlatformSettings, SettingsError
from components.settings.approval_rules import GateSettings
from components.settings.aws import AccessSettings, AwsSettings
from components.settings.builds import BuildSettings
from components.settings.delivery import DeliverySettings
from components.settings.drift import DriftSettings
from components.settings.external_secrets import SecretsSettings
from components.settings.functions import FunctionSettings
from components.settings.gitops import GitopsSettings
from components.settings.identity import IdentitySettings
from components.settings.knative import KnativeSettings
from components.settings.namespaces import NeighbourSettings
from components.settings.observability import ObservabilitySettings
from components.settings.quota import QuotaSettings
from components.settings.rabbitmq import RabbitmqSettings
from components.settings.registry import RegistrySettings
from components.settings.scan import SCANNER_IMAGE, ScanSettings
from components.settings.service import ServiceSettings
from components.settings.storage import StorageSettings
from components.settings.tls import TlsSettings
from tests.components.declaring import ACCOUNT, declare
from tests.components.every_key import EVERY_KEY, KEY, PROVIDER, ROLE, UPSTREAM_SECRET
from tests.components.settings.parsing import parse


def test_the_defaults_follow_from_the_environment():
    stg = PlatformSettings.parse({"environment": "stg", "awsAccountId": ACCOUNT})

    assert stg == PlatformSettings(
        environment="stg",
        namespace="knative-lambda-stg",
        engine="embedded",
        allowed_registries=(
            f"{ACCOUNT}.dkr.ecr.us-west-2.amazonaws.com",
            "ghcr.io/osscontainertools",
            "ghcr.io/aquasecurity",
        ),
        access=AccessSettings(build_role_arn="", service_role_arn=""),
        aws=AwsSettings(region="us-west-2", account_id=ACCOUNT, oidc_provider_arn="", oidc_issuer_url=""),
        drift=DriftSettings(checks_per_minute=None, heal=()),
        gates=GateSettings(rules="", expiry_seconds=24 * 3600),
        scan=ScanSettings(
            image=SCANNER_IMAGE,
            builds=False,
            database="",
            timeout_seconds=None,
            severity="",
            ignore_unfixed=False,
            missing="",
        ),
        functions=FunctionSettings(
            rollout_steps=(), rollout_pause_seconds=None, rollout_ready_seconds=None, image_sources=()
        ),
        identity=IdentitySettings(issuer="", audience="", rights="", sign_out=""),
        gitops=GitopsSettings(enabled=False, image=""),
        builds=BuildSettings(
            executor_image=(
                "ghcr.io/osscontainertools/kaniko:v1.29.1"
                "@sha256:e7cba1f7e70c01c8ee1cbe622d07990c04dea550430c4c81319d26679226cd37"
            ),
            python_image="",
        ),
        delivery=DeliverySettings(
            subscriber_uri="", broker_uri="", dead_letter_uri="", emits=("lifecycle", "alerts", "audit")
        ),
        knative=KnativeSettings(
            managed=True,
            ingress="kourier",
            eventing_namespace="knative-eventing",
            untagged_registries=(),
        ),
        neighbours=NeighbourSettings(
            serving_namespace="knative-serving",
            ingress_namespace="knative-serving",
            monitoring_namespace="monitoring",
            notifi_namespace="notifi",
            api_server_cidr="",
        ),
        observability=ObservabilitySettings(
            enabled=True,
            labels=(),
            dashboard_labels=(("grafana_dashboard", "1"),),
            runbook_url="",
            availability_percent=99.9,
            build_seconds=90,
            dead_letters=100,
            otlp_endpoint="",
            trace_ratio=1.0,
        ),
        quota=QuotaSettings(),
        registry=RegistrySettings(
            provider="ecr",
            address="",
            repository="knative-lambdas-stg",
            cache_repository="knative-lambdas-stg-cache",
            service_repository="knative-lambda-builder-stg",
            push_address="",
            insecure=False,
            kms_key_arn="",
            retention_days=0,
            cache_days=3,
            immutable=True,
            upstream="",
            upstream_secret_arn="",
            pull_config=None,
            push_config=None,
        ),
        service=ServiceSettings(log_level="info"),
        storage=StorageSettings(
            provider="aws",
            endpoint="",
            access_key_id="",
            secret_access_key=None,
            source_bucket="knative-lambda-stg-fusion-modules-tmp",
            context_bucket="knative-lambda-stg-context-tmp",
            state_bucket="knative-lambda-stg-state",
            kms_key_arn="",
            context_days=7,
            version_days=30,
            protect=True,
        ),
        rabbitmq=RabbitmqSettings(
            cluster="rabbitmq-cluster-stg",
            namespace="rabbitmq-stg",
            managed=True,
            storage_class="",
            operator_namespace="rabbitmq-system",
        ),
        secrets=SecretsSettings(
            store="", store_kind="ClusterSecretStore", prefix="knative-lambda/stg", stored=("rabbitmq",)
        ),
        tls=TlsSettings(enabled=True, only=False, issuer="", authority_namespace="cert-manager"),
    )


def test_the_local_environment_makes_no_rabbitmq_knative_or_certificates():
    local = PlatformSettings.parse({"environment": "local"})

    assert [local.rabbitmq.managed, local.knative.managed, local.tls.enabled] == [False] * 3


def test_keys_all_reach_their_settings():
    secret = object()
    names = ("storageSecretAccessKey", "gitopsToken", "gitopsAlertAddress", "registryPullConfig")
    of_registry_and_service = (
        "registryPushConfig",
        "servicePassphrase",
        "serviceApiTokens",
        "serviceSignatureKeys",
        "serviceAttestationKey",
        "functionLokiLogin",
    )
    secrets = dict.fromkeys((*names, *of_registry_and_service), secret)
    assert PlatformSettings.parse(EVERY_KEY, secrets) == PlatformSettings(
        environment="local",
        namespace="own",
        engine="automation-api",
        mesh="linkerd",
        allowed_registries=("registry.test:5000/team", "ghcr.io/owner"),
        access=AccessSettings(build_role_arn=ROLE, service_role_arn=ROLE),
        aws=AwsSettings(region="eu-west-1", account_id="123456789012", oidc_provider_arn=PROVIDER),
        builds=BuildSettings(
            executor_image="ghcr.io/owner/kaniko:1@sha256:" + "a" * 64,
            python_image="python:3.12-slim",
            nodejs_image="node:20-slim",
            go_image="golang:1.25",
            go_run_image="alpine:3",
            python_index_url="https://pypi.test/simple",
            npm_registry_url="http://npm.test:4873",
            go_proxy="https://go.test|direct",
            deadline_seconds=900,
            start_grace_seconds=600,
            reuse="service",
            requests_millicores=100,
            requests_mib=256,
            limits_millicores=1000,
            limits_mib=2048,
            third_party_limit=3,
            waiting_limit=30,
            source_place="own-first",
            packages_secret="package-credentials",
            max_files=11,
            max_file_mib=12,
            max_total_mib=13,
        ),
        delivery=DeliverySettings(
            subscriber_uri="http://127.0.0.1:1",
            broker_uri="http://broker.test",
            emits=("cdevents", "audit"),
            sink_uri="http://sink.test",
            scheduler_uri="http://scheduler.test:5000",
            dead_letter_uri="https://dead.test/letters",
            dead_letter_replay_seconds=0,
        ),
        drift=DriftSettings(checks_per_minute=12, heal=("Trigger", "ConfigMap")),
        scan=ScanSettings(
            image="registry.example/trivy:1",
            database="registry.example/trivy-db:2",
            timeout_seconds=60,
            severity="HIGH",
            ignore_unfixed=True,
            missing="allow",
        ),
        gates=GateSettings(rules='[{"name": "big", "when": {"more_than": 9}}]', expiry_seconds=60),
        functions=FunctionSettings(
            architecture="arm64",
            rollout_steps=(10, 50),
            rollout_pause_seconds=60,
            rollout_ready_seconds=120,
            prometheus_uri="http://prometheus.monitoring.svc:9090",
            loki_uri="http://loki.monitoring.svc:3100",
            loki_tenant="ops|functions",
            loki_login=secret,
            job_seconds=7200,
            job_limit=5,
            job_priority_class="low",
            third_party_job_limit=2,
            rollout_failure_percent=5,
            rollout_min_calls=50,
            rollout_watch_seconds=0,
            image_sources=("registry.test:5000/team", "ghcr.io/owner/images"),
            shared_sources=("https://github.com/team/*", "shop"),
            own_secrets=True,
            connections='{"orders-db": "postgres.data.svc:5432"}',
            domain="fn.example.com",
            public_instances="20,acme=200",
            https=("internet",),
            durable_events="function",
        ),
        identity=IdentitySettings(
            issuer="https://dex.test/",
            audience="console",
            rights='{"*": "read"}',
            sign_out="/oauth2/sign_out",
        ),
        gitops=GitopsSettings(
            enabled=True,
            namespace="flux",
            receiver="cdevents",
            token=secret,
            lifecycle_resources=(
                FluxResource(kind="Kustomization", name="one"),
                FluxResource(kind="OCIRepository", name="two", namespace="flux"),
            ),
            security_resources=(FluxResource(kind="HelmRelease", name="three"),),
            image="registry.test:5000/team/functions",
            image_secret="pull",
            alert_type="slack",
            alert_address=secret,
        ),
        neighbours=NeighbourSettings(
            serving_namespace="serving",
            ingress_namespace="gateways",
            monitoring_namespace="prom",
            notifi_namespace="alerts",
            api_server_cidr="10.0.0.1/32",
        ),
        observability=ObservabilitySettings(
            enabled=True,
            labels=(("release", "kps"), ("a.b/c", "d")),
            dashboard_labels=(("dashboards", "1"),),
            runbook_url="https://wiki.test/runbook",
            availability_percent=99.95,
            build_seconds=120,
            dead_letters=9,
            otlp_endpoint="http://alloy.observability.svc:4317",
            trace_ratio=0.1,
        ),
        quota=QuotaSettings(
            requests_cores=1,
            requests_gib=2,
            limits_cores=3,
            limits_gib=4,
            pods=5,
            functions=6,
            builds=7,
            volume_claims=8,
        ),
        registry=RegistrySettings(
            provider="oci",
            address="registry.test:5000",
            repository="team/functions",
            cache_repository="team/layers",
            service_repository="team/service",
            push_address="registry.images.svc.cluster.local:5000",
            insecure=True,
            kms_key_arn=KEY,
            retention_days=45,
            cache_days=2,
            immutable=False,
            upstream_secret_arn=UPSTREAM_SECRET,
            pull_config=secret,
            push_config=secret,
        ),
        service=ServiceSettings(
            image="ghcr.io/owner/service:1",
            replicas=2,
            max_replicas=4,
            requests_millicores=10,
            requests_mib=20,
            limits_millicores=30,
            limits_mib=40,
            log_level="error",
            passphrase=secret,
            api_tokens=secret,
            signature_keys=secret,
            attestation_key=secret,
            console=True,
            signed_paths=("/", "/events"),
            webhook_origins=("a.test", "b.test"),
            source_rate=5,
            source_burst=6,
        ),
        knative=KnativeSettings(
            managed=True,
            ingress="istio",
            eventing_namespace="events",
            untagged_registries=("registry.test:5000",),
            issuer="letsencrypt",
        ),
        rabbitmq=RabbitmqSettings(
            cluster="rabbit",
            namespace="rabbits",
            managed=True,
            storage_class="fast",
            operator_namespace="rabbit-operators",
        ),
        secrets=SecretsSettings(
            store="vault",
            store_kind="SecretStore",
            prefix="team/dev",
            stored=("storage", "state", "registry"),
        ),
        tls=TlsSettings(enabled=True, only=True, issuer="company", authority_namespace="certificates"),
        storage=StorageSettings(
            provider="s3-compatible",
            endpoint="http://minio.storage.svc:9000",
            region="fr-par",
            path_style=False,
            access_key_id="key",
            secret_access_key=secret,
            source_bucket="code",
            context_bucket="contexts",
            state_bucket="states",
            kms_key_arn=KEY,
            context_days=3,
            version_days=4,
            protect=True,
        ),
    )
    # Those two do not go with others.
    assert {*EVERY_KEY, *secrets, "gitopsTokenSecret", "tlsClientCertificates"} == KEYS.keys()


def test_mistakes_are_reported_all_at_once():
    with pytest.raises(SettingsError) as refused:
        PlatformSettings.parse({"environment": "x", "subscriberUri": "y", "quotaPods": "z", "colour": "red"})
    with pytest.raises(SettingsError) as across:
        PlatformSettings.parse({"environment": "dev", "quotaLimitsGib": "1", "storageAccessKeyId": "k"})

    assert [problem.split(" is ")[0] for problem in refused.value.problems] == [
        "colour",
        "environment",
        "subscriberUri",
        "quotaPods",
    ]
    assert [problem.split(" ")[0] for problem in across.value.problems] == [
        "quotaRequestsGib",
        "storageAccessKeyId",
        "awsAccountId",
    ]


def test_the_running_programs_configuration_is_read_with_its_secret():
    config = {
        "knative-lambda:environment": "local",
        "knative-lambda:storageAccessKeyId": "key",
        "knative-lambda:storageSecretAccessKey": "very-secret",
        "kubernetes:context": "not-ours",
    }
    seen = []

    def program():
        settings = PlatformSettings.from_config(pulumi.Config("knative-lambda"))
        assert "very-secret" not in repr(settings)
        settings.storage.secret_access_key.apply(seen.append)

    declare(program, config, secrets=["knative-lambda:storageSecretAccessKey"])

    assert seen == ["very-secret"]


def test_an_unknown_key_of_the_running_program_is_refused():
    def program():
        PlatformSettings.from_config(pulumi.Config("knative-lambda"))

    with pytest.raises(SettingsError, match="colour is no key"):
        declare(program, {"knative-lambda:environment": "dev", "knative-lambda:colour": "red"})


def test_a_secret_of_the_running_program_that_is_in_plain_text_is_refused_without_being_told():
    def program():
        PlatformSettings.from_config(pulumi.Config("knative-lambda"))

    with pytest.raises(SettingsError, match="storageSecretAccessKey is in plain text") as refused:
        declare(
            program,
            {
                "knative-lambda:environment": "dev",
                "knative-lambda:storageAccessKeyId": "key",
                "knative-lambda:storageSecretAccessKey": "very-secret",
            },
        )

    assert "very-secret" not in str(refused.value)


def test_contradicting_keys_are_reported_beside_a_wrong_environment():
    with pytest.raises(SettingsError) as refused:
        PlatformSettings.parse(
            {
                "environment": "staging",
                "gitopsEnabled": "true",
                "quotaRequestsCores": "9",
                "quotaLimitsCores": "8",
                "storageAccessKeyId": "key",
            }
        )

    assert [problem.split()[0] for problem in refused.value.problems] == [
        "environment",
        "gitopsEnabled",
        "quotaRequestsCores",
        "storageAccessKeyId",
    ]


def test_functions_images_may_be_used_wherever_they_are():
    assert "ghcr.io" in parse(registryAddress="ghcr.io").allowed_registries
    assert parse(
        registryAddress="ghcr.io",
        registryRepository="team/functions",
        registryServiceRepository="team/service",
        buildExecutorImage="ghcr.io/team/kaniko:1",
        allowedRegistries="ghcr.io/team,gcr.io/knative-releases",
    ).allowed_registries == ("ghcr.io/team", "gcr.io/knative-releases")


@pytest.mark.parametrize(
    ("values", "problem"),
    [
        pytest.param(
            {"environment": "staging"}, "environment is 'staging': set it to one of", id="environment"
        ),
        pytest.param(
            {"engine": "terraform"},
            "engine is 'terraform': set it to one of embedded, automation-api",
            id="engine",
        ),
        pytest.param(
            {"functionImageSources": "mirror.test/team"},
            "allowedRegistries is .*, which leaves out functionImageSources mirror.test/team: add it",
            id="image-sources-not-allowed",
        ),
        pytest.param(
            {"allowedRegistries": "a:70000"},
            "'a:70000' is not a registry",
            id="registry-port",
        ),
        pytest.param(
            {"serviceImage": "ghcr.io/own/service:1"},
            "leaves out serviceImage ghcr.io/own/service:1: add its registry, or move",
            id="image-of-a-foreign-registry",
        ),
        pytest.param(
            {"allowedRegistries": "ghcr.io,https://x"},
            "'https://x' is not a registry: give host",
            id="registry",
        ),
        pytest.param(
            {"scanSeverity": "HIGH", "allowedRegistries": "registry.test"},
            "leaves out scanImage ghcr.io/aquasecurity/trivy",
            id="policy-without-the-scanners-registry",
        ),
        pytest.param(
            {"mesh": "consul"},
            "mesh is 'consul': set it to one of istio, linkerd",
            id="unknown-mesh",
        ),
        pytest.param(
            {"colour": "red"},
            "colour is no key of this project: stacks/R",
            id="unknown",
        ),
        pytest.param(
            {"quotaPod": "1"},
            r"quotaPod is no key of this project \(did you mean quotaPods",
            id="misspelt",
        ),
        pytest.param(
            {"storageSecretAccessKey": ""},
            "storageSecretAccessKey is in plain text: set it with `pulumi config set --secret",
            id="plain-secret",
        ),
        pytest.param(
            {"allowedRegistries": "ghcr.io"},
            "allowedRegistries is 'ghcr.io', which leaves out .* in .*/knative-lambdas-dev: add",
            id="refused-images",
        ),
        pytest.param(
            {
                "registryAddress": "ghcr.io",
                "registryRepository": "teams/f",
                "allowedRegistries": "ghcr.io/team",
            },
            "in ghcr.io/teams/f: add ghcr.io",
            id="other-team",
        ),
    ],
)
def test_a_wrong_value_is_refused_with_what_is_allowed(values, problem):
    with pytest.raises(SettingsError, match=problem):
        parse(**values)


def test_a_list_may_be_written_as_yaml_has_lists():
    given = {"environment": "local", "allowedRegistries": '["ghcr.io/team", "gcr.io"]'}

    assert PlatformSettings.parse(given).allowed_registries == ("ghcr.io/team", "gcr.io")


@pytest.mark.parametrize("text", ['["a", 1]', "[a", '[["a"]]'])
def test_lists_that_cannot_be_read_are_refused_as_they_are_written(text):
    with pytest.raises(SettingsError) as refused:
        PlatformSettings.parse({"environment": "dev", "allowedRegistries": text})

    assert f"allowedRegistries is {text!r}" in str(refused.value)


def test_mistakes_are_errors_that_pulumi_shows_without_a_trace():
    with pytest.raises(
        pulumi.RunError, match="stack configuration:\n- environment is not set: set it to one of local, dev,"
    ):
        PlatformSettings.parse({})
