"""Authorization by Roles and bindings, read from the store for every request.

Unlike in a real server there are no aggregated ClusterRoles and no escalation check for Roles.
"""

from collections.abc import Iterator
from typing import NamedTuple

from local.emulator.apiserver.kinds import CLUSTERROLE, CLUSTERROLEBINDING, ROLE, ROLEBINDING
from local.emulator.apiserver.store import Store
from local.emulator.apiserver.tokens import ADMIN, User
from local.emulator.objects import Json, at


class Attributes(NamedTuple):
    """A verb on a resource. The field names match the resource attributes of an access review."""

    verb: str
    group: str
    resource: str
    subresource: str
    namespace: str
    name: str


def denial_reason(store: Store, user: User, attributes: Attributes) -> str:
    """Return the real API server's denial message, or an empty string if the action is allowed."""
    resource = f"{attributes.resource}/{attributes.subresource}".removesuffix("/")
    required = {"verbs": attributes.verb, "apiGroups": attributes.group, "resources": resource}
    if user is ADMIN or any(
        all({"*", value} & set(rule.get(part, ())) for part, value in required.items())
        and attributes.name in rule.get("resourceNames", [attributes.name])
        for rule in _rules_of(store, user, attributes.namespace)
    ):
        return ""
    scope = f'in the namespace "{attributes.namespace}"' if attributes.namespace else "at the cluster scope"
    return (
        f'User "{user.name}" cannot {attributes.verb} resource "{resource}" in API group '
        f'"{attributes.group}" {scope}'
    )


def _rules_of(store: Store, user: User, namespace: str) -> Iterator[Json]:
    """Yield the rules bound to a user, cluster-wide and in a namespace."""
    for binding in store.list(CLUSTERROLEBINDING) + (store.list(ROLEBINDING, namespace) if namespace else []):
        binding_namespace = binding["metadata"].get("namespace", "")
        if any(_is_subject(subject, user, binding_namespace) for subject in binding.get("subjects", ())):
            kind = ROLE if binding["roleRef"]["kind"] == "Role" else CLUSTERROLE
            yield from at(store.find(kind, binding_namespace, binding["roleRef"]["name"]), "rules", ())


def _is_subject(subject: Json, user: User, namespace: str) -> bool:
    if subject["kind"] == "ServiceAccount":
        return user.name == f"system:serviceaccount:{subject.get('namespace') or namespace}:{subject['name']}"
    return subject["name"] in (user.groups if subject["kind"] == "Group" else [user.name])
