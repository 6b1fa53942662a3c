"""Environment variables of the local platform's control plane."""

import json
import os
from pathlib import Path

from components.event_paths import START_EVENTS_PATH
from components.manifests.knative import CALLER_ADDRESS_HEADER
from local import stack, start_message
from local.api_tokens import write_token_list
from local.client import TENANT
from local.emulator import installed_languages
from local.emulator.addresses import (
    ACCESS_KEY,
    CONTEXT_BUCKET,
    KANIKO_IMAGE,
    MAX_BUILDS,
    MONITOR_IMAGE,
    NAMESPACE,
    PYTHON_IMAGE,
    REGISTRY,
    SECRET_KEY,
    SOURCE_BUCKET,
    Addresses,
)


def service_environment(addresses: Addresses, port: int) -> dict[str, str]:
    """Return the control plane's environment variables, independent of the user's environment."""
    return _inherited_variables() | {
        "MALLOC_ARENA_MAX": "2",  # Same value as in the image. See Dockerfile.
        "ENVIRONMENT": "local",
        "HOST": "127.0.0.1",
        "PORT": str(port),
        "NAMESPACE": NAMESPACE,
        "S3_SOURCE_BUCKET": SOURCE_BUCKET,
        "S3_TMP_BUCKET": CONTEXT_BUCKET,
        "S3_ENDPOINT": addresses.storage,
        "STORAGE_ACCESS_KEY_ID": ACCESS_KEY,
        "STORAGE_SECRET_ACCESS_KEY": SECRET_KEY,
        "STORAGE_USE_IAM": "false",
        "ECR_REGISTRY": REGISTRY,
        "KANIKO_IMAGE": KANIKO_IMAGE,
        "MONITOR_IMAGE": MONITOR_IMAGE,
        # Further builds wait in the control plane's queue. A build that waits for the node would fail after
        # its grace period.
        "MAX_CONCURRENT_JOBS": str(MAX_BUILDS),
        "PYTHON_BASE_IMAGE": PYTHON_IMAGE,
        **installed_languages.service_environment(),
        "REGISTRY_INSECURE": "true",
        "BROKER_URL": addresses.broker,
        "EMIT_EVENTS": "lifecycle,alerts,audit",
        "DURABLE_URL": f"http://127.0.0.1:{port}",
        "START_EVENTS_URL": f"http://127.0.0.1:{port}{START_EVENTS_PATH}",
        "FUNCTION_URL": f"http://{{name}}.{{namespace}}.localhost:{addresses.gateway.rsplit(':', 1)[1]}",
        "FUNCTION_DOMAIN": "localhost",
        "FUNCTION_CLIENT_ADDRESS_HEADER": CALLER_ADDRESS_HEADER,
        "KUBECONFIG": str(Path(addresses.data) / "service-kubeconfig"),
        "PULUMI_BACKEND_URL": f"file://{addresses.data}/state",
        "PULUMI_CONFIG_PASSPHRASE": stack.PASSPHRASE,
        "PULUMI_ENGINE": stack.setting("engine"),
        "FUNCTION_LOOP_DETECTION": stack.setting("functionLoopDetection"),
        "FUNCTION_SHARED_SOURCES": stack.setting("functionSharedSources"),
        "BUILD_PACKAGES_SECRET": stack.setting("buildPackagesSecret"),
        "TENANT_ISOLATION": stack.setting("tenantIsolation"),
        "TENANT_QUOTAS": stack.setting("tenantQuotas"),
        "TENANT_USAGE_DAYS": stack.setting("tenantUsageDays"),
        "TENANT_PLACEMENT": stack.setting("tenantPlacement"),
        "DEAD_LETTERS_URL": addresses.dead_letter_api,
        "API_TOKENS_FILE": str(write_token_list(addresses)),
        "DEPLOY_MANAGES_TOKENS": stack.setting("serviceDeployManagesTokens"),
        "CONSOLE": "true",
    }


def interactive_environment() -> dict[str, str]:
    """Return the variables for interactive use: copyable commands and a sample approval gate."""
    gate = {
        "name": start_message.GATED_EXAMPLE,
        "when": {"functions": [f"{TENANT}/{start_message.GATED_EXAMPLE}"]},
    }
    return {
        "CONSOLE_PROGRAM": start_message.command(),
        "GATE_RULES": stack.setting("gateRules") or json.dumps([gate]),
    }


def tracing_environment(endpoint: str) -> dict[str, str]:
    """Return the variables for exporting spans to a collector, or none if `endpoint` is empty."""
    names = ("OTEL_EXPORTER_OTLP_ENDPOINT", "FUNCTION_OTLP_ENDPOINT")
    return dict.fromkeys(names, endpoint) if endpoint else {}


def dead_letter_environment(addresses: Addresses) -> dict[str, str]:
    """Return the variables of the dead letter API, which reads the emulated Broker's folder."""
    return _inherited_variables() | {
        "ENVIRONMENT": "local",
        "PORT": addresses.dead_letter_api.rsplit(":", 1)[1],
        "DLQ_FOLDER": str(Path(addresses.data) / "eventing" / "dead-letters"),
        "TARGET_URL": addresses.broker,
        "API_TOKENS_FILE": str(write_token_list(addresses)),
    }


def _inherited_variables() -> dict[str, str]:
    return {key: os.environ[key] for key in ("PATH", "HOME", "LANG", "TMPDIR") if key in os.environ}
