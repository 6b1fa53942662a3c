"""Settings: defaults that are promises, and mistakes that are all reported at once."""

import dataclasses
from pathlib import Path

import pytest

from automation.events.configuration import FailureLimit, RolloutPolicy
from components.settings.approval_rules import GateSettings
from components.settings.builds import BuildSettings
from components.settings.delivery import DeliverySettings
from components.settings.drift import DriftSettings
from components.settings.functions import FunctionSettings
from components.settings.registry import RegistrySettings
from components.settings.scan import ScanSettings
from components.settings.storage import StorageSettings
from service.http_settings import SettingsError
from service.rate_limits import Rate
from service.settings import Settings, read

LEAST = {
    "PULUMI_BACKEND_URL": "file:///state",
    "ECR_REGISTRY": "registry.example:5000",
    "KANIKO_IMAGE": "registry.example/kaniko:v1",
    "MONITOR_IMAGE": "registry.example/monitor:v1",
}

DEFAULT_BUILD = BuildSettings(executor_image=LEAST["KANIKO_IMAGE"])
GATES = '[{"name": "big", "when": {"steps": ["delete"], "more_than": 9, "gib_above": 2}}]'
KEY = "arn:aws:kms:eu-west-1:123456789012"


def problems(**changes):
    with pytest.raises(SettingsError) as refused:
        read({**LEAST, **changes})
    return refused.value.problems


def test_settings_have_their_promised_defaults():
    settings = read(LEAST)

    assert settings.log_level == "info"
    assert settings.automation.environment == "dev"
    assert settings.automation.namespace == "knative-lambda-dev"
    assert settings.automation.source_bucket == "knative-lambda-dev-fusion-modules-tmp"
    assert settings.automation.context_bucket == "knative-lambda-dev-context-tmp"
    assert settings.automation.broker_name == "knative-lambda-broker-dev"
    assert settings.automation.storage.region == "us-west-2"
    assert settings.automation.engine == "embedded"
    assert settings.source == "io.knative.lambda/builder/knative-lambda-dev"


@pytest.mark.parametrize(
    ("said", "meant"),
    [
        ("local", "local"),
        ("dev", "dev"),
        ("stg", "stg"),
        ("staging", "stg"),
        ("prd", "prd"),
        ("PRD", "prd"),
        ("", "dev"),
    ],
)
def test_the_environment_has_a_long_and_a_short_name_and_names_the_namespace(said, meant):
    settings = read({**LEAST, "ENVIRONMENT": said})

    assert settings.automation.environment == meant
    assert settings.automation.namespace == f"knative-lambda-{meant}"


@pytest.mark.parametrize(
    ("environment", "limits"), [("local", (5, 5)), ("dev", (5, 3)), ("stg", (10, 5)), ("prd", (20, 10))]
)
def test_builds_are_limited_by_the_contracts_number_and_half_of_it_for_one_third_party(environment, limits):
    automation = read({**LEAST, "ENVIRONMENT": environment}).automation

    assert (automation.build_limit, automation.third_party_build_limit) == limits
    assert automation.waiting_build_limit == 100


