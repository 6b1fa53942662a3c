"""Error messages for unsupported features, with alternatives."""

from typing import Any

from engine.kubernetes.objects.kinds import builtin_kind, parse_token

Json = dict[str, Any]

_LIST = "List"
_HELM_TEMPLATE_REMEDY = (
    "render it with `helm template` and declare the result with kubernetes.yaml.v2.ConfigGroup"
)
_UNSUPPORTED_TOKENS = {
    "kubernetes:helm.sh/v3:Release": "install it with Helm itself",
    "kubernetes:helm.sh/v3:Chart": _HELM_TEMPLATE_REMEDY,
    "kubernetes:helm.sh/v4:Chart": _HELM_TEMPLATE_REMEDY,
    "kubernetes:helm:template": _HELM_TEMPLATE_REMEDY,
}
"""Unsupported types and functions by token, with their alternatives."""


def unsupported(feature: str, remedy: str = "") -> str:
    """Return the message for a feature that only Pulumi's own provider has."""
    alternative = f"{remedy}, or " if remedy else ""
    return (
        f"{feature} is not supported by the standalone engine; {alternative}run the stack with Pulumi's own "
        f"engine and "
        "provider"
    )


def unsupported_token_reason(token: str) -> str | None:
    """Return the reason why a type or function is unsupported, or None if it is supported."""
    remedy = _UNSUPPORTED_TOKENS.get(token)
    return unsupported(token, remedy) if remedy else None


def unsupported_type_reason(token: str, inputs: Json) -> str | None:
    """Return the reason why a resource type is unsupported, or None if it is supported."""
    if reason := unsupported_token_reason(token):
        return reason
    api_version, name = parse_token(token)
    item = name.removesuffix(_LIST)
    is_builtin_list = (api_version, name) == ("v1", _LIST) or builtin_kind(api_version, item) is not None
    if name.endswith(_LIST) and (is_builtin_list or "items" in inputs):
        return (
            f"{token}: lists are not objects; declare each item as a resource, or declare the list with "
            "kubernetes.yaml.v2.ConfigGroup"
        )
    return None
