"""Options for Kubernetes objects that outlive their stack, and that a new installation adopts."""

from typing import Any

import pulumi
import pulumi_kubernetes


def retained_options(name: str, parent: pulumi.Resource) -> pulumi.ResourceOptions:
    """Return options that retain an object on deletion, with a provider that adopts existing objects."""
    # An explicit provider does not read the stack's configuration by itself.
    config = pulumi.Config("kubernetes")
    settings: dict[str, Any] = {
        "kubeconfig": config.get_secret("kubeconfig"),
        "context": config.get("context"),
        "cluster": config.get("cluster"),
        "render_yaml_to_directory": config.get("renderYamlToDirectory"),
    }
    provider = pulumi_kubernetes.Provider(
        name, upsert_existing_objects=True, opts=pulumi.ResourceOptions(parent=parent), **settings
    )
    return pulumi.ResourceOptions(parent=parent, provider=provider, retain_on_delete=True)
