"""The automation service as it is declared, and what its program reads of that."""

from operator import attrgetter

import pytest

from automation.events.configuration import RolloutPolicy
from components.manifests.metadata import platform_labels
from components.manifests.service import VERSION_LABEL
from components.version import VERSION
from service.settings import read
from tests.components.declaring import environment, having
from tests.components.examples import ECR
from tests.components.facts import RESTRICTED, at, labels, secret_at, that, variables


def given(made):
    """Return the service's variables; those from Secrets are `secret/key`."""

    def elsewhere(source):
        return "{name}/{key}".format(**source["secretKeyRef"]) if "secretKeyRef" in source else "ns"

    return variables(made.pod("service")["containers"][0], elsewhere)


def test_a_pod_is_restricted_probed_and_has_but_a_folder_for_files_that_pass():
    made = having("namespace", "gitopsEnabled")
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
        volumes * name: [tmp, tls]
        volumes tmp emptyDir: {{sizeLimit: 3Gi}}
    """)
    grace = made.pod("service")["terminationGracePeriodSeconds"]
    assert grace > read(given(made)).http.shutdown_grace_seconds
    assert "service-state" not in made
    assert "secretKeyRef" not in str(made.pod("service"))


def test_versions_are_spread_over_zones_and_nodes_and_replaced_without_a_gap():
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
def test_the_service_has_the_contracts_size_or_the_stacks(name, requests, limits, replicas, spare):
    """With an autoscaler no number of replicas is named: each update would reset it."""
    own = {"serviceReplicas": "4", "serviceRequestsMib": "600", "serviceLimitsMib": "2000"}
    made = having(**own) if name == "own" else environment(name)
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
def test_the_service_scales_by_cpu_and_by_memory_long_before_pods_are_killed(name, fewest, most, cpu):
    that(environment(name)["service-autoscaler"]["spec"]).has(f"""
        scaleTargetRef name: {environment(name)["service-deployment"]["metadata"]["name"]}
        minReplicas: {fewest}
        maxReplicas: {most}
        metrics * resource name: [cpu, memory]
        metrics * resource target averageUtilization: [{cpu}, 100]
    """)


def test_the_service_is_what_triggers_deliver_to_and_tls_adds_a_port_and_a_certificate():
    plain, secure = having(tlsEnabled="false"), environment()
    http = read(given(secure)).http
    assert secure.outputs["platform-service"] == {"service_name": "knative-lambda-builder"}
    that(secure).has(f"""
        service-service metadata name: knative-lambda-builder
        service-service spec selector: {labels("service")}
        service-service spec ports * port: [80, 8081, 8082, 443]
        service-service spec ports * targetPort: [http, durable, broker, https]
        service-deployment spec template spec containers 0 ports * name: [http, durable, broker, https]
        service-deployment spec template spec containers 0 ports * containerPort: [8080, 8081, 8082, 8443]
    """)
    template = secure.inputs("platform-service-deployment")["spec"]["template"]
    assert template["metadata"]["labels"] == platform_labels("service") | {VERSION_LABEL: VERSION}
    assert (http.port, http.durable_port, http.broker_port, http.tls.port) == (8080, 8081, 8082, 8443)
    assert secret_at(secure.pod("service"), http.tls.key)["secretName"] == "knative-lambda-builder-tls"
    assert (http.tls.certificate.name, http.tls.key.name) == ("tls.crt", "tls.key")
    that(plain).has("service-service spec ports * port: [80, 8081, 8082]")
    assert read(given(plain)).http.tls is None


@pytest.mark.parametrize(
    ("role", "secret", "setting"),
    [
        ("tokens", "knative-lambda-api-tokens", "http.api_tokens_file"),
        ("signature-keys", "knative-lambda-signature-keys", "http.signatures.keys_file"),
        ("attestation-key", "knative-lambda-attestation-key", "automation.attestation_key_file"),
        ("loki-login", "knative-lambda-loki", "automation.loki_login_file"),
    ],
)
def test_a_secret_is_a_file_where_the_service_looks_for_it_that_only_its_group_reads(role, secret, setting):
    made = having("serviceApiTokens", "serviceSignatureKeys", "serviceAttestationKey", "functionLokiLogin")
    file, declared = attrgetter(setting)(read(given(made))), made[f"service-{role}"]
    assert made.is_secret(f"platform-service-{role}")
    assert secret_at(made.pod("service"), file) == {"secretName": secret, "defaultMode": 0o440}
    assert (declared["metadata"]["name"], [*declared["stringData"]]) == (secret, [file.name])


def test_the_passphrase_is_a_secret_that_only_a_secret_holds():
    made = having(servicePassphrase="open sesame")
    assert made["service-state"]["stringData"] == {"passphrase": "open sesame"}
    assert made.is_secret("platform-service-state")
    assert made.requests["platform-service-state"].additionalSecretOutputs == ["data", "stringData"]
    assert "open sesame" not in str(made["service-deployment"])


@pytest.mark.parametrize(("name", "builds"), [("dev", 5), ("stg", 10), ("prd", 20)])
def test_an_environments_defaults_start_the_service(name, builds):
    automation = read(given(environment(name))).automation
    that(environment(name).pod("service")).has(f"containers 0 image: {automation.monitor_image}")
    that(vars(automation)).has(f"""
        namespace: ns
        backend_url: s3://knative-lambda-{name}-state?region=us-west-2
        registry: {ECR}
        repository: knative-lambdas-{name}
        source_bucket: knative-lambda-{name}-fusion-modules-tmp
        monitor_image: {ECR}/knative-lambda-builder-{name}:{name}-latest
        build_limit: {builds}
        access_key_id: ""
    """)
    assert automation.delivery.emits == ("lifecycle", "alerts", "audit")


def test_keys_of_rollouts_images_scheduler_and_identities_reach_the_service():
    made = having("identityIssuer", "functionImageSources", functionRolloutSteps="[10, 50]")
    automation = read(given(made)).automation
    assert automation.rollout == RolloutPolicy(steps=(10, 50), pause_seconds=60, ready_within_seconds=120)
    assert automation.delivery.scheduler_uri == "http://notifi-scheduler.notifi.svc.cluster.local:5000"
    assert automation.functions.image_sources == ("ghcr.io/osscontainertools/samples",)
    that(given(made)).has("""
        IDENTITY_ISSUER: https://dex.auth.svc.cluster.local:5556
        IDENTITY_AUDIENCE: console
        IDENTITY_RIGHTS: '{"platform-team": "deploy,approve"}'
        IDENTITY_SIGN_OUT: null
    """)


def test_keys_of_storage_registry_builds_and_delivery_reach_the_service():
    made = having("storageAccessKeyId", "servicePassphrase", "sinkUri")
    told = read(given(made))
    automation = told.automation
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
    assert (told.log_level, told.http.host) == ("debug", "")
    assert told.http.signatures.paths == ("/", "/events")
    # The state's client reads the keys under the names of AWS.
    assert given(made)["AWS_ACCESS_KEY_ID"] == automation.access_key_id
    assert given(made)["AWS_SECRET_ACCESS_KEY"] == automation.secret_access_key
