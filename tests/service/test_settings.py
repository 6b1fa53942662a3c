"""Tests each setting's variable and default, and that all errors are reported together."""

import dataclasses
import re
from operator import attrgetter
from pathlib import Path

import pytest

from automation.events.configuration import FailureLimit
from components.manifests import variable_formats as variables
from components.settings import identity
from service.auth import tokens
from service.config.http_settings import IdentitySettings
from service.config.settings import read
from service.config.variables import SettingsError
from tests.automation.tables import cases
from tests.service.server_process import REQUIRED_VARIABLES, ROOT

BROKER = "http://knative-lambda-broker-dev-broker-ingress.knative-lambda-dev.svc.cluster.local"
SERVICE = "http://knative-lambda-builder.knative-lambda-dev.svc.cluster.local"
FUNCTIONS = "http://{name}.{namespace}.svc.cluster.local"
SIGNED = ("/events", "/cloud-events", "/cloudevents", "/build")
GATES = '[{"name": "big", "when": {"steps": ["delete"], "more_than": 9, "gib_above": 2}}]'
KMS = "arn:aws:kms:eu-west-1:123456789012"
STORAGE_KEYS = {"STORAGE_ACCESS_KEY_ID": "key", "STORAGE_SECRET_ACCESS_KEY": "hush-hush"}
IDENTITY = {
    "IDENTITY_ISSUER": "https://dex.test/",
    "IDENTITY_AUDIENCE": "console",
    "IDENTITY_RIGHTS": '{"platform-team": "deploy, approve", "*": "read"}',
    "IDENTITY_SIGN_OUT": "/oauth2/sign_out",
}
VARIABLES = [
    # Columns: variable, setting, default, another valid value, invalid text.
    ("ENVIRONMENT", "environment", "dev", "stg", "production"),
    ("HOST", "http.host", "", "::1", "a b"),
    ("PORT", "http.port", 8080, 0, "65536"),
    ("LOG_LEVEL", "log_level", "info", "warn", "loud"),
    ("MAX_BODY_BYTES", "http.max_body_bytes", 2162688, 4096, "1e3"),
    ("BODY_TIMEOUT_SECONDS", "http.body_timeout_seconds", 30, 1.5, "0"),
    ("REQUEST_TIMEOUT_SECONDS", "http.request_timeout_seconds", 30, 2, "nan"),
    ("SHUTDOWN_GRACE_SECONDS", "http.shutdown_grace_seconds", 30, 3, "soon"),
    ("API_TOKENS_FILE", "http.api_tokens_file", None, Path("/run/tokens"), None),
    ("BUILD_RATE", "http.build_rate.per_second", 50, 0, None),
    ("BUILD_BURST", "http.build_rate.burst", 100, 7, None),
    ("THIRD_PARTY_BUILD_RATE", "http.third_party_build_rate.per_second", 10, 0.5, None),
    ("THIRD_PARTY_BUILD_BURST", "http.third_party_build_rate.burst", 20, 1, None),
    ("DRAIN_DELAY_SECONDS", "http.drain_delay_seconds", 3, 0, "-1"),
    ("NAMESPACE", "namespace", "knative-lambda-dev", "functions", "Upper"),
    ("S3_SOURCE_BUCKET", "source_bucket", "knative-lambda-dev-fusion-modules-tmp", "code", ".."),
    ("S3_TMP_BUCKET", "context_bucket", "knative-lambda-dev-context-tmp", "contexts", "x"),
    ("AWS_REGION", "storage.region", "us-west-2", "eu-west-1", "us west"),
    ("S3_ENDPOINT", "storage.endpoint", "", "http://127.0.0.1:9000", "storage"),
    ("S3_FORCE_PATH_STYLE", "storage.path_style", True, False, None),
    (
        "ECR_REGISTRY",
        "registry",
        REQUIRED_VARIABLES["ECR_REGISTRY"],
        "localhost:5001",
        "https://registry.example",
    ),
    ("ECR_REPOSITORY", "repository", "knative-lambdas", "team/functions", "Upper"),
    ("ECR_CACHE_REPOSITORY", "cache_repository", "kaniko-cache", "team/layers", None),
    ("ECR_TAGS_IMMUTABLE", "registry_options.immutable", True, False, "perhaps"),
    ("ECR_RETENTION_DAYS", "registry_options.retention_days", 0, 30, "-1"),
    ("ECR_CACHE_DAYS", "registry_options.cache_days", 3, 5, "never"),
    ("ECR_KMS_KEY_ARN", "registry_kms_key_arn", "", f"{KMS}:key/abc", "key"),
    ("SCAN_IMAGE", "scans.image", "", "localhost:5001/trivy:1", None),
    ("SCAN_BUILDS", "scans.builds", True, False, None),
    ("SCAN_DATABASE", "scans.database", "", "localhost:5001/trivy-db:2", None),
    ("SCAN_TIMEOUT_SECONDS", "scans.timeout_seconds", None, 60, None),
    ("SCAN_SEVERITY", "scans.severity", "", "HIGH", None),
    ("SCAN_IGNORE_UNFIXED", "scans.ignore_unfixed", False, True, None),
    ("SCAN_MISSING", "scans.missing", "", "allow", None),
    ("ATTESTATION_KEY_FILE", "attestation_key_file", None, Path("/run/attestation-key"), None),
    ("SOURCE_MAX_FILES", "build.max_files", None, 7, "0"),
    ("SOURCE_MAX_FILE_BYTES", "source_max_file_bytes", 104857600, 8, "1G"),
    ("SOURCE_MAX_TOTAL_BYTES", "source_max_total_bytes", 268435456, 9, "2000000000"),
    ("REGISTRY_PULL_SECRET", "pull_secret", "", "pull", None),
    ("REGISTRY_PUSH_SECRET", "push_secret", "", "push", None),
    ("REGISTRY_PUSH_ADDRESS", "registry_options.push_address", "", "registry.images.svc:5000", None),
    ("REGISTRY_INSECURE", "registry_options.insecure", False, True, "maybe"),
    ("REGISTRY_INSECURE_HOSTS", "registry_options.insecure_hosts", (), ("mirror.test:5000",), "a.test/b"),
    ("REGISTRY_UNUSED_IMAGE_MINUTES", "registry_options.unused_image_minutes", None, 60, "-1"),
    ("REGISTRY_LOGIN_FILE", "registry_login_file", None, Path("/run/config.json"), None),
    ("BUILD_START_GRACE_SECONDS", "build.start_grace_seconds", 300, 90, None),
    ("BUILD_REQUESTS_MILLICORES", "build.requests_millicores", 500, 100, None),
    ("BUILD_REQUESTS_MIB", "build.requests_mib", 1024, 200, None),
    ("BUILD_LIMITS_MILLICORES", "build.limits_millicores", 2000, 300, None),
    ("BUILD_LIMITS_MIB", "build.limits_mib", 4096, 400, None),
    ("BROKER_URL", "delivery.broker_uri", BROKER, "http://b.test/ns/broker", "amqp://broker"),
    ("BROKER_NAME", "broker_name", "knative-lambda-broker-dev", "broker", "-"),
    ("EMIT_EVENTS", "delivery.emits", (), ("audit",), "lifecycle,gossip"),
    ("K_SINK", "delivery.sink_uri", BROKER, "http://b.test/sink", "amqp://sink"),
    ("OUTCOME_CALLBACK_URL", "delivery.outcome_callback_uri", "", "http://127.0.0.1:5000", "backend:5000"),
    ("SCHEDULER_URL", "delivery.scheduler_uri", "", "http://127.0.0.1:5000", "scheduler:5000"),
    ("REFUSED_EVENTS_URL", "refused_events_url", "", "http://b.test/refused", "nowhere"),
    ("FUNCTION_TRIGGERS", "triggers", True, False, "some"),
    ("FUNCTION_REPORT_REFUSED", "function_report_refused", False, True, "all"),
    (
        "PULUMI_BACKEND_URL",
        "backend_url",
        REQUIRED_VARIABLES["PULUMI_BACKEND_URL"],
        "s3://state",
        "https://api.example",
    ),
    ("PULUMI_CONFIG_PASSPHRASE", "passphrase", "", "open sesame", None),
    ("PULUMI_ENGINE", "engine", "embedded", "automation-api", "other"),
    ("KUBECONFIG", "kubeconfig", "", "/home/me/kube config", "a\nb"),
    ("KANIKO_IMAGE", "build.executor_image", REQUIRED_VARIABLES["KANIKO_IMAGE"], "kaniko", "Upper:tag:tag"),
    ("FUNCTION_ARCHITECTURE", "functions.architecture", "", "arm64", None),
    ("MONITOR_IMAGE", "monitor_image", REQUIRED_VARIABLES["MONITOR_IMAGE"], "monitor:1", "a b"),
    ("PYTHON_BASE_IMAGE", "build.python_image", "", "python:3.11", "python:"),
    ("NODE_BASE_IMAGE", "build.nodejs_image", "", "node:20", None),
    ("GO_BASE_IMAGE", "build.go_image", "", "golang:1.24", None),
    ("GO_RUN_IMAGE", "build.go_run_image", "", "scratch", None),
    ("BASE_IMAGE_MIRROR", "build.image_mirror", "", "mirror.test/copies", None),
    ("PYTHON_INDEX_URL", "build.python_index_url", "", "https://pypi.test/simple/", None),
    ("NPM_REGISTRY_URL", "build.npm_registry_url", "", "http://npm.test:4873", None),
    ("GO_PROXY", "build.go_proxy", "", "https://proxy.test,direct", None),
    ("BUILD_DEADLINE_SECONDS", "build.deadline_seconds", 1800, 600, "0"),
    ("MAX_CONCURRENT_JOBS", "build_limit", 5, 7, "-1"),
    ("THIRD_PARTY_MAX_CONCURRENT_JOBS", "third_party_build_limit", 3, 0, "many"),
    ("MAX_WAITING_JOBS", "waiting_build_limit", 100, 9, "1.5"),
    ("MONITOR_ARCHITECTURE", "monitor_architecture", "", "arm64", "linux/arm64"),
    ("CLOSED_URL", "closed_url", "", "http://rabbitmq.test:15672", "rabbitmq:15672"),
    ("FUNCTION_URL", "function_url", FUNCTIONS, "http://{name}.{namespace}", "http://{other}"),
    ("DURABLE_URL", "durable_url", f"{SERVICE}:8081", "http://service.test:8081", None),
    ("START_EVENTS_URL", "start_events_url", f"{SERVICE}:8082/start-events", "http://s.test/start", None),
    ("PARSER_TIMEOUT_SECONDS", "function_timeout_seconds", 60, 10, "301"),
    ("FUNCTION_NOTIFI_NAMESPACE", "function_notifi_namespace", "", "notifi", "Not.a.name"),
    ("FUNCTION_LOG_LEVEL", "function_log_level", "info", "debug", "loud"),
    ("FUNCTION_OTLP_ENDPOINT", "function_otlp_endpoint", "", "http://collector.test:4318", "collector:4318"),
    ("FUNCTION_TRACE_RATIO", "function_trace_ratio", 1, 0.5, "1.1"),
    ("ROLLOUT_STEPS", "rollout.steps", (), (10, 50), "50,10"),
    ("ROLLOUT_PAUSE_SECONDS", "rollout.pause_seconds", 0, 60, "-1"),
    ("ROLLOUT_READY_SECONDS", "rollout.ready_within_seconds", 600, 120, "9"),
    ("PROMETHEUS_URL", "functions.prometheus_uri", "", "http://prometheus.test:9090", "prometheus"),
    ("LOKI_URL", "functions.loki_uri", "", "http://loki.test:3100", "loki"),
    ("LOKI_TENANT", "functions.loki_tenant", "", "ops", "a b"),
    ("OUTCOME_KEY_FILE", "outcome_key_file", None, Path("/run/outcome-key"), None),
    ("LOKI_LOGIN_FILE", "loki_login_file", None, Path("/run/loki-login"), None),
    ("FUNCTION_JOB_SECONDS", "functions.job_seconds", 86400, 7200, "0"),
    ("FUNCTION_JOB_LIMIT", "functions.job_limit", 20, 5, "-1"),
    ("FUNCTION_JOB_PRIORITY_CLASS", "functions.job_priority_class", "", "low", "a b"),
    ("FUNCTION_THIRD_PARTY_JOB_LIMIT", "functions.third_party_job_limit", 10, 2, "many"),
    ("ROLLOUT_FAILURE_PERCENT", "functions.rollout_failure_percent", None, 5, "100"),
    ("ROLLOUT_MIN_CALLS", "functions.rollout_min_calls", None, 50, "0"),
    ("ROLLOUT_WATCH_SECONDS", "functions.rollout_watch_seconds", None, 0, "3601"),
    ("FUNCTION_IMAGE_SOURCES", "functions.image_sources", (), ("mirror.test/team", "localhost:5002"), "a b"),
    ("FUNCTION_OWN_SECRETS", "functions.own_secrets", True, False, None),
    ("FUNCTION_SHARED_SOURCES", "functions.shared_sources", (), ("shop", "https://github.com/*"), "*/shop"),
    ("SOURCE_PLACE", "build.source_place", "own-first", "own", None),
    ("BUILD_PACKAGES_SECRET", "build.packages_secret", "", "package-credentials", None),
    ("FUNCTIONS_PROJECT", "project", "knative-lambda-functions", "project", "a b"),
    ("RUNTIMES_FOLDER", "runtimes_folder", ROOT / "runtimes", Path("/runtimes"), None),
    ("WORKERS", "workers", 8, 4, "0"),
    ("QUEUE_LIMIT", "queue_limit", 100, 50, "many"),
    ("GATE_RULES", "gates.rules", "", GATES, None),
    ("GATE_EXPIRY_SECONDS", "gates.expiry_seconds", 86400, 60, "0"),
    ("DRIFT_CHECKS_PER_MINUTE", "drift.checks_per_minute", None, 12, "6001"),
    ("DRIFT_HEAL", "drift.heal", (), ("Trigger", "ConfigMap"), "Secret"),
    ("STORAGE_ACCESS_KEY_ID", "access_key_id", "", "key", None),
    ("STORAGE_SECRET_ACCESS_KEY", "secret_access_key", "", "hush-hush", None),
    ("SOURCE_RATE", "http.source_rate.per_second", 0, 3, None),
    ("SOURCE_BURST", "http.source_rate.burst", 100, 4, None),
    ("READ_RATE", "http.read_rate.per_second", 50, 5, None),
    ("READ_BURST", "http.read_rate.burst", 100, 6, None),
    ("SIGNATURE_KEYS_FILE", "http.signatures.keys_file", None, Path("/run/keys"), None),
    ("SIGNED_PATHS", "http.signatures.paths", SIGNED, ("/", "/events"), "/events,/healthz"),
    ("WEBHOOK_ORIGINS", "http.webhook_origins", (), ("grid.test",), None),
    ("CONSOLE", "http.console", True, False, None),
    ("DURABLE_PORT", "http.durable_port", 0, 8081, None),
    ("API_PORT", "http.api_port", 0, 8083, None),
    ("BROKER_PORT", "http.broker_port", 0, 8082, None),
]


