"""Finds public functions whose images lack the fixes of the current runtime wrapper."""

from collections.abc import Iterator, Sequence
from typing import Final

from automation.adapters import engine_factory
from automation.errors import PlatformError
from automation.events.model import HAS_FUNCTION_LABELS, FunctionId
from automation.function_stacks.function_list import list_unreadable, read_states
from automation.functions import public_access
from automation.functions.texts import describe_unreadable
from automation.settings import AutomationSettings
from components import naming
from components.manifests.service import NAME as SERVICE
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.lost_functions import open_settings
from doctor.network import find_manifest
from doctor.public_addresses import list_domain_mappings
from kn_common.kubernetes_client.rest import NotFound
from service.config.variables import SettingsError

_SUBJECT: Final = "public functions"


def check(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Report functions that need a rebuild.

    The state bucket is read only if there are public functions.
    """
    declared = find_manifest(manifests, "Deployment", SERVICE)
    if declared is None:
        return
    namespace = declared["metadata"]["namespace"]
    mappings = list_domain_mappings(cluster, namespace)
    functions = (FunctionId.from_labels(mapping) for mapping in mappings if _belongs_to_function(mapping))
    stacks = sorted({naming.stack_of(name) for function in functions for name in function.possible_names})
    if not stacks:
        return
    secrets = [manifest for manifest in manifests if manifest["kind"] == "Secret"]
    try:
        # A preview does not know the names of buckets that the stack creates, but the live Deployment does.
        service = cluster.client.get(f"/apis/apps/v1/namespaces/{namespace}/deployments/{SERVICE}")
        with open_settings(cluster, [*secrets, service]) as settings:
            outdated = find_outdated(settings, stacks)
    except (NotFound, PlatformError, SettingsError, ValueError) as error:
        message = f"cannot check runtime wrappers without access to the state bucket: {error}"
        yield Finding(_SUBJECT, State.NOTE, message, "kn-lambda doctor")
        return
    for function in outdated:
        remedy = f"kn-lambda deploy FOLDER --name {function} --force"
        yield Finding(_SUBJECT, State.MISSING, f"{function} has an outdated runtime wrapper", remedy)
    if not outdated:
        yield Finding(_SUBJECT, State.OK, "no outdated runtime wrappers")


def find_outdated(settings: AutomationSettings, stacks: Sequence[str]) -> list[FunctionId]:
    """Return the functions of these stacks that need a new build. Raises PlatformError and ValueError."""
    engine = engine_factory.create(settings)
    try:
        recorded = filter(None, read_states(engine, stacks, len(stacks)))
        outdated = [state.function for state in recorded if public_access.has_outdated_wrapper(state)]
        if not outdated and (unreadable := list(list_unreadable(engine, stacks))):
            raise ValueError(describe_unreadable(unreadable))
        return outdated
    finally:
        engine.close(0)


def _belongs_to_function(mapping: Manifest) -> bool:
    labels = mapping["metadata"].get("labels", {})
    return all(name in labels for name in HAS_FUNCTION_LABELS.split(","))
