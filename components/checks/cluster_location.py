"""Finds the cluster of a resource's Kubernetes provider, for clients that must reach the same one."""

from typing import Any, Final

import pulumi

_KEYS: Final = {
    "kubeconfig": "kubeconfig",
    "context": "context",
    "cluster": "cluster",
    "render_yaml_to_directory": "renderYamlToDirectory",
}
"""The configuration keys of the default provider, by the arguments of an explicit one."""


def locate_cluster(resource: pulumi.Resource | None) -> dict[str, Any]:
    """Return the provider arguments that select the cluster. They can be outputs, and None if unset."""
    if resource and (provider := resource.get_provider("kubernetes:core/v1:Namespace")):
        return {argument: pulumi.Output.from_input(_read_argument(provider, argument)) for argument in _KEYS}
    config = pulumi.Config("kubernetes")
    return {
        # A kubeconfig can contain credentials.
        argument: config.get_secret(key)
        if pulumi.runtime.is_config_secret(config.full_key(key))
        else config.get(key)
        for argument, key in _KEYS.items()
    }


async def _read_argument(provider: pulumi.ProviderResource, argument: str) -> pulumi.Output[str] | None:
    """Return None for an unset argument. In a preview, the SDK would report it as unknown."""
    output: pulumi.Output[str] = pulumi.get(provider, argument)
    return None if await output.future(with_unknowns=True) is None else output
