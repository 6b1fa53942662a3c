"""Tests the declaration of the control plane and the settings that it reads."""

from operator import attrgetter

import pytest

from automation.events.configuration import RolloutPolicy
from components.constants.version import VERSION
from components.manifests.metadata import platform_labels
from components.manifests.service import VERSION_LABEL
from service.config.settings import read
from tests.components.examples import ECR
from tests.components.manifest_assertions import RESTRICTED, at, labels, secret_at, that, variables
from tests.components.pulumi_mocks import environment, environment_with


def service_env(declared):
    """Return the service's variables; those from Secrets are `secret/key`."""

    def format_reference(source):
        return "{name}/{key}".format(**source["secretKeyRef"]) if "secretKeyRef" in source else "ns"

    return variables(declared.pod("service")["containers"][0], format_reference)


def test_pod_is_restricted_and_has_probes():
    made = environment_with("namespace", "gitopsEnabled")
    that(made.pod("service")).has(f"""
        serviceAccountName: knative-lambda-builder
        securityContext:
            {{fsGroup: 1000, runAsNonRoot: true, runAsUser: 1000, seccompProfile: {{type: RuntimeDefault}}}}
        containers * securityContext: [{RESTRICTED}]
        containers 0 livenessProbe httpGet path: /health
        containers 0 livenessProbe initialDelaySeconds: 30
        containers 0 livenessProbe periodSeconds: 10
        containers 0 readinessProbe httpGet path: /ready
        containers 0 readinessProbe initialDelaySeconds: 10
        containers 0 readinessProbe periodSeconds: 5
        containers 0 volumeMounts tmp mountPath: /tmp
        volumes * name: [tmp, tokens, tls]
        volumes tmp emptyDir: {{sizeLimit: 3Gi}}
    """)
    grace = made.pod("service")["terminationGracePeriodSeconds"]
    assert grace > read(service_env(made)).http.shutdown_grace_seconds
    assert "service-state" not in made
    assert "secretKeyRef" not in str(made.pod("service"))


def test_pods_are_spread_and_roll_without_downtime():
    spec = environment("prd")["service-deployment"]["spec"]
    assert spec["strategy"]["rollingUpdate"] == {"maxSurge": 1, "maxUnavailable": 0}
    that(environment("prd").pod("service")).has("""
        topologySpreadConstraints * topologyKey: [topology.kubernetes.io/zone, kubernetes.io/hostname]
        topologySpreadConstraints * whenUnsatisfiable: [ScheduleAnyway, ScheduleAnyway]
    """)


@pytest.mark.parametrize(
    ("name", "requests", "limits", "replicas", "spare"),
    [
        ("dev", "{cpu: 250m, memory: 512Mi}", "{cpu: 500m, memory: 1024Mi}", 1, None),
        ("stg", "{cpu: 500m, memory: 1024Mi}", "{cpu: 1000m, memory: 2048Mi}", None, 1),
        ("prd", "{cpu: 1000m, memory: 2048Mi}", "{cpu: 2000m, memory: 4096Mi}", None, 2),
        ("own", "{cpu: 250m, memory: 600Mi}", "{cpu: 500m, memory: 2000Mi}", 4, 3),
    ],
)
def test_service_size_follows_defaults_or_config(name, requests, limits, replicas, spare):
    """With an autoscaler, replicas is omitted because each update would reset it."""
    overrides = {"serviceReplicas": "4", "serviceRequestsMib": "600", "serviceLimitsMib": "2000"}
    made = environment_with(**overrides) if name == "own" else environment(name)
    that(made.pod("service")).has(f"containers 0 resources: {{requests: {requests}, limits: {limits}}}")
    assert made["service-deployment"]["spec"].get("replicas") == replicas
    assert ("service-autoscaler" in made) == (not replicas)
    assert ("service-disruption" in made) == (bool(spare))
    if spare:
        that(made["service-disruption"]["spec"]).has(f"""
            minAvailable: {spare}
            selector matchLabels: {labels("service")}
        """)


@pytest.mark.parametrize(("name", "fewest", "most", "cpu"), [("stg", 2, 5, 70), ("prd", 3, 10, 60)])
def test_service_scales_on_cpu_and_memory(name, fewest, most, cpu):
    that(environment(name)["service-autoscaler"]["spec"]).has(f"""
        scaleTargetRef name: {environment(name)["service-deployment"]["metadata"]["name"]}
        minReplicas: {fewest}
        maxReplicas: {most}
        metrics * resource name: [cpu, memory]
        metrics * resource target averageUtilization: [{cpu}, 100]
    """)


def test_service_ports_with_and_without_tls():
    plain, secure = environment_with(tlsEnabled="false"), environment()
    http = read(service_env(secure)).http
    assert secure.outputs["platform-service"] == {"service_name": "knative-lambda-builder"}
    that(secure).has(f"""
        service-service metadata name: knative-lambda-builder
        service-service spec selector: {labels("service")}
        service-service spec ports * port: [80, 8081, 8082, 443, 8083]
        service-service spec ports * targetPort: [http, durable, broker, https, api]
        service-deployment spec template spec containers 0 ports * name: [http, durable, broker, https, api]
        service-deployment spec template spec containers 0 ports * containerPort:
            [8080, 8081, 8082, 8443, 8083]
    """)
    template = secure.inputs("platform-service-deployment")["spec"]["template"]
    assert template["metadata"]["labels"] == platform_labels("service") | {VERSION_LABEL: VERSION}
    assert (http.port, http.durable_port, http.broker_port, http.tls.port) == (8080, 8081, 8082, 8443)
    assert secret_at(secure.pod("service"), http.tls.key)["secretName"] == "knative-lambda-builder-tls"
    assert (http.tls.certificate.name, http.tls.key.name) == ("tls.crt", "tls.key")
    assert 443 not in [port["port"] for port in plain["service-service"]["spec"]["ports"]]
    assert read(service_env(plain)).http.tls is None