def get_setting(settings, name):
    """Return a setting of the control plane, falling back to its automation settings."""
    return attrgetter(name)(settings if hasattr(settings, name.partition(".")[0]) else settings.automation)


def format_value(value):
    return ",".join(map(str, value)) if type(value) is tuple else str(value)


def read_problems(environ):
    with pytest.raises(SettingsError) as rejected:
        read(environ)
    assert str(rejected.value).count("\n- ") == len(rejected.value.problems)
    return rejected.value.problems


def test_every_setting_has_documented_default():
    settings = read(REQUIRED_VARIABLES)

    assert {row[1]: get_setting(settings, row[1]) for row in VARIABLES} == {
        row[1]: row[2] for row in VARIABLES
    }
    assert (settings.http.identity, settings.http.tls, settings.automation.rollout.failures) == (
        None,
        None,
        None,
    )
    assert settings.http.source == "io.knative.lambda/builder/knative-lambda-dev"
    with pytest.raises(dataclasses.FrozenInstanceError):
        settings.log_level = "debug"


def test_variables_map_to_settings_and_hide_secrets():
    environ = {name: format_value(value) for name, _, _, value, _ in VARIABLES}

    settings = read(
        {**environ, **IDENTITY, "STORAGE_USE_IAM": "false", "TENANT_ISOLATION": "false", "PATH": "ignored"}
    )

    assert {row[1]: get_setting(settings, row[1]) for row in VARIABLES} == {
        row[1]: row[3] for row in VARIABLES
    }
    assert settings.automation.rollout.failures == FailureLimit(percent=5, min_calls=50, watch_seconds=0)
    assert settings.automation.call_seconds == 1.9
    rights = {"platform-team": {"deploy", "approve"}, "*": {"read"}}
    provider = {"issuer": "https://dex.test/", "audience": "console", "sign_out": "/oauth2/sign_out"}
    assert settings.http.identity == IdentitySettings(rights=rights, **provider)
    assert set(identity.RIGHTS) == tokens.RIGHTS.keys()
    assert ("hush-hush" in repr(settings), "open sesame" in repr(settings)) == (False, False)


