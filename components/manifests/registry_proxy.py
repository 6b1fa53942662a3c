"""The address and the rules of the registry proxy in a build pod. `service.registry_proxy` enforces them."""

import json
from dataclasses import asdict, dataclass
from typing import Final, Self

from components.manifests.containers import Compute

PROXY: Final = "registry-proxy"
"""Name of the container."""
COMPUTE: Final = Compute(cpu_requests=50, memory_requests=96, cpu_limits=1000, memory_limits=256)
HOST: Final = "127.0.0.1"
PORT: Final = 5080
ADDRESS: Final = f"{HOST}:{PORT}"
IMAGE: Final = "image"
CACHE: Final = "cache"
"""The proxy's names for the repositories of functions' images and of cached layers."""


def base_path(number: int) -> str:
    """Return the path under which the proxy serves the base images of one of `ProxyRules.registries`."""
    return f"registry-{number}"


@dataclass(frozen=True, kw_only=True)
class ProxyRules:
    """What one build may pull and push. All hosts are those that pods use."""

    image: str
    """The only image that the build may push, with its tag."""
    reused_image: str = ""
    """The only earlier image that the build may pull, by digest."""
    cache_repository: str
    cache_tag_prefix: str
    """Prefix that the proxy adds to the tags of cached layers. It is unique to the tenant."""
    private_bases: tuple[str, ...]
    """Repositories and paths whose base images are pulled with credentials. The first is the tenant's."""
    service_repository: str = ""
    """Repository of the control plane's image, which the tenant's path never includes."""
    insecure_hosts: tuple[str, ...] = ()
    """Registries that use plain HTTP."""

    @property
    def registries(self) -> list[str]:
        """Hosts whose base images are pulled through the proxy."""
        return list(dict.fromkeys(prefix.partition("/")[0] for prefix in self.private_bases))

    def to_json(self) -> str:
        """Return the rules as JSON. `from_json` is the inverse."""
        return json.dumps(asdict(self))

    @classmethod
    def from_json(cls, text: str) -> Self:
        """Return the rules that `to_json` wrote."""
        fields = json.loads(text)
        lists = {name: tuple(fields.get(name, ())) for name in ("private_bases", "insecure_hosts")}
        return cls(**fields | lists)
