"""The `pulumi.com/...` annotations, which programs use to configure individual resources."""

from typing import Any, Final

from engine.provider import ProviderError
from engine.values.model import Secret, unwrap

Json = dict[str, Any]


PREFIX = "pulumi.com/"
SKIP_AWAIT = f"{PREFIX}skipAwait"
_WITHOUT_DEPENDENTS = frozenset(
    {
        "ClusterRole",
        "ClusterRoleBinding",
        "ConfigMap",
        "HorizontalPodAutoscaler",
        "Lease",
        "LimitRange",
        "NetworkPolicy",
        "PodDisruptionBudget",
        "PriorityClass",
        "ResourceQuota",
        "Role",
        "RoleBinding",
        "Secret",
        "ServiceAccount",
        "StorageClass",
    }
)
"""Kinds without dependents.

Waiting for their dependents would only wait for the garbage collector, which takes at least 20 ms and handles
13 objects per second on a default cluster.
"""

FOREGROUND: Final = "Foreground"
BACKGROUND: Final = "Background"
"""Propagation policies: a foreground delete waits for the object's dependents."""
_PROPAGATION = {"orphan": "Orphan", "background": BACKGROUND, "foreground": FOREGROUND}


def annotation(document: Json, name: str) -> str | None:
    """Return the value of `pulumi.com/<name>` in an object or inputs, or None if it is not set."""
    value = unwrap(_member(_member(document.get("metadata"), "annotations"), PREFIX + name))
    return value if isinstance(value, str) else None


def annotations_of(document: Json) -> Json:
    """Return the annotations of an object or inputs in plain text. Empty if they are unknown."""
    plain = unwrap(_member(document.get("metadata"), "annotations"))
    return plain if isinstance(plain, dict) else {}


def _member(value: Any, key: str) -> Any:
    """Return a member of an object that may be a Secret. The member itself is not unwrapped."""
    plain = value.value if isinstance(value, Secret) else value
    return plain.get(key) if isinstance(plain, dict) else None


def is_true(document: Json, name: str) -> bool:
    """Return whether `pulumi.com/<name>` is `"true"`."""
    return (annotation(document, name) or "").lower() == "true"


def propagation_policy(document: Json, default: str = FOREGROUND) -> str:
    """Return the propagationPolicy of a delete, from `pulumi.com/deletionPropagationPolicy`."""
    text = annotation(document, "deletionPropagationPolicy")
    if text is None:
        return BACKGROUND if document.get("kind") in _WITHOUT_DEPENDENTS else default
    policy = _PROPAGATION.get(text.lower())
    if policy is None:
        allowed = ", ".join(_PROPAGATION)
        raise ProviderError(
            f"the annotation {PREFIX}deletionPropagationPolicy is {text!r}; it must be one of {allowed}"
        )
    return policy
