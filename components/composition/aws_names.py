"""Makes the default names of AWS resources unique, without renaming those that exist.

Renaming a bucket or a repository replaces it, and loses its content. A name that no key sets therefore
applies only to the resource's creation. Everything else must take the name from the resource's outputs, and
not from the settings.
"""

from collections.abc import Iterable, Mapping
from typing import Any, Final

import pulumi

from components.settings import PlatformSettings

_NAME_PROPERTIES: Final = {
    "aws:s3/bucket:Bucket": "bucket",
    "aws:ecr/repository:Repository": "name",
    "aws:iam/role:Role": "name",
}
_NAME_KEYS: Final = {
    "storageSourceBucket": "-storage-source-bucket",
    "storageContextBucket": "-storage-context-bucket",
    "storageStateBucket": "-storage-state-bucket",
    "registryRepository": "-registry-functions-repository",
    "registryCacheRepository": "-registry-cache-repository",
    "registryServiceRepository": "-registry-service-repository",
}
"""The end of a resource's URN, by the key that sets its name."""


def create_naming_transformation(settings: PlatformSettings) -> pulumi.ResourceTransformation:
    """Return a transformation that appends the suffix to default names, and ignores their later changes."""
    explicitly_named = tuple(end for key, end in _NAME_KEYS.items() if key in settings.explicit_keys)

    def set_name(args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
        field = _NAME_PROPERTIES.get(args.type_)
        if not field or args.name.endswith(explicitly_named):
            return None
        name = "-".join(filter(None, (str(args.props[field]), settings.aws.name_suffix)))
        opts = pulumi.ResourceOptions.merge(args.opts, pulumi.ResourceOptions(ignore_changes=[field]))
        return pulumi.ResourceTransformationResult({**args.props, field: name}, opts)

    return set_name


def read_recorded_names(resources: Iterable[Mapping[str, Any]]) -> dict[str, str]:
    """Return the stack keys that name the account, buckets and repositories in a stack's state."""
    names: dict[str, str] = {}
    for resource in resources:
        names |= {key: resource["id"] for key, end in _NAME_KEYS.items() if resource["urn"].endswith(end)}
        if resource["urn"].endswith(_NAME_KEYS["registryRepository"]):
            names["awsAccountId"] = resource["outputs"]["registryId"]
    return names
