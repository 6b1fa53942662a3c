"""The permissions that objects grant: Roles, bindings, IAM roles, Secrets, connections and addresses.

A Role's rules and its bindings are separate permissions, so a plan shows a change to either.
"""

import re
from collections.abc import Iterator, Mapping
from dataclasses import dataclass
from itertools import product
from typing import Any, Final

from components.manifests import function_connections, iam, public_address

_ROLES: Final = frozenset({"Role", "ClusterRole"})
_BINDINGS: Final = frozenset({"RoleBinding", "ClusterRoleBinding"})
ROLE_PERMISSION: Final = "takes on "
"""Precedes the ARN in the permission of an account with an IAM role."""
SECRET_PERMISSION: Final = re.compile(r"read Secret (?P<secret>\S+) \(entry (?P<key>\S+)\)")
"""Matches the permissions that `_secret_permissions` yields."""


@dataclass(frozen=True)
class Permission:
    """A permission of a role or an account."""

    holder: str
    """The role, account or function that has the permission."""
    what: str
    """The text is hashed into plan IDs. Rewording it invalidates the plans that are waiting for approval."""
    configured: bool = False
    """Whether it comes from the function's configuration, such as a Secret or a connection."""

    def __str__(self) -> str:
        return f"{self.holder}: {self.what}"


def granted_permissions(manifest: Mapping[str, Any]) -> Iterator[Permission]:
    """Yield the permissions that a role, binding, service account or function's Service grants."""
    kind = manifest.get("kind")
    holder = f"{kind} {object_name(manifest)}"
    if kind in _ROLES:
        for rule in manifest.get("rules") or ():
            yield from (Permission(holder, action) for action in _rule_permissions(rule))
    elif kind in _BINDINGS:
        role = manifest.get("roleRef") or {}
        for subject in manifest.get("subjects") or ():
            account = f"{subject.get('kind')} {object_name({'metadata': subject})}"
            yield Permission(account, f"has {role.get('kind')} {role.get('name')} by {holder}")
    elif kind == "ServiceAccount":
        arn = ((manifest.get("metadata") or {}).get("annotations") or {}).get(iam.ROLE_ANNOTATION)
        if arn:
            yield Permission(holder, ROLE_PERMISSION + arn)
    elif is_function(manifest):
        template = manifest["spec"]["template"]
        for container in template["spec"]["containers"]:
            yield from (
                Permission(holder, action, configured=True) for action in _secret_permissions(container)
            )
        for name in function_connections.names_from_labels(
            (template.get("metadata") or {}).get("labels") or {}
        ):
            yield Permission(holder, f"reach {name}", configured=True)
        for action in public_address.permissions((manifest.get("metadata") or {}).get("annotations") or {}):
            yield Permission(holder, action, configured=True)


def is_function(manifest: Mapping[str, Any]) -> bool:
    """Return whether an object is a Knative Service, as opposed to a core Kubernetes Service."""
    version = str(manifest.get("apiVersion"))
    return manifest.get("kind") == "Service" and version.startswith("serving.knative")


def _secret_permissions(container: Mapping[str, Any]) -> Iterator[str]:
    """Describe each Secret key that a container's variables read."""
    for variable in container.get("env") or ():
        if reference := (variable.get("valueFrom") or {}).get("secretKeyRef"):
            yield f"read Secret {reference['name']} (entry {reference['key']})"


def _rule_permissions(rule: Mapping[str, Any]) -> Iterator[str]:
    """Describe each verb on each resource separately, so that a plan shows what a wider rule adds."""
    verbs = rule.get("verbs") or ()
    names = rule.get("resourceNames") or ("",)
    for verb, group, resource, name in product(
        verbs, rule.get("apiGroups") or ("",), rule.get("resources") or (), names
    ):
        qualified = f"{resource}.{group}" if group else resource
        yield f"{verb} {qualified}" + (f" named {name}" if name else "")
    yield from (f"{verb} {url}" for verb, url in product(verbs, rule.get("nonResourceURLs") or ()))


def object_name(manifest: Mapping[str, Any]) -> str:
    """Return an object's name, with its namespace if it has one."""
    metadata = manifest.get("metadata") or {}
    return "/".join(str(metadata[key]) for key in ("namespace", "name") if metadata.get(key))
