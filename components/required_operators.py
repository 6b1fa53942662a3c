"""Stops a preview that would create an object whose operator is missing."""

import functools

import pulumi

from components.checks.cluster_checks import create_check_hook
from components.checks.operator_checks import check_served
from components.constants.operator_releases import Operator, find_operator
from components.operators import split_type
from components.settings import PlatformSettings


def require_operators(settings: PlatformSettings) -> pulumi.ResourceTransformation:
    """Return a transformation that checks before each creation that the cluster serves the object's kind.

    Platform does not apply it by itself, because another program can install the operators in the same
    update, or use another provider.
    """
    owned = settings.operators.list_owned(settings)

    @functools.cache
    def find_hook(operator: Operator, api_version: str, kind: str) -> pulumi.ResourceHook:
        return create_check_hook(
            f"{api_version} {kind} is served",
            lambda client, _: check_served(client, operator, api_version, kind, owned),
            resource=None,
            is_guard=False,
        )

    def add_check(args: pulumi.ResourceTransformationArgs) -> pulumi.ResourceTransformationResult | None:
        api_version, kind = split_type(args.type_)
        operator = find_operator(api_version, kind)
        if not operator or operator.key in owned or (operator.made_by and settings.knative.managed):
            return None
        hooks = pulumi.ResourceHookBinding(before_create=[find_hook(operator, api_version, kind)])
        opts = pulumi.ResourceOptions.merge(args.opts, pulumi.ResourceOptions(hooks=hooks))
        return pulumi.ResourceTransformationResult(args.props, opts)

    return add_check
