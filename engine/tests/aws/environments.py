"""A Pulumi program for the AWS resources of an environment."""

from collections.abc import Callable

from components import naming
from components.composition import component_args
from components.registry import Registry
from components.roles import Roles, RolesArgs
from components.settings import PlatformSettings
from components.storage import Storage
from engine.tests.aws.cloud import REGION

ISSUER = "https://oidc.eks.eu-west-1.amazonaws.com/id/A1B2"
ACCOUNT = "123456789012"


def environment_program(environment: str = "prd", **overrides: str) -> Callable[[], None]:
    aws_settings = {"awsRegion": REGION, "awsAccountId": ACCOUNT, "awsOidcIssuerUrl": ISSUER}
    settings = PlatformSettings.parse({"environment": environment, **aws_settings, **overrides})

    def program() -> None:
        Storage("storage", component_args.storage(settings))
        Registry("registry", component_args.registry(settings, "ns"))  # type: ignore[arg-type]
        roles = RolesArgs(
            environment=environment,
            namespace=naming.namespace(environment),
            gitops_namespace="flux-system",
            places=component_args.places(settings),
            oidc_provider_arn=settings.aws.oidc_provider_arn,
            oidc_issuer_url=settings.aws.oidc_issuer_url,
        )
        Roles("roles", roles)

    return program
