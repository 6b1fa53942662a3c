"""Creates the deployment engine for function stacks from the settings."""

from functools import partial
from typing import Final

from automation.function_stacks.lock_holders import has_pod_ended
from automation.function_stacks.objects import ObjectClient
from automation.function_stacks.stacks import FunctionStacks
from automation.ports import DeploymentEngine
from automation.settings import AutomationSettings
from components.constants.engines import AUTOMATION_API, ENGINES
from kn_common.kubernetes_client.kubeconfig import Source, connect
from kn_common.kubernetes_client.rest import Client
from kn_common.state_storage.backend import open_backend
from kn_common.state_storage.errors import BackendError
from kn_common.state_storage.stack_files import Storage, StorageOptions

HISTORY_LIMIT: Final = 20
"""Number of updates in a function's history. Each event adds one of about 60 KB."""


def create(settings: AutomationSettings) -> DeploymentEngine:
    """Create the deployment engine for function stacks.

    Raises ValueError for an unknown engine or backend, and for `automation-api` without the Pulumi CLI.
    """
    if settings.engine not in ENGINES:
        raise ValueError(f"engine is {settings.engine!r}; set it to one of {', '.join(ENGINES)}")
    # Configuration for Pulumi and the standalone engine, either of which can take over a stack. ConfigMaps
    # are updated in place, because replacing one would briefly leave a running function without it. The
    # cluster identifier prevents replacements when the API server's address changes.
    config = {
        "kubernetes:enableConfigMapMutable": "true",
        "kubernetes:clusterIdentifier": settings.environment,
    }
    if settings.kubeconfig:
        config["kubernetes:kubeconfig"] = settings.kubeconfig
    client = Client(lambda: connect(Source(kubeconfig=settings.kubeconfig or "")), waits=True)
    try:
        backend = open_backend(settings.backend_url)
        options = StorageOptions(
            history_limit=HISTORY_LIMIT,
            keeps_versions=backend.keeps_versions,
            has_holder_ended=partial(has_pod_ended, client, settings.namespace),
        )
        storage, objects = Storage(backend, options), ObjectClient(client)
        if settings.engine == AUTOMATION_API:
            from automation.adapters.automation_api.engine import AutomationApiEngine
            from automation.adapters.automation_api.function_stacks import CLI_VARIABLES, AutomationApiStacks

            engine = AutomationApiEngine(
                settings.backend_url, passphrase=settings.passphrase, variables=CLI_VARIABLES
            )
            return AutomationApiStacks(engine, storage, objects, settings.project, config)
    except BackendError as error:
        raise ValueError(f"backend_url: {error}") from error
    return FunctionStacks(storage, objects, settings.project, config, backend.is_ordered)
