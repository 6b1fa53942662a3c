"""Provider instances of a run, by provider reference.

Provider resources have the same lifecycle as other resources. `ProviderResources` is their provider: check is
CheckConfig, diff is DiffConfig, and create configures an instance.
"""

import threading
import uuid
from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final

from engine.errors import Unsupported
from engine.provider import (
    Cancelable,
    CheckResult,
    CreateResult,
    DiffResult,
    Properties,
    Provider,
    ProviderError,
    ProviderFactory,
    ReadResult,
)
from engine.state import urns
from engine.state.snapshot import ResourceState
from engine.values.model import contains_unknown
from engine.values.signatures import UNKNOWN_TEXT

_RESERVED: Final = ("version", "__internal")
"""Inputs of a provider resource that belong to the engine, not to the provider."""


class Providers:
    """The configured instances of a run, by provider reference. Thread-safe.

    `recorded` returns a provider's state by URN and id, for providers that the program does not register.
    """

    def __init__(
        self,
        factories: Mapping[str, ProviderFactory],
        recorded: Callable[[str, str], ResourceState | None],
    ) -> None:
        self._factories = factories
        self._recorded = recorded
        self._configured: dict[str, Provider] = {}
        self._lock = threading.RLock()

    def make(self, package: str) -> Provider:
        """Return a new instance. Raises Unsupported if the package has no provider."""
        factory = self._factories.get(package)
        if factory is None:
            raise self._unsupported_error(package)
        return factory()

    def reject_unsupported(self, states: Iterable[ResourceState]) -> None:
        """Raise Unsupported if a recorded resource needs a missing provider."""
        used = {
            state.provider: state
            for state in states
            if state.provider and not (state.retain_on_delete or state.pending_replacement)
        }
        for reference, state in used.items():
            package = urns.package_of(urns.parse(reference.rpartition("::")[0]).type)
            if package not in self._factories:
                raise Unsupported(f"{self._unsupported_error(package)} (needed by {state.urn})")

    def _unsupported_error(self, package: str) -> Unsupported:
        supported = ", ".join(sorted(self._factories)) or "none"
        return Unsupported(
            f"no provider for package {package!r}: the standalone engine has providers for {supported}; "
            "run the stack with Pulumi's own engine, or remove the package"
        )

    def configure(
        self,
        reference: str,
        inputs: Properties,
        instance: Provider | None = None,
        *,
        force: bool = False,
    ) -> None:
        """Configure the instance of a reference, if it is not configured yet or `force` is set."""
        with self._lock:
            if reference in self._configured and not force:
                return
            if contains_unknown(inputs):
                self._configured[reference] = Unconfigured()
                return
            provider = instance or self.make(urns.package_of(urns.parse(reference).type))
            provider.configure(provider_config(inputs))
            self._configured[reference] = provider

    def get(self, reference: str) -> Provider:
        """Return the instance for a reference.

        Raises ProviderError if it is neither registered nor recorded.
        """
        with self._lock:
            if reference not in self._configured:
                state = self._recorded(*urns.parse_reference(reference))
                if state is None:
                    raise ProviderError(f"the provider {reference} is neither registered nor in the state")
                self.configure(reference, state.inputs)
            return self._configured[reference]

    def cancel(self) -> None:
        """Cancel the calls of all instances that support it."""
        # Without the lock, because its holder may be waiting for a provider.
        for provider in tuple(self._configured.values()):
            if isinstance(provider, Cancelable):
                provider.cancel()