def test_variables_all_reach_their_settings():
    settings = read(
        {
            "ENVIRONMENT": "stg",
            "HOST": "::1",
            "PORT": "0",
            "LOG_LEVEL": "WARNING",
            "MAX_BODY_BYTES": "4096",
            "BODY_TIMEOUT_SECONDS": "1.5",
            "REQUEST_TIMEOUT_SECONDS": "2",
            "SHUTDOWN_GRACE_SECONDS": "3",
            "API_TOKENS_FILE": "/run/tokens",
            "BUILD_RATE": "0",
            "BUILD_BURST": "7",
            "THIRD_PARTY_BUILD_RATE": "0.5",
            "THIRD_PARTY_BUILD_BURST": "1",
            "DRAIN_DELAY_SECONDS": "0",
            "NAMESPACE": "functions",
            "S3_SOURCE_BUCKET": "code",
            "S3_TMP_BUCKET": "contexts",
            "AWS_REGION": "eu-west-1",
            "S3_ENDPOINT": "http://127.0.0.1:9000",
            "S3_FORCE_PATH_STYLE": "false",
            "STORAGE_ACCESS_KEY_ID": "key",
            "STORAGE_SECRET_ACCESS_KEY": "secret",
            "STORAGE_USE_IAM": "false",
            "ECR_REGISTRY": "localhost:5001",
            "ECR_REPOSITORY": "team/functions",
            "ECR_CACHE_REPOSITORY": "team/layers",
            "ECR_TAGS_IMMUTABLE": "false",
            "ECR_RETENTION_DAYS": "30",
            "ECR_CACHE_DAYS": "5",
            "ECR_KMS_KEY_ARN": "arn:aws:kms:eu-west-1:123456789012:key/abc",
            "SCAN_IMAGE": "localhost:5001/trivy:1",
            "SCAN_BUILDS": "false",
            "SCAN_DATABASE": "localhost:5001/trivy-db:2",
            "SCAN_TIMEOUT_SECONDS": "60",
            "SCAN_SEVERITY": "HIGH",
            "SCAN_IGNORE_UNFIXED": "true",
            "SCAN_MISSING": "allow",
            "ATTESTATION_KEY_FILE": "/run/attestation-key",
            "SOURCE_MAX_FILES": "7",
            "SOURCE_MAX_FILE_BYTES": "8",
            "SOURCE_MAX_TOTAL_BYTES": "9",
            "REGISTRY_PULL_SECRET": "pull",
            "REGISTRY_PUSH_SECRET": "push",
            "REGISTRY_PUSH_ADDRESS": "registry.images.svc:5000",
            "REGISTRY_INSECURE": "true",
            "REGISTRY_LOGIN_FILE": "/run/config.json",
            "BUILD_START_GRACE_SECONDS": "90",
            "BUILD_REQUESTS_MILLICORES": "100",
            "BUILD_REQUESTS_MIB": "200",
            "BUILD_LIMITS_MILLICORES": "300",
            "BUILD_LIMITS_MIB": "400",
            "BROKER_URL": "http://127.0.0.1:8082/ns/broker",
            "BROKER_NAME": "broker",
            "EMIT_EVENTS": "audit",
            "K_SINK": "http://127.0.0.1:8082/sink",
            "SCHEDULER_URL": "http://127.0.0.1:5000",
            "REFUSED_EVENTS_URL": "http://127.0.0.1:8082/refused",
            "FUNCTION_TRIGGERS": "false",
            "FUNCTION_REPORT_REFUSED": "true",
            "PULUMI_BACKEND_URL": "s3://state",
            "PULUMI_CONFIG_PASSPHRASE": "open sesame",
            "PULUMI_ENGINE": "automation-api",
            "KUBECONFIG": "/home/me/kube config",
            "KANIKO_IMAGE": "kaniko",
            "FUNCTION_ARCHITECTURE": "arm64",
            "MONITOR_IMAGE": "monitor:1",
            "PYTHON_BASE_IMAGE": "python:3.11",
            "NODE_BASE_IMAGE": "node:20",
            "GO_BASE_IMAGE": "golang:1.24",
            "GO_RUN_IMAGE": "scratch",
            "PYTHON_INDEX_URL": "https://pypi.test/simple/",
            "NPM_REGISTRY_URL": "http://npm.test:4873",
            "GO_PROXY": "https://proxy.test,direct",
            "BUILD_DEADLINE_SECONDS": "600",
            "MAX_CONCURRENT_JOBS": "7",
            "THIRD_PARTY_MAX_CONCURRENT_JOBS": "0",
            "MAX_WAITING_JOBS": "9",
            "CLOSED_URL": "http://rabbitmq.test:15672",
            "FUNCTION_URL": "http://{name}.{namespace}.localhost:8081",
            "DURABLE_URL": "http://service.test:8081",
            "START_EVENTS_URL": "http://service.test:8082/start-events",
            "PARSER_TIMEOUT_SECONDS": "10",
            "FUNCTION_LOG_LEVEL": "debug",
            "FUNCTION_OTLP_ENDPOINT": "http://collector.test:4318",
            "FUNCTION_TRACE_RATIO": "0.5",
            "ROLLOUT_STEPS": "10,50",
            "ROLLOUT_PAUSE_SECONDS": "60",
            "ROLLOUT_READY_SECONDS": "120",
            "PROMETHEUS_URL": "http://prometheus.test:9090",
            "LOKI_URL": "http://loki.test:3100",
            "LOKI_TENANT": "ops",
            "LOKI_LOGIN_FILE": "/run/loki-login",
            "FUNCTION_JOB_SECONDS": "7200",
            "FUNCTION_JOB_LIMIT": "5",
            "FUNCTION_JOB_PRIORITY_CLASS": "low",
            "FUNCTION_THIRD_PARTY_JOB_LIMIT": "2",
            "ROLLOUT_FAILURE_PERCENT": "5",
            "ROLLOUT_MIN_CALLS": "50",
            "ROLLOUT_WATCH_SECONDS": "0",
            "FUNCTION_IMAGE_SOURCES": "mirror.test/team,localhost:5002",
            "FUNCTION_OWN_SECRETS": "true",
            "FUNCTION_SHARED_SOURCES": "shop,https://github.com/*",
            "SOURCE_PLACE": "own",
            "BUILD_PACKAGES_SECRET": "package-credentials",
            "FUNCTIONS_PROJECT": "project",
            "RUNTIMES_FOLDER": "/runtimes",
            "WORKERS": "4",
            "QUEUE_LIMIT": "50",
            "GATE_RULES": GATES,
            "GATE_EXPIRY_SECONDS": "60",
            "DRIFT_CHECKS_PER_MINUTE": "12",
            "DRIFT_HEAL": "Trigger,ConfigMap",
            "PATH": "ignored",
        }
    )
    http, automation = settings.http, settings.automation

    assert (http.host, http.port, http.max_body_bytes, settings.log_level) == ("::1", 0, 4096, "warn")
    assert (http.body_timeout_seconds, http.request_timeout_seconds) == (1.5, 2)
    assert (http.build_rate, http.third_party_build_rate) == (Rate(0, 7), Rate(0.5, 1))
    assert http.api_tokens_file == Path("/run/tokens")
    assert (http.shutdown_grace_seconds, http.drain_delay_seconds) == (3, 0)
    found = {field.name: getattr(automation, field.name) for field in dataclasses.fields(automation)}
    found = {name: one if dataclasses.is_dataclass(one) else str(one) for name, one in found.items()}
    assert found == {
        "environment": "stg",
        "backend_url": "s3://state",
        "passphrase": "open sesame",
        "engine": "automation-api",
        "project": "project",
        "kubeconfig": "/home/me/kube config",
        "namespace": "functions",
        "registry": "localhost:5001",
        "repository": "team/functions",
        "cache_repository": "team/layers",
        "registry_options": RegistrySettings(
            push_address="registry.images.svc:5000",
            insecure=True,
            immutable=False,
            retention_days=30,
            cache_days=5,
        ),
        "registry_kms_key_arn": "arn:aws:kms:eu-west-1:123456789012:key/abc",
        "scans": ScanSettings(
            image="localhost:5001/trivy:1",
            builds=False,
            database="localhost:5001/trivy-db:2",
            timeout_seconds=60,
            severity="HIGH",
            ignore_unfixed=True,
            missing="allow",
        ),
        "attestation_key_file": "/run/attestation-key",
        "loki_login_file": "/run/loki-login",
        "source_max_file_bytes": "8",
        "source_max_total_bytes": "9",
        "pull_secret": "pull",
        "push_secret": "push",
        "registry_login_file": "/run/config.json",
        "monitor_image": "monitor:1",
        "rollout": RolloutPolicy(
            steps=(10, 50),
            pause_seconds=60,
            ready_within_seconds=120,
            failures=FailureLimit(percent=5, min_calls=50, watch_seconds=0),
        ),
        "functions": FunctionSettings(
            architecture="arm64",
            rollout_steps=(10, 50),
            rollout_pause_seconds=60,
            rollout_ready_seconds=120,
            prometheus_uri="http://prometheus.test:9090",
            loki_uri="http://loki.test:3100",
            loki_tenant="ops",
            rollout_failure_percent=5,
            rollout_min_calls=50,
            rollout_watch_seconds=0,
            image_sources=("mirror.test/team", "localhost:5002"),
            job_seconds=7200,
            job_limit=5,
            job_priority_class="low",
            third_party_job_limit=2,
            shared_sources=("shop", "https://github.com/*"),
            own_secrets=True,
        ),
        "build": BuildSettings(
            executor_image="kaniko",
            python_image="python:3.11",
            nodejs_image="node:20",
            go_image="golang:1.24",
            go_run_image="scratch",
            python_index_url="https://pypi.test/simple/",
            npm_registry_url="http://npm.test:4873",
            go_proxy="https://proxy.test,direct",
            packages_secret="package-credentials",
            deadline_seconds=600,
            start_grace_seconds=90,
            requests_millicores=100,
            requests_mib=200,
            limits_millicores=300,
            limits_mib=400,
            third_party_limit=0,
            waiting_limit=9,
            source_place="own",
            max_files=7,
        ),
        "build_limit": "7",
        "third_party_build_limit": "0",
        "waiting_build_limit": "9",
        "storage": StorageSettings(region="eu-west-1", endpoint="http://127.0.0.1:9000", path_style=False),
        "access_key_id": "key",
        "secret_access_key": "secret",
        "source_bucket": "code",
        "context_bucket": "contexts",
        "broker_name": "broker",
        "delivery": DeliverySettings(
            broker_uri="http://127.0.0.1:8082/ns/broker",
            emits=("audit",),
            sink_uri="http://127.0.0.1:8082/sink",
            scheduler_uri="http://127.0.0.1:5000",
        ),
        "refused_events_url": "http://127.0.0.1:8082/refused",
        "closed_url": "http://rabbitmq.test:15672",
        "triggers": "False",
        "function_report_refused": "True",
        "function_url": "http://{name}.{namespace}.localhost:8081",
        "durable_url": "http://service.test:8081",
        "start_events_url": "http://service.test:8082/start-events",
        "call_seconds": "1.9",
        "function_timeout_seconds": "10",
        "function_log_level": "debug",
        "function_otlp_endpoint": "http://collector.test:4318",
        "function_trace_ratio": "0.5",
        "gates": GateSettings(rules=GATES, expiry_seconds=60),
        "drift": DriftSettings(checks_per_minute=12, heal=("Trigger", "ConfigMap")),
        "runtimes_folder": "/runtimes",
        "workers": "4",
        "queue_limit": "50",
    }


