"""The built-in providers, each imported on first use."""

import importlib
from collections.abc import Callable, Mapping
from typing import Final

from engine.errors import Unsupported
from engine.provider import Provider, ProviderFactory

BUILTIN_FACTORIES: Final[Mapping[str, str]] = {
    "kubernetes": "engine.kubernetes:KubernetesProviders",
    "aws": "engine.aws:AwsProviders",
    "kn-lambda": "kn_lambda.pulumi.embedded:provider_factory",
}
"""Provider factories by package, as module:class."""


class LazyFactory:
    """A provider factory that imports its module on the first call. It lasts for one command."""

    def __init__(self, package: str, address: str) -> None:
        self._package = package
        self._address = address
        self._factory: Callable[[], Provider] | None = None

    def __call__(self) -> Provider:
        """Return an unconfigured provider. Raises Unsupported if its module is not installed."""
        if self._factory is None:
            self._factory = self._load()
        return self._factory()

    def close(self) -> None:
        """Close the connections of the providers."""
        close = getattr(self._factory, "close", None)
        if close is not None:
            close()

    def _load(self) -> Callable[[], Provider]:
        module, _, name = self._address.partition(":")
        try:
            factory: Callable[[], Provider] = getattr(importlib.import_module(module), name)()
        except ModuleNotFoundError as error:
            raise Unsupported(
                f"the provider for package {self._package!r} is not installed: no module named "
                f"{error.name!r}; run the stack with Pulumi's own engine, or remove the package"
            ) from error
        return factory


def factories() -> dict[str, ProviderFactory]:
    """Return the factories of the built-in packages."""
    return {package: LazyFactory(package, address) for package, address in BUILTIN_FACTORIES.items()}
