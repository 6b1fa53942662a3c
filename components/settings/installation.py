"""How an environment is installed: by which command, from which mirror, and what `up` waits for."""

from dataclasses import dataclass
from typing import Final

from components.settings import values
from components.settings.fields import Group, setting

ENV_UP: Final = "env-up"
"""The value of `installer` in the stacks that `kn-lambda env up` has created."""


@dataclass(frozen=True, kw_only=True)
class InstallationSettings(Group):
    """The installer, the image mirror and readiness."""

    installer: str = setting(values.choice(ENV_UP), "")
    """Marks a stack that `kn-lambda env up` has created.

    For such a stack, the command also checks the cluster, configures the CLI and tests the environment.
    """
    image_mirror: str = setting(values.registry_prefix, "")
    """Registry that has a copy of each third-party image, as `{imageMirror}/{original reference}`.

    It applies to the operators, Knative, RabbitMQ, the in-cluster stores, Kaniko, the scanner and the default
    base images. Images that other keys name are used as written.
    """
    wait_for_ready: bool = setting(values.flag, True)
    """Whether `up` waits until Knative, RabbitMQ, the Broker, its Triggers and the platform's pods are ready.

    The control plane's image must exist by then.

    Default: `true`, unless `serviceImageBuild` is `false` and `serviceImage` is not set.
    """
