"""The platform's Pulumi program: reads the stack configuration and declares the Platform."""

from importlib.util import find_spec

import pulumi

if find_spec("components") is None:  # Outside a checkout, the components are inside the installed package.
    from kn_lambda.platform_code import add_to_import_path

    add_to_import_path()

from components.platform import Platform
from components.required_operators import require_operators
from components.settings import PlatformSettings


def main() -> None:
    """Declare the environment of the current stack."""
    settings = PlatformSettings.from_config(pulumi.Config())
    platform = Platform(
        "platform", settings, pulumi.ResourceOptions(transformations=[require_operators(settings)])
    )
    for output in Platform.__annotations__:
        pulumi.export(output, getattr(platform, output))
    pulumi.export("engine", settings.engine)
    if settings.gitops.enabled:
        pulumi.export("webhook_paths", platform.webhook_paths)


if __name__ == "__main__":
    main()
