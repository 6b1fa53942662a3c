"""The resources that Pulumi programs declare. schema.json describes the same resources to other languages."""

import os
from collections.abc import Mapping
from typing import Any, Final

import pulumi

PACKAGE: Final = "kn-lambda"
FUNCTION_TYPE: Final = f"{PACKAGE}:index:Function"


class Function(pulumi.CustomResource):
    """A function that the control plane builds from a folder and deploys. Its ID is `TENANT/NAME`."""

    name: pulumi.Output[str]
    """The function's name, without its tenant."""
    tenant: pulumi.Output[str]
    """The function's tenant."""
    stage: pulumi.Output[str | None]
    """The function's stage. None for production."""
    url: pulumi.Output[str]
    """The function's URL inside the cluster."""
    public_url: pulumi.Output[str]
    """The function's public URL. Empty if the function is not public."""
    revision: pulumi.Output[int]
    """The number of the newest revision."""
    namespace: pulumi.Output[str]
    """The Kubernetes namespace of the function's environment."""

    def __init__(
        self,
        resource_name: str,
        opts: pulumi.ResourceOptions | None = None,
        *,
        path: pulumi.Input[str] | os.PathLike[str],
        env: pulumi.Input[Mapping[str, pulumi.Input[str]]] | None = None,
        spec: pulumi.Input[Mapping[str, Any]] | None = None,
        name: pulumi.Input[str] | None = None,
        tenant: pulumi.Input[str] | None = None,
        stage: pulumi.Input[str] | None = None,
        confirm_target: bool | None = None,
    ) -> None:
        """Declare a function.

        :param path: The folder or file with the code, relative to the program's folder.
        :param env: Environment variables. Secret values are stored in a Kubernetes Secret.
        :param spec: Settings in the format of `spec` in function.yaml. They override that file.
        :param name: The function's name. Defaults to the name in function.yaml, or else `resource_name`.
        :param tenant: The function's tenant. Defaults to the tenant in function.yaml, or else the provider's.
        :param stage: The function's stage, which also selects the overrides in function.yaml. Defaults to
            production.
        :param confirm_target: Create the tenant or the stage although its name resembles another one.
        """
        inputs = {
            "path": os.fspath(path) if isinstance(path, os.PathLike) else path,
            "env": env,
            "spec": spec,
            "name": name,
            "tenant": tenant,
            "stage": stage,
            "confirmTarget": confirm_target,
        }
        outputs = dict.fromkeys(("url", "public_url", "revision", "namespace"))
        super().__init__(FUNCTION_TYPE, resource_name, {**inputs, **outputs}, opts)

    def translate_output_property(self, prop: str) -> str:
        """Return the attribute for an output of the provider."""
        return "public_url" if prop == "publicUrl" else prop


class Provider(pulumi.ProviderResource):
    """The connection to one control plane. Omitted settings are found as `kn-lambda` finds them."""

    def __init__(
        self,
        resource_name: str,
        opts: pulumi.ResourceOptions | None = None,
        *,
        context: pulumi.Input[str] | None = None,
        server: pulumi.Input[str] | None = None,
        token: pulumi.Input[str] | None = None,
        tenant: pulumi.Input[str] | None = None,
        kube_context: pulumi.Input[str] | None = None,
    ) -> None:
        """Declare a provider.

        :param context: The name of a `kn-lambda` context.
        :param server: The control plane's URL.
        :param token: An API token. It is always stored as a secret.
        :param tenant: The tenant of functions that specify none.
        :param kube_context: The kubeconfig context of the cluster, to check references to Secrets.
        """
        inputs = {
            "context": context,
            "server": server,
            "token": None if token is None else pulumi.Output.secret(token),
            "tenant": tenant,
            "kubeContext": kube_context,
        }
        super().__init__(PACKAGE, resource_name, inputs, opts)
