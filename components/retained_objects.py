"""Options for Kubernetes objects that outlive their stack, such as CRDs and volumes."""

from typing import Any, Final

import pulumi

_CLUSTER_KEYS: Final = ("kubeconfig", "context", "cluster")


def retained_options(name: str, parent: pulumi.Resource) -> pulumi.ResourceOptions:
    """Return the options of children that `destroy` keeps, and that the next installation adopts.

    The default provider rejects an object that exists, so these objects get a provider of their own.
    """
    from pulumi_kubernetes import Provider

    config = pulumi.Config("kubernetes")
    # An explicit provider does not read the stack's configuration. A kubeconfig can contain credentials.
    cluster: dict[str, Any] = {
        key: config.get_secret(key)
        if pulumi.runtime.is_config_secret(config.full_key(key))
        else config.get(key)
        for key in _CLUSTER_KEYS
    }
    if cluster["kubeconfig"] is None:
        # The SDK would pass $KUBECONFIG, which Pulumi's plugin reads as one path even if it is a list.
        cluster["kubeconfig"] = ""
    provider = Provider(
        f"{name}-retained",
        **cluster,
        render_yaml_to_directory=config.get("renderYamlToDirectory"),
        upsert_existing_objects=True,
        opts=pulumi.ResourceOptions(parent=parent),
    )
    return pulumi.ResourceOptions(parent=parent, provider=provider, retain_on_delete=True)
