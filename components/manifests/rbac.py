"""Service accounts and Roles in the platform's namespace, with only the verbs in use."""

from typing import Any, Final

from components.constants.engines import AUTOMATION_API, EMBEDDED
from components.manifests import iam, kaniko
from components.manifests.metadata import Manifest, manifest_of, platform_meta
from components.manifests.rabbitmq_topology import KINDS

SERVICE_ACCOUNT: Final = "knative-lambda-builder"
"""Name of the control plane's account."""
BUILD_ACCOUNT: Final = kaniko.SERVICE_ACCOUNT

_APPLY_VERBS: Final = ["get", "create", "patch", "delete", "watch"]
"""Verbs of an engine: read, create, apply and delete an object, and confirm its deletion."""

_VERBS: Final = {EMBEDDED: _APPLY_VERBS, AUTOMATION_API: [*_APPLY_VERBS, "list"]}
"""Additional verbs for Pulumi's provider, which lists and watches an object until it is deleted."""


def build_rules() -> list[Manifest]:
    """Return the rules of the build monitor: read a pod and its log by name."""
    return [_rule("", ["pods", "pods/log"], ["get"])]


def service_rules(engine: str, *, public_functions: bool = False) -> list[Manifest]:
    """Return the rules of the control plane.

    It applies the objects of functions and builds. It reads Jobs, pods, their events and logs, and the
    state of rollouts. `engine` is one of ENGINES. With `public_functions` it also reads why cert-manager has
    not issued a certificate; those objects hold no private keys.
    """
    verbs = _VERBS[engine]
    issuance = [
        _rule("cert-manager.io", ["certificates", "certificaterequests"], ["list"]),
        _rule("acme.cert-manager.io", ["challenges"], ["list"]),
    ]
    return [
        _rule("", ["configmaps"], list(dict.fromkeys([*verbs, "list"]))),
        _rule("", ["serviceaccounts"], verbs),
        _rule("batch", ["jobs"], list(dict.fromkeys([*verbs, "list"]))),
        _rule("batch", ["cronjobs"], verbs),
        # RBAC cannot select names by prefix. `admission_policies.secret_policy` does, but only for writes.
        _rule("", ["secrets"], ["create", "patch", "delete"]),
        _rule("", ["events", "resourcequotas"], ["list"]),
        # It restarts containers, and evicts Jobs. `admission_policies.pod_policy` restricts both.
        _rule("", ["pods"], ["list", "watch", "patch", "delete"]),
        _rule("", ["pods/log"], ["get"]),
        _rule("serving.knative.dev", ["services"], list(dict.fromkeys([*verbs, "list"]))),
        _rule("serving.knative.dev", ["revisions"], ["list", "watch", "patch", "delete"]),
        _rule("serving.knative.dev", ["domainmappings"], list(dict.fromkeys([*verbs, "list"]))),
        _rule("eventing.knative.dev", ["triggers"], verbs),
        _rule("sources.knative.dev", ["pingsources"], list(dict.fromkeys([*verbs, "list"]))),
        _rule("rabbitmq.com", [*KINDS], ["list", "patch"]),
        *(issuance if public_functions else ()),
    ]


def service_account(
    name: str,
    namespace: Any,
    *,
    role_arn: Any = "",
    component: str,
    automount: bool = False,
    pull_secret: str = "",
) -> Manifest:
    """Return a ServiceAccount with an IAM role and an image pull Secret for its pods."""
    annotations = None if role_arn == "" else {iam.ROLE_ANNOTATION: role_arn}
    return {
        "apiVersion": "v1",
        "kind": "ServiceAccount",
        "metadata": platform_meta(name, namespace, component, annotations),
        "automountServiceAccountToken": automount,
        **({"imagePullSecrets": [{"name": pull_secret}]} if pull_secret else {}),
    }


def role(name: str, namespace: Any, rules: list[Manifest], *, component: str) -> Manifest:
    """Return a Role."""
    metadata = platform_meta(name, namespace, component)
    return manifest_of("rbac.authorization.k8s.io/v1", "Role", metadata, rules=rules)


def role_binding(name: str, namespace: Any, *, component: str) -> Manifest:
    """Return the RoleBinding of the Role `name` to the ServiceAccount with this name."""
    return {
        "apiVersion": "rbac.authorization.k8s.io/v1",
        "kind": "RoleBinding",
        "metadata": platform_meta(name, namespace, component),
        "roleRef": {"apiGroup": "rbac.authorization.k8s.io", "kind": "Role", "name": name},
        "subjects": [{"kind": "ServiceAccount", "name": name, "namespace": namespace}],
    }


def _rule(group: str, resources: list[str], verbs: list[str]) -> Manifest:
    return {"apiGroups": [group], "resources": resources, "verbs": list(verbs)}
