"""Installation of Knative by this environment."""

from dataclasses import dataclass
from typing import TYPE_CHECKING, ClassVar

from components.manifests.knative import INGRESSES
from components.settings import values
from components.settings.fields import Group, setting

if TYPE_CHECKING:
    from components.settings.stack_configuration import PlatformSettings


@dataclass(frozen=True, kw_only=True)
class KnativeSettings(Group):
    """Knative Serving and Eventing. A cluster has one installation of each."""

    PREFIX: ClassVar[str] = "knative"

    managed: bool = setting(values.flag, derived=lambda environment, _: environment != "local")
    """Whether this environment installs Knative. Set it in one environment of a shared cluster."""
    ingress: str = setting(values.choice(*INGRESSES), "kourier")
    """Networking layer of Knative Serving."""
    eventing_namespace: str = setting(values.label, "knative-eventing")
    """Namespace of Knative Eventing."""
    untagged_registries: tuple[str, ...] = setting(values.registries, ())
    """Registries whose tags Knative does not resolve to digests, because they have no HTTPS."""
    issuer: str = setting(values.label, "")
    """ClusterIssuer of public functions' certificates. Empty: the gateway is not reached from outside."""

    def conflicts(self, settings: "PlatformSettings") -> list[str]:
        """Reject a domain that Knative would not serve, and an issuer that nothing would use."""
        if self.managed and settings.functions.domain and not self.issuer:
            return [
                f"functionDomain is '{settings.functions.domain}', but knativeIssuer is not set: set it to a "
                "ClusterIssuer of cert-manager for that domain, or remove the domain"
            ]
        if self.issuer and not self.managed:
            return [
                f"knativeIssuer is '{self.issuer}', but knativeManaged is false: remove it, and name the "
                "issuer where Knative is installed"
            ]
        return []