class ProviderResources:
    """The provider of provider resources."""

    def __init__(self, providers: Providers) -> None:
        self._providers = providers
        self._checked: dict[str, Provider] = {}

    def check(self, *, urn: str, olds: Properties, news: Properties, random_seed: bytes) -> CheckResult:
        """Check the configuration with the provider. The engine's own inputs are not checked."""
        provider = self._instance(urn)
        result = provider.check_config(urn, provider_config(olds), provider_config(news))
        reserved: Properties = {key: news[key] for key in _RESERVED if key in news}
        return CheckResult(inputs={**result.inputs, **reserved}, failures=result.failures)

    def diff(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        news: Properties,
        ignore_changes: tuple[str, ...] = (),
    ) -> DiffResult:
        """Compare the configurations with the provider. A new version alone is an update."""
        result = self._instance(urn).diff_config(urn, provider_config(old_inputs), provider_config(news))
        reserved = tuple(key for key in _RESERVED if old_inputs.get(key) != news.get(key))
        if not result.changes and reserved:
            return DiffResult(changes=True, diffs=reserved)
        return result

    def create(
        self, *, urn: str, inputs: Properties, timeout: float | None = None, preview: bool = False
    ) -> CreateResult:
        """Configure the instance and return a new id. In a preview the id stays unknown."""
        id_ = "" if preview else str(uuid.uuid4())
        self._providers.configure(reference(urn, id_), inputs, self._checked.pop(urn, None))
        return CreateResult(id=id_, outputs=outputs(inputs))

    def update(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        news: Properties,
        timeout: float | None = None,
        ignore_changes: tuple[str, ...] = (),
        preview: bool = False,
    ) -> Properties:
        """Configure the instance again under its id. A refresh may have used the old configuration."""
        self._providers.configure(reference(urn, id), news, self._checked.pop(urn, None), force=True)
        return outputs(news)

    def keep(self, urn: str, id_: str, inputs: Properties) -> None:
        """Configure the instance of an unchanged provider."""
        self._providers.configure(reference(urn, id_), inputs, self._checked.pop(urn, None))

    def delete(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        timeout: float | None = None,
    ) -> None:
        """Do nothing, because instances end with the run."""

    def read(
        self,
        *,
        urn: str,
        id: str,
        inputs: Properties,
        outputs: Properties,
        timeout: float | None = None,
    ) -> ReadResult:
        """Return the provider as recorded."""
        return ReadResult(id=id, inputs=inputs, outputs=outputs)

    def invoke(self, token: str, args: Properties) -> Properties:
        """Raise ProviderError, because provider resources have no functions."""
        raise ProviderError(f"{token} is not a function")

    def check_config(self, urn: str, olds: Properties, news: Properties) -> CheckResult:
        """Return the configuration unchanged, because this provider has none."""
        return CheckResult(inputs=news)

    def diff_config(self, urn: str, olds: Properties, news: Properties) -> DiffResult:
        """Return no difference, because this provider has no configuration."""
        return DiffResult(changes=False)

    def configure(self, inputs: Properties) -> None:
        """Do nothing, because this provider has no configuration."""

    def _instance(self, urn: str) -> Provider:
        if urn not in self._checked:
            self._checked[urn] = self._providers.make(urns.package_of(urns.parse(urn).type))
        return self._checked[urn]


class Unconfigured:
    """A placeholder for a provider whose configuration is unknown in a preview.

    All its results are unknown.
    """

    def check_config(self, urn: str, olds: Properties, news: Properties) -> CheckResult:
        """Return the configuration as given."""
        return CheckResult(inputs=news)

    def diff_config(self, urn: str, olds: Properties, news: Properties) -> DiffResult:
        """Return a change."""
        return DiffResult(changes=True)

    def configure(self, inputs: Properties) -> None:
        """Do nothing."""

    def check(self, *, urn: str, olds: Properties, news: Properties, random_seed: bytes) -> CheckResult:
        """Return the inputs as given."""
        return CheckResult(inputs=news)

    def diff(self, **_: Any) -> DiffResult:
        """Return an update."""
        return DiffResult(changes=True)

    def create(self, **_: Any) -> CreateResult:
        """Return no outputs."""
        return CreateResult(id="", outputs={})

    def update(self, **_: Any) -> Properties:
        """Return no outputs."""
        return {}

    def delete(self, **_: Any) -> None:
        """Do nothing, because previews delete nothing."""

    def read(
        self,
        *,
        urn: str,
        id: str,
        inputs: Properties,
        outputs: Properties,
        timeout: float | None = None,
    ) -> ReadResult:
        """Return the resource with its id and no outputs."""
        return ReadResult(id=id, inputs=inputs)

    def invoke(self, token: str, args: Properties) -> Properties:
        """Raise ProviderError. Callers return an unknown result instead of calling this."""
        raise ProviderError(f"{token} cannot be called: its provider's configuration is not known yet")


def reference(urn: str, id_: str) -> str:
    """Return a provider reference. In a preview, a missing ID becomes the unknown-value sentinel."""
    return f"{urn}::{id_ or UNKNOWN_TEXT}"


def provider_config(inputs: Properties) -> Properties:
    """Return a provider resource's inputs without the engine's reserved inputs."""
    return {key: value for key, value in inputs.items() if key not in _RESERVED}


def outputs(inputs: Properties) -> Properties:
    """Return the outputs of a provider resource."""
    return {key: value for key, value in inputs.items() if key != "__internal"}
