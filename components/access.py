"""Access: the namespace's service accounts, with only the permissions that they need."""

from dataclasses import dataclass

import pulumi

from components.engines import EMBEDDED
from components.kubernetes_objects import kubernetes_object, version
from components.manifests import kaniko, metadata
from components.manifests import rbac as manifests
from components.manifests.metadata import Manifest


@dataclass(frozen=True, kw_only=True)
class AccessArgs:
    """The engine, IAM roles and storage credentials."""

    namespace: pulumi.Input[str]
    """Namespace of all objects."""
    engine: str = EMBEDDED
    """Engine of the automation service, one of ENGINES."""
    build_role_arn: pulumi.Input[str] = ""
    """IAM role of build pods (read contexts, push images); empty: none."""
    service_role_arn: pulumi.Input[str] = ""
    """IAM role of the automation service; empty: none."""
    pull_secret: str = ""
    """Secret to pull the pods' images with. Empty: none."""
    access_key_id: str = ""
    """Access key id for S3-compatible storage. Empty: IAM, and no Secret is created."""
    secret_access_key: pulumi.Input[str] | None = None
    """Secret access key for `access_key_id`."""


class Access(pulumi.ComponentResource):
    """Service accounts of builds and the automation service, their Roles, and the Secret of storage keys."""

    build_account: pulumi.Output[str]
    """Name of the build pods' service account."""
    service_account: pulumi.Output[str]
    """Name of the automation service's account."""

    def __init__(self, name: str, args: AccessArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("knative-lambda:components:Access", name, None, opts)
        build, service = manifests.BUILD_ACCOUNT, manifests.SERVICE_ACCOUNT
        self._account(f"{name}-build", build, args, args.build_role_arn, manifests.build_rules())
        rules = manifests.service_rules(args.engine)
        self._account(f"{name}-service", service, args, args.service_role_arn, rules)
        self.secret_versions: dict[str, pulumi.Output[str]] = {}
        """Texts that change with the Secrets that are made here, by the Secret's name."""
        if args.access_key_id:
            self.secret_versions[kaniko.STORAGE_SECRET] = self._storage_secret(f"{name}-storage", args)
        self.build_account = pulumi.Output.from_input(build)
        self.service_account = pulumi.Output.from_input(service)
        self.register_outputs({"build_account": self.build_account, "service_account": self.service_account})

    def _account(
        self, name: str, account: str, args: AccessArgs, role_arn: pulumi.Input[str], rules: list[Manifest]
    ) -> None:
        """Create a service account and bind it to a Role with its name."""
        opts, namespace = pulumi.ResourceOptions(parent=self), args.namespace
        part = "service" if account == manifests.SERVICE_ACCOUNT else "build"
        identity = manifests.service_account(
            account,
            namespace,
            role_arn=role_arn,
            component=part,
            automount=part == "service",
            pull_secret=args.pull_secret,
        )
        kubernetes_object(f"{name}-identity", identity, opts)
        kubernetes_object(f"{name}-role", manifests.role(account, namespace, rules, component=part), opts)
        binding = manifests.role_binding(account, namespace, component=part)
        kubernetes_object(f"{name}-binding", binding, opts)

    def _storage_secret(self, name: str, args: AccessArgs) -> pulumi.Output[str]:
        """Declare the Secret of static keys; return what changes with it."""
        keys = {
            kaniko.ACCESS_KEY_ID: args.access_key_id,
            kaniko.SECRET_ACCESS_KEY: pulumi.Output.secret(args.secret_access_key),
        }
        manifest = metadata.secret(kaniko.STORAGE_SECRET, args.namespace, "storage", keys)
        return version(kubernetes_object(name, manifest, pulumi.ResourceOptions(parent=self)))
