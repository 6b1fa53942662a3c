"""The provider functions for YAML and Kustomize, which the SDK's components call."""

from typing import Any

from engine.kubernetes.objects.addressing import Addressing
from engine.kubernetes.objects.unsupported import unsupported_token_reason
from engine.kubernetes.yaml import kustomize, manifests
from engine.provider import Properties, ProviderError
from engine.values.model import unwrap

Json = dict[str, Any]


def call(token: str, args: Properties, addressing: Addressing) -> Properties:
    """Call a function by its token. Raises ProviderError for unknown functions and invalid arguments."""
    if reason := unsupported_token_reason(token):
        raise ProviderError(reason)
    plain = unwrap(args)
    if token == "kubernetes:yaml:decode":  # noqa: S105 (a name)
        namespace = str(plain.get("defaultNamespace") or "")
        return {"result": _objects(_require_string(plain, "text", token), namespace, addressing)}
    if token == "kubernetes:kustomize:directory":  # noqa: S105
        return {
            "result": _objects(kustomize.build(_require_string(plain, "directory", token)), "", addressing)
        }
    raise ProviderError(f"the Kubernetes provider has no function {token}")


def _require_string(args: Json, name: str, token: str) -> str:
    value = args.get(name)
    if not isinstance(value, str):
        raise ProviderError(f"{token} requires the string argument {name!r}, but got {value!r}")
    return value


def _objects(text: str, namespace: str, addressing: Addressing) -> list[Json]:
    """Return the Kubernetes objects of a manifest. Lists are not expanded."""
    documents = [item for item in manifests.decode(text) if item.get("kind") and item.get("apiVersion")]
    with_metadata = [
        {**item, "metadata": item.get("metadata") or {}} if namespace else item for item in documents
    ]
    return manifests.with_default_namespace(with_metadata, namespace, addressing.has_namespace)
