"""Access: the namespace's service accounts, with only the permissions that they need."""

from dataclasses import dataclass

import pulumi

from components.constants.engines import EMBEDDED
from components.manifests import kaniko, metadata
from components.manifests import rbac as manifests
from components.resources.kubernetes_objects import BaseComponent, version


@dataclass(frozen=True, kw_only=True)
class AccessArgs:
    """The engine, IAM roles and storage credentials."""

    namespace: pulumi.Input[str]
    engine: str = EMBEDDED
    """Engine of the control plane, one of ENGINES."""
    build_role_arn: pulumi.Input[str] = ""
    """IAM role of build pods, which read build contexts and push images. Optional."""
    service_role_arn: pulumi.Input[str] = ""
    """IAM role of the control plane. Optional."""
    pull_secret: str = ""
    """Image pull Secret for the pods. Optional."""
    access_key_id: str = ""
    """Access key ID for S3-compatible storage. If empty, IAM is used and no Secret is created."""
    secret_access_key: pulumi.Input[str] | None = None
    """Secret access key for `access_key_id`."""
    public_functions: bool = False
    """Whether functions can have public addresses.

    If true, the control plane reports the status of their certificates.
    """


class Access(BaseComponent):
    """Service accounts of builds and the control plane, their Roles, and the Secret of storage keys."""

    build_account: pulumi.Output[str]
    """Name of the build pods' service account."""
    service_account: pulumi.Output[str]
    """Name of the control plane's account."""

    def __init__(self, name: str, args: AccessArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("Access", name, opts)
        namespace = args.namespace
        for part, account, role_arn, rules in (
            ("build", manifests.BUILD_ACCOUNT, args.build_role_arn, manifests.build_rules()),
            (
                "service",
                manifests.SERVICE_ACCOUNT,
                args.service_role_arn,
                manifests.service_rules(args.engine, public_functions=args.public_functions),
            ),
        ):
            identity = manifests.service_account(
                account,
                namespace,
                role_arn=role_arn,
                component=part,
                automount=part == "service",
                pull_secret=args.pull_secret,
            )
            self._add(f"{part}-identity", identity)
            self._add(f"{part}-role", manifests.role(account, namespace, rules, component=part))
            self._add(f"{part}-binding", manifests.role_binding(account, namespace, component=part))
        self.secret_versions: dict[str, pulumi.Output[str]] = {}
        """Version strings of the Secrets created here, by name. A version changes with its Secret."""
        if args.access_key_id:
            keys = {
                kaniko.ACCESS_KEY_ID: args.access_key_id,
                kaniko.SECRET_ACCESS_KEY: pulumi.Output.secret(args.secret_access_key),
            }
            secret = self._add("storage", metadata.secret(kaniko.STORAGE_SECRET, namespace, "storage", keys))
            self.secret_versions[kaniko.STORAGE_SECRET] = version(secret)
        self._finish(build_account=manifests.BUILD_ACCOUNT, service_account=manifests.SERVICE_ACCOUNT)
