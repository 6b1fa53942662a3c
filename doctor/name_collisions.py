"""Finds names that collide because an earlier release has assigned them. They are never changed."""

from collections import defaultdict
from collections.abc import Iterator, Mapping, Sequence
from typing import Final

from automation.events.configuration import SecretVariable
from automation.events.model import FunctionId
from components import naming
from components.manifests.service import NAME as SERVICE
from doctor.cluster import Cluster, Manifest
from doctor.finding import Finding, State
from doctor.network import find_manifest
from doctor.tenant_isolation import list_secret_variables
from kn_common.kubernetes_client.rest import NotFound

SUBJECT: Final = "names"


def check(cluster: Cluster, manifests: Sequence[Manifest]) -> Iterator[Finding]:
    """Report collisions among the functions that have a Knative Service."""
    declared = find_manifest(manifests, "Deployment", SERVICE)
    if declared is None:
        return
    try:
        functions = list_secret_variables(cluster, declared["metadata"]["namespace"])
    except NotFound:  # Knative Serving is not installed yet.
        return
    for problem, remedy in (*_find_reserved_names(functions), *_find_shared_secrets(functions)):
        yield Finding(SUBJECT, State.NOTE, problem, remedy)


def _find_reserved_names(functions: Mapping[FunctionId, object]) -> Iterator[tuple[str, str]]:
    by_name = {function.name: function for function in functions}
    for name, function in sorted(by_name.items()):
        if other := by_name.get(naming.reserved_for(name)):
            yield (
                f"{function} has the name {name}, which Knative can need for an object of {other}",
                f"deploy {function} under another name, then run kn-lambda delete {function}",
            )


def _find_shared_secrets(
    functions: Mapping[FunctionId, Sequence[SecretVariable]],
) -> Iterator[tuple[str, str]]:
    tenants_by_prefix, functions_by_secret = defaultdict[str, set[str]](set), defaultdict[str, set[str]](set)
    for function, variables in functions.items():
        tenants_by_prefix[naming.secret_prefix(function.third_party_id)].add(function.third_party_id)
        own = naming.function_secret(function.third_party_id, function.parser_id)
        if any(variable.secret == own for variable in variables):
            functions_by_secret[own].add(str(function))
    for prefix, tenants in sorted(tenants_by_prefix.items()):
        if len(tenants) > 1:
            yield (
                f"the tenants {' and '.join(sorted(tenants))} have the same Secret prefix {prefix}",
                "move one of them to another tenant ID, and rotate the secrets of both",
            )
    for secret, users in sorted(functions_by_secret.items()):
        if len(users) > 1:
            yield (
                f"{' and '.join(sorted(users))} share the Secret {secret}",
                "deploy one of them under another name, and rotate the secrets of both",
            )