def test_reports_all_invalid_and_missing_values():
    wrong = {row[0]: row[4] for row in VARIABLES if row[4]}
    wrong |= {"STORAGE_USE_IAM": "maybe", "IDENTITY_ISSUER": "http://a.test", "IDENTITY_SIGN_OUT": "//a.test"}
    remedy = r"\w+: .+ is not allowed; (allowed: .+; correct or unset it|.*expected .+|set it to .+)"

    reported = read_problems(wrong)

    assert sorted(problem.partition(":")[0] for problem in reported) == sorted(wrong)
    assert [problem for problem in reported if not re.fullmatch(remedy, problem)] == []
    assert sorted(problem.partition(": not set; ")[0] for problem in read_problems({})) == sorted(
        REQUIRED_VARIABLES
    )


@cases(
    ("local", "local", (5, 5), "127.0.0.1", 0),
    ("", "dev", (5, 3), "", 3),
    ("staging", "stg", (10, 5), "", 3),
    ("PRD", "prd", (20, 10), "", 3),
)
def test_environment_sets_namespace_and_limits(reported, meant, builds, host, drain_delay):
    settings = read({**REQUIRED_VARIABLES, "ENVIRONMENT": reported})

    automation = settings.automation
    assert (automation.environment, automation.namespace) == (meant, f"knative-lambda-{meant}")
    assert (automation.build_limit, automation.third_party_build_limit) == builds
    assert automation.waiting_build_limit == 100
    assert (settings.http.host, settings.http.drain_delay_seconds) == (host, drain_delay)


