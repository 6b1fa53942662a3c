"""Options for Kubernetes objects that outlive their stack, such as CRDs and volumes."""

import pulumi

from components.checks.cluster_location import locate_cluster


def retained_options(name: str, parent: pulumi.Resource) -> pulumi.ResourceOptions:
    """Return the options of children that `destroy` keeps, and that the next installation adopts.

    The default provider rejects an object that exists, so these objects get a provider of their own.
    """
    from pulumi_kubernetes import Provider

    cluster = locate_cluster(parent)
    if cluster["kubeconfig"] is None:
        # The SDK would pass $KUBECONFIG, which Pulumi's plugin reads as one path even if it is a list.
        cluster["kubeconfig"] = ""
    provider = Provider(
        f"{name}-retained",
        **cluster,
        upsert_existing_objects=True,
        opts=pulumi.ResourceOptions(parent=parent),
    )
    return pulumi.ResourceOptions(parent=parent, provider=provider, retain_on_delete=True)
