"""Provider requests that register no resource: function calls and existence checks."""

from collections.abc import Collection
from dataclasses import dataclass

from engine.deployment.operation_context import Run
from engine.deployment.provider_instances import Providers, Unconfigured
from engine.deployment.registration import Registrar
from engine.deployment.resource_options import Goal
from engine.deployment.transforms import InvokeGoal, Transforms
from engine.provider import CheckFailure, InvokeRefused, Properties
from engine.state import urns
from engine.values.model import contains_unknown
from engine.values.signatures import UNKNOWN_TEXTS


@dataclass(frozen=True, kw_only=True)
class InvokeResult:
    """The result of a function call, or the reasons for its rejection.

    `unknown` means that it was not called.
    """

    result: Properties | None = None
    failures: tuple[CheckFailure, ...] = ()
    unknown: bool = False


_UNKNOWN = InvokeResult(unknown=True)


class Invokes:
    """Calls provider functions for one program. Thread-safe."""

    def __init__(self, run: Run, registrar: Registrar, providers: Providers, transforms: Transforms) -> None:
        self._run = run
        self._registrar = registrar
        self._providers = providers
        self._transforms = transforms

    def invoke(self, goal: InvokeGoal, depends_on: Collection[str] = ()) -> InvokeResult:
        """Call a provider function. Raises ProviderError if it fails.

        A preview does not call it if an argument, the provider's configuration or a resource of `depends_on`
        is not known yet.
        """
        self._run.check()
        goal = self._transforms.apply_to_invoke(goal)
        if contains_unknown(goal.args) or self._registrar.awaits_creation(depends_on):
            return _UNKNOWN
        provider = self._providers.get(self._registrar.provider_reference(goal.resource))
        if isinstance(provider, Unconfigured):
            return _UNKNOWN
        try:
            return InvokeResult(result=self._run.call(provider.invoke, goal.token, goal.args))
        except InvokeRefused as rejection:
            return InvokeResult(failures=rejection.failures)

    def exists(self, goal: Goal, id_: str) -> bool | None:
        """Return whether a resource with this ID exists, or None if that is unknown in a preview.

        Nothing is recorded. Raises ProviderError if the provider's read fails.
        """
        self._run.check()
        provider = self._providers.get(self._registrar.provider_reference(goal))
        if id_ in UNKNOWN_TEXTS or isinstance(provider, Unconfigured):
            return None
        stack = self._run.stack
        urn = urns.make(stack.name, stack.project, goal.parent, goal.type, goal.name)
        result = self._run.call(provider.read, urn=urn, id=id_, inputs=goal.inputs, outputs={})
        return result.id is not None
