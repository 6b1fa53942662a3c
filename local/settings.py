"""Environment variables of the local platform's control plane."""

import json
import os
from collections.abc import Mapping
from pathlib import Path

from components.manifests.amqp_variables import DeadLetterVariables, FolderSettings
from components.manifests.control_plane_variables import CREATED, ControlPlaneVariables
from components.manifests.knative import CALLER_ADDRESS_HEADER
from components.manifests.server_variables import HttpVariables
from components.naming.event_paths import START_EVENTS_PATH
from components.settings import PlatformSettings
from components.settings.approval_rules import GateSettings
from components.settings.builds import BuildSettings
from components.settings.delivery import DeliverySettings
from components.settings.functions import FunctionSettings
from components.settings.registry import RegistrySettings
from components.settings.storage import StorageSettings
from kn_common.atomic_files import PRIVATE, write_atomically
from kn_common.variables import to_variables, variable_name
from local import stack, stack_configuration, start_message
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
    NETWORK_VARIABLES,
    PYTHON_IMAGE,
    REGISTRY,
    SOURCE_BUCKET,
    Addresses,
    provide_broker_key,
    provide_storage_key,
)


def service_environment(
    addresses: Addresses, port: int, settings: PlatformSettings | None = None
) -> dict[str, str]:
    """Return the control plane's environment variables, independent of the user's environment.

    They come from the stack's settings, as in a cluster. Only what the emulator provides is replaced.
    """
    variables = (settings or stack_configuration.load().settings).variables()
    storage_key = provide_storage_key(Path(addresses.data))
    return _inherited_variables() | {
        **{name: value for name, value in variables.items() if value},
        "MALLOC_ARENA_MAX": "2",  # Same value as in the image. See Dockerfile.
        "AWS_ACCESS_KEY_ID": ACCESS_KEY,  # For a state backend in the object store.
        "AWS_SECRET_ACCESS_KEY": storage_key,
        **to_variables(
            HttpVariables, host="127.0.0.1", port=port, api_tokens_file=str(write_token_list(addresses))
        ),
        **to_variables(
            ControlPlaneVariables,
            environment="local",
            namespace=NAMESPACE,
            source_bucket=SOURCE_BUCKET,
            context_bucket=CONTEXT_BUCKET,
            access_key_id=ACCESS_KEY,
            secret_access_key=storage_key,
            uses_iam=False,
            registry=REGISTRY,
            monitor_image=MONITOR_IMAGE,
            # Further builds wait in the control plane's queue. A build that waits for the node would fail
            # after its grace period.
            build_limit=MAX_BUILDS,
            durable_url=f"http://127.0.0.1:{port}",
            start_events_url=f"http://127.0.0.1:{port}{START_EVENTS_PATH}",
            function_url=f"http://{{name}}.{{namespace}}.localhost:{addresses.gateway.rsplit(':', 1)[1]}",
            kubeconfig=str(Path(addresses.data) / "service-kubeconfig"),
            backend_url=Path(addresses.data, "state").absolute().as_uri(),
            passphrase=stack.PASSPHRASE,
            dead_letters_url=addresses.dead_letter_api,
        ),
        **to_variables(StorageSettings, endpoint=addresses.storage),
        **to_variables(BuildSettings, executor_image=KANIKO_IMAGE, python_image=PYTHON_IMAGE),
        **installed_languages.service_environment(),
        **to_variables(RegistrySettings, insecure=True),
        **to_variables(DeliverySettings, broker_uri=addresses.broker),
        **to_variables(FunctionSettings, domain="localhost", client_address_header=CALLER_ADDRESS_HEADER),
    }


def declare_ownership(addresses: Addresses, variables: Mapping[str, str]) -> dict[str, str]:
    """Return the variable that lets a control plane delete by prefix, if its storage is the emulator's."""
    is_emulated = to_variables(StorageSettings, endpoint=addresses.storage).items() <= variables.items()
    return to_variables(ControlPlaneVariables, storage_ownership=CREATED) if is_emulated else {}


def require_broker_key(addresses: Addresses, variables: Mapping[str, str]) -> dict[str, str]:
    """Return the variable that closes the Broker's routes to others, if the Broker is the emulator's."""
    is_emulated = to_variables(DeliverySettings, broker_uri=addresses.broker).items() <= variables.items()
    key = provide_broker_key(Path(addresses.data))
    return to_variables(ControlPlaneVariables, broker_key=key) if is_emulated else {}


def write_outcome_key(addresses: Addresses, key: str) -> dict[str, str]:
    """Write the file that a cluster mounts from a Secret, and return its variable."""
    if not key:
        return {}
    path = Path(addresses.data, "outcome-key")
    write_atomically(path, key, PRIVATE)
    return to_variables(ControlPlaneVariables, outcome_key_file=str(path))


def interactive_environment(settings: PlatformSettings) -> dict[str, str]:
    """Return the variables for interactive use: copyable commands and a sample approval gate."""
    gate = {
        "name": start_message.GATED_EXAMPLE,
        "when": {"functions": [f"{TENANT}/{start_message.GATED_EXAMPLE}"]},
    }
    return {
        **to_variables(HttpVariables, console_program=start_message.command()),
        **to_variables(GateSettings, rules=settings.gates.rules or json.dumps([gate])),
    }


def tracing_environment(endpoint: str) -> dict[str, str]:
    """Return the variables for exporting spans to a collector, or none if `endpoint` is empty."""
    names = ("OTEL_EXPORTER_OTLP_ENDPOINT", variable_name(ControlPlaneVariables, "function_otlp_endpoint"))
    return dict.fromkeys(names, endpoint) if endpoint else {}


def dead_letter_environment(addresses: Addresses, replay_seconds: int = 0) -> dict[str, str]:
    """Return the variables of the dead letter API, which reads the emulated Broker's folder."""
    port = addresses.dead_letter_api.rsplit(":", 1)[1]
    folder = Path(addresses.data, "eventing", "dead-letters")
    return _inherited_variables() | {
        **to_variables(DeadLetterVariables, environment="local", replay_seconds=replay_seconds),
        **to_variables(HttpVariables, port=port, api_tokens_file=str(write_token_list(addresses))),
        **to_variables(FolderSettings, folder=str(folder), target_url=addresses.broker),
    }


def _inherited_variables() -> dict[str, str]:
    return NETWORK_VARIABLES | {
        key: os.environ[key] for key in ("PATH", "HOME", "LANG", "TMPDIR", "PULUMI_HOME") if key in os.environ
    }