@cases(
    ("LOG_LEVEL", "WARNING", "log_level", "warn"),
    ("REGISTRY_INSECURE", "YES", "registry_options.insecure", True),
    ("S3_FORCE_PATH_STYLE", "0", "storage.path_style", False),
    ("PULUMI_ENGINE", "Embedded", "engine", "embedded"),
    ("FUNCTION_ARCHITECTURE", "ARM64", "functions.architecture", "arm64"),
    ("FUNCTION_IMAGE_SOURCES", "mirror.test/team/", "functions.image_sources", ("mirror.test/team",)),
    ("DRIFT_HEAL", "Trigger, ConfigMap,", "drift.heal", ("Trigger", "ConfigMap")),
    ("SIGNED_PATHS", "/, /events", "http.signatures.paths", ("/", "/events")),
    ("ECR_KMS_KEY_ARN", f"{KMS}:alias/images", "registry_kms_key_arn", f"{KMS}:alias/images"),
    ("EMIT_EVENTS", "none", "outbox_kinds", frozenset()),
    ("PYTHON_BASE_IMAGE", "", "build.python_image", ""),
    ("SOURCE_PLACE", "", "build.source_place", "own-first"),
    ("SOURCE_MAX_FILES", "", "build.max_files", None),
)
def test_accepts_alternative_spellings(variable, text, name, value):
    assert get_setting(read({**REQUIRED_VARIABLES, variable: text}), name) == value