def test_mistakes_in_gate_rules_are_reported_together():
    (problem,) = problems(GATE_RULES='[{"name": "Big", "when": {"kind": "Job"}}]')

    assert problem.startswith("GATE_RULES: ")
    assert "; rule 1: name is 'Big': give" in problem
    assert problem.endswith(
        "; rule 1: 'kind' means nothing; allowed: steps, kinds, functions, more_than, runs_above, rights, "
        "cores_above, gib_above, monthly_usd_above"
    )


@pytest.mark.parametrize(
    ("changes", "hint"),
    [
        ({"STORAGE_ACCESS_KEY_ID": "k"}, "set both or none"),
        ({"STORAGE_SECRET_ACCESS_KEY": "hush-hush"}, "set both or none"),
        ({"STORAGE_USE_IAM": "false"}, "false needs them"),
        (
            {
                "STORAGE_USE_IAM": "true",
                "STORAGE_ACCESS_KEY_ID": "k",
                "STORAGE_SECRET_ACCESS_KEY": "hush-hush",
            },
            "true excludes storage keys",
        ),
    ],
)
def test_storage_credentials_have_to_make_sense_together(changes, hint):
    (problem,) = problems(**changes)

    assert hint in problem
    assert "hush-hush" not in problem


def test_secrets_are_not_shown():
    settings = read(
        {
            **LEAST,
            "STORAGE_ACCESS_KEY_ID": "k",
            "STORAGE_SECRET_ACCESS_KEY": "hush-hush",
            "PULUMI_CONFIG_PASSPHRASE": "open sesame",
        }
    )

    assert isinstance(settings, Settings)
    assert "hush-hush" not in repr(settings)
    assert "open sesame" not in repr(settings)


def test_settings_cannot_be_changed():
    with pytest.raises(dataclasses.FrozenInstanceError):
        read(LEAST).log_level = "debug"
