"""Remote components of a program, which providers in this process construct (see `construct`)."""

from concurrent.futures import Future

from engine.deployment.construct import Constructed, Constructs, Registered
from engine.deployment.operation_context import Run, StepFailed, Stopped
from engine.deployment.provider_instances import Providers
from engine.deployment.registration import Registrar
from engine.deployment.resource_options import Goal
from engine.deployment.worker_threads import Workers
from engine.errors import Unsupported
from engine.provider import ProviderError
from engine.reporting.masking import masking
from engine.state.urns import package_of


class Components:
    """Constructs remote components."""

    def __init__(self, run: Run, registrar: Registrar, providers: Providers, workers: Workers) -> None:
        self._run = run
        self._registrar = registrar
        self._providers = providers
        self._workers = workers

    def construct(self, goal: Goal) -> Constructed:
        """Construct the component. The caller must record its outputs.

        Raises Unsupported if the provider does not implement components, Stopped if the component failed.
        """
        self._run.check()
        goal = self._registrar.prepare(goal)
        provider = self._provider(goal)
        # Use a separate pool, so that a component that waits for nested components does not block their
        # threads.
        with self._workers.executor(self._run.parallel) as pool:

            def register(resource: Goal) -> Future[Registered]:
                return pool.submit(self._register, resource, goal)

            try:
                with masking(goal.inputs):
                    return provider.construct(goal, register, preview=self._run.preview)
            except ProviderError as error:
                self._run.fail(f"{goal.type} resource {goal.name!r} has a problem: {error}", cause=error)
                raise Stopped from error

    def _provider(self, goal: Goal) -> Constructs:
        provider = self._providers.get(self._registrar.provider_reference(goal))
        if isinstance(provider, Constructs):
            return provider
        raise Unsupported(
            f"{goal.type} {goal.name!r} is a remote component, and the standalone engine's provider of "
            f"{package_of(goal.type)!r} does not implement components; remove it, or run the "
            "stack with Pulumi's own engine"
        )

    def _register(self, resource: Goal, component: Goal) -> Registered:
        if not _is_same(resource, component):  # the component itself was already transformed
            resource = self._registrar.prepare(resource)
        result = self._registrar.register(resource)
        if result.failed:
            raise StepFailed
        return Registered(urn=result.state.urn, id=result.state.id, outputs=result.state.outputs)


def _is_same(left: Goal, right: Goal) -> bool:
    return (left.type, left.name, left.parent) == (right.type, right.name, right.parent)