WRONG_GATE = {"GATE_RULES": '[{"name": "Big", "when": {"kind": "Job"}}]'}
CONDITIONS = (
    "steps, kinds, functions, more_than, runs_above, calls_differ_above, rights, cores_above, gib_above, "
    "monthly_usd_above"
)


@cases(
    ({"STORAGE_ACCESS_KEY_ID": "key"}, "set both or neither"),
    ({"STORAGE_SECRET_ACCESS_KEY": "hush-hush"}, "set both or neither"),
    ({"STORAGE_USE_IAM": "false"}, "and set if it is false"),
    ({"STORAGE_USE_IAM": "true", **STORAGE_KEYS}, "storage keys must be unset if it is true"),
    ({"TLS_CERT_FILE": "/tls.crt"}, "TLS_CERT_FILE and TLS_KEY_FILE: only one is set; set both or neither"),
    ({"SIGNED_PATHS": "/healthz"}, 'SIGNED_PATHS: "/healthz" is not allowed; expected one or more of /, '),
    (IDENTITY | {"IDENTITY_AUDIENCE": ""}, "set all of them or none"),
    (IDENTITY | {"IDENTITY_RIGHTS": "admins"}, '"admins" is not allowed; expected a JSON object'),
    (IDENTITY | {"IDENTITY_RIGHTS": "{}"}, 'IDENTITY_RIGHTS: "{}" is not allowed; expected'),
    (IDENTITY | {"IDENTITY_RIGHTS": '{"a": "reed"}'}, "'a' has 'reed': expected a JSON object such as"),
    (IDENTITY | {"IDENTITY_RIGHTS": '{"a": ["read"]}'}, "'a' has ['read']: expected"),
    (WRONG_GATE, "; rule 1: name is 'Big': expected"),
    (WRONG_GATE, f"; rule 1: unknown field 'kind'; allowed: {CONDITIONS}"),
)
def test_each_mistake_is_reported_once_without_secrets(changes, reported):
    (problem,) = read_problems(REQUIRED_VARIABLES | changes)

    assert (reported in problem, "hush-hush" in problem) == (True, False), problem


@cases(
    (variables.AMQP_URL, "amqps://rabbitmq.test:5671/vhost", "amqps://user:secret@rabbitmq.test"),
    (variables.BACKEND_URL, "s3://bucket/prefix", "https://api.example"),
    (variables.EVENT_TYPES, "order.created,price.set", "order.created, price.set"),
    (variables.WEB_URL, "http://collector:4318/v1", "collector:4318"),
)
def test_syntax_accepts_only_valid_values(syntax, good, bad):
    assert syntax.accepts(good)
    assert not syntax.accepts(bad)
