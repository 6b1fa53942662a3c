"""PublicApi: publishes the control plane's API and console at a host name."""

from dataclasses import dataclass

import pulumi

from components.manifests import public_api as manifests
from components.resources.kubernetes_objects import BaseComponent


@dataclass(frozen=True, kw_only=True)
class PublicApiArgs:
    """The control plane's namespace and public host."""

    namespace: pulumi.Input[str]
    host: str
    """Host name, which must resolve to Knative's gateway."""


class PublicApi(BaseComponent):
    """A DomainMapping and its Service. Knative obtains the certificate."""

    url: pulumi.Output[str]
    """URL of the API."""

    def __init__(self, name: str, args: PublicApiArgs, opts: pulumi.ResourceOptions | None = None) -> None:
        super().__init__("PublicApi", name, opts)
        service = self._add("service", manifests.service(args.namespace))
        self._add("mapping", manifests.mapping(args.host, args.namespace), [service, *(self._awaited or ())])
        self._finish(url=f"https://{args.host}")
