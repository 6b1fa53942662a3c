"""Error messages for unsupported features, with alternatives."""

from typing import Any

from engine.kubernetes.objects.kinds import builtin_kind, parse_token

Json = dict[str, Any]

_LIST = "List"
_RENDERED = "render it with `helm template` and declare the result with kubernetes.yaml.v2.ConfigGroup"
_REFUSED = {
    "kubernetes:helm.sh/v3:Release": "install it with Helm itself",
    "kubernetes:helm.sh/v3:Chart": _RENDERED,
    "kubernetes:helm.sh/v4:Chart": _RENDERED,
    "kubernetes:helm:template": _RENDERED,
}
"""Unsupported types and functions by token, with their alternatives."""


def unsupported(what: str, remedy: str = "") -> str:
    """Return the message for a feature that only Pulumi's own provider has."""
    way = f"{remedy}, or " if remedy else ""
    return (
        f"{what} is not supported by the embedded engine; {way}run the stack with Pulumi's own engine and "
        "provider"
    )


def refused(token: str) -> str | None:
    """Return the reason why a type or function is unsupported; None if it is supported."""
    remedy = _REFUSED.get(token)
    return unsupported(token, remedy) if remedy else None


def refused_type(token: str, inputs: Json) -> str | None:
    """Return the reason why a resource type is unsupported; None if it is supported."""
    if reason := refused(token):
        return reason
    api_version, name = parse_token(token)
    item = name.removesuffix(_LIST)
    of_kubernetes = (api_version, name) == ("v1", _LIST) or builtin_kind(api_version, item) is not None
    if name.endswith(_LIST) and (of_kubernetes or "items" in inputs):
        return (
            f"{token}: lists are not objects; declare each item as a resource, or declare the list with "
            "kubernetes.yaml.v2.ConfigGroup"
        )
    return None