@pytest.mark.parametrize(
    ("role", "secret", "setting"),
    [
        ("tokens", "knative-lambda-api-tokens", "http.api_tokens_file"),
        ("signature-keys", "knative-lambda-signature-keys", "http.signatures.keys_file"),
        ("attestation-key", "knative-lambda-attestation-key", "automation.attestation_key_file"),
        ("outcome-key", "knative-lambda-outcome-key", "automation.outcome_key_file"),
        ("loki-login", "knative-lambda-loki", "automation.loki_login_file"),
    ],
)
def test_secret_is_mounted_group_readable(role, secret, setting):
    made = environment_with(
        "serviceApiTokens", "serviceSignatureKeys", "serviceAttestationKey", "functionLokiLogin"
    )
    file, declared = attrgetter(setting)(read(service_env(made))), made[f"service-{role}"]
    assert made.is_secret(f"platform-service-{role}")
    assert secret_at(made.pod("service"), file) == {"secretName": secret, "defaultMode": 0o440}
    assert (declared["metadata"]["name"], [*declared["stringData"]]) == (secret, [file.name])


def test_passphrase_is_stored_only_in_secret():
    made = environment_with(servicePassphrase="open sesame")
    assert made["service-state"]["stringData"] == {"passphrase": "open sesame"}
    assert made.is_secret("platform-service-state")
    assert made.requests["platform-service-state"].additionalSecretOutputs == ["data", "stringData"]
    assert "open sesame" not in str(made["service-deployment"])


@pytest.mark.parametrize(("name", "builds"), [("dev", 5), ("stg", 10), ("prd", 20)])
def test_environment_defaults_are_valid_settings(name, builds):
    automation = read(service_env(environment(name))).automation
    that(environment(name).pod("service")).has(f"containers 0 image: {automation.monitor_image}")
    that(vars(automation)).has(f"""
        namespace: ns
        backend_url: s3://knative-lambda-{name}-state?region=us-west-2
        registry: {ECR}
        repository: knative-lambdas-{name}
        source_bucket: knative-lambda-{name}-fusion-modules-tmp
        build_limit: {builds}
        access_key_id: ""
    """)
    assert automation.monitor_image.startswith(f"{ECR}/knative-lambda-builder-{name}:{VERSION}-")
    assert automation.delivery.emits == ("lifecycle", "alerts", "audit")


def test_rollout_image_scheduler_identity_keys_reach_service():
    made = environment_with("identityIssuer", "functionImageSources", functionRolloutSteps="[10, 50]")
    automation = read(service_env(made)).automation
    assert automation.rollout == RolloutPolicy(steps=(10, 50), pause_seconds=60, ready_within_seconds=120)
    assert automation.delivery.scheduler_uri == "http://notifi-scheduler.notifi.svc.cluster.local:5000"
    assert automation.functions.image_sources == ("ghcr.io/osscontainertools/samples",)
    that(service_env(made)).has("""
        IDENTITY_ISSUER: https://dex.auth.svc.cluster.local:5556
        IDENTITY_AUDIENCE: console
        IDENTITY_RIGHTS: '{"platform-team": "deploy,approve"}'
        IDENTITY_SIGN_OUT: null
    """)


def test_notifi_namespace_reaches_service_only_on_request():
    for key in ("schedulerUri", "notifiNamespace"):
        assert "FUNCTION_NOTIFI_NAMESPACE" not in service_env(environment_with(key))
    variables = service_env(environment(notifiVariables="true", notifiNamespace="chain"))
    assert read(variables).automation.function_notifi_namespace == "chain"


def test_storage_registry_build_delivery_keys_reach_service():
    made = environment_with("storageAccessKeyId", "servicePassphrase", "sinkUri")
    settings = read(service_env(made))
    automation = settings.automation
    that(vars(automation)).has("""
        environment: dev
        engine: automation-api
        broker_name: knative-lambda-broker-dev
        cache_repository: knative-lambdas-dev-cache
        context_bucket: knative-lambda-dev-context-tmp
        pull_secret: knative-lambda-registry-pull
        push_secret: knative-lambda-registry-pull
        passphrase: knative-lambda-state/passphrase
        access_key_id: knative-lambda-storage/access-key-id
        secret_access_key: knative-lambda-storage/secret-access-key
    """)
    that(vars(automation.storage)).has("{region: auto, endpoint: https://r2.test}")
    that(vars(automation.delivery)).has("{broker_uri: http://broker.test, sink_uri: http://sink.test/$(A)}")
    assert at(made.pod("service"), "containers", "0", "env", "K_SINK", "value") == "http://sink.test/$$(A)"
    assert automation.build.executor_image == "ghcr.io/team/kaniko:1"
    assert automation.registry_options.insecure is True
    assert (settings.log_level, settings.http.host) == ("debug", "")
    assert settings.http.signatures.paths == ("/", "/events")
    # The state backend's client reads the keys from the AWS variable names.
    assert service_env(made)["AWS_ACCESS_KEY_ID"] == automation.access_key_id
    assert service_env(made)["AWS_SECRET_ACCESS_KEY"] == automation.secret_access_key
