"""Registration of resources: finds the old state, inherits options, and checks the targets."""

import dataclasses
import threading
from collections.abc import Collection, Iterator, Mapping
from concurrent.futures import Future
from typing import Any

from engine.deployment import aliases, default_providers
from engine.deployment.default_providers import Package, Packages
from engine.deployment.journal import Entry
from engine.deployment.lifecycle import Lifecycle
from engine.deployment.operation_context import Run, StepFailed, Stopped
from engine.deployment.provider_instances import reference
from engine.deployment.resource_options import Goal
from engine.deployment.steps import Steps
from engine.deployment.targets import Targets
from engine.deployment.transforms import Transforms
from engine.errors import EngineError
from engine.reporting.events import Op, Step
from engine.state import urns
from engine.state.snapshot import ResourceState
from engine.values.model import contains_unknown


@dataclasses.dataclass(frozen=True)
class RegistrationResult:
    """Result of a registration: the recorded state, and whether the program can use it."""

    state: ResourceState
    failed: bool = False
    """The resource or one of its dependencies failed, and the operation continues without it."""
    unknown: bool = False
    """The resource does not exist, and this operation must not create it."""


class Registrar:
    """Handles the registrations of one program. Thread-safe.

    With `destroying` the program runs only for its hooks: only providers and components are created.
    """

    def __init__(
        self,
        run: Run,
        steps: Steps,
        targets: Targets,
        transforms: Transforms,
        config: Mapping[str, str],
        secret_keys: frozenset[str],
        *,
        destroying: bool = False,
    ) -> None:
        self.packages = Packages()
        self._transforms = transforms
        self._run = run
        self._journal = run.journal
        self._steps = steps
        self._targets = targets
        self._destroying = destroying
        self._config = config
        self._secret_keys = secret_keys
        self._goals: dict[str, Goal] = {}
        self._aliased: dict[str, str] = {}  # new URN -> old URN of an aliased resource
        self._alias_owners: dict[str, str] = {}  # old URN -> new URN
        self._claimed: set[str] = set()  # all registered URNs, new and old
        self._lifecycle = Lifecycle(run, steps, targets, aliased=self._aliased, registered=self._claimed)
        self._failed_urns: set[str] = set()  # failed, or skipped because a dependency failed
        self._absent: set[str] = set()  # missing resources that this operation must not create
        self._defaults: dict[Package, Future[str]] = {}
        self._lock = threading.Lock()

    @property
    def claimed(self) -> frozenset[str]:
        """URNs of the resources that the program registered, including their old URNs."""
        return frozenset(self._claimed)

    @property
    def failed_urns(self) -> frozenset[str]:
        """URNs of the resources that failed or were skipped, including their old URNs."""
        return frozenset(
            (*self._failed_urns, *(self._aliased[urn] for urn in self._failed_urns if urn in self._aliased))
        )

    def prepare(self, goal: Goal) -> Goal:
        """Return the program's goal after inheriting the parent's options and applying the transforms."""
        self._run.check()
        return self._transforms.apply_to_resource(
            self._inherit_options(goal), self._inherited_transforms(goal)
        )

    def register(self, goal: Goal) -> RegistrationResult:
        """Bring a resource to its desired state. `goal` must be the result of `prepare`.

        Raises Stopped or an error if this ends the operation.
        """
        self._run.check()
        try:
            if urns.is_provider_type(goal.type):
                goal = default_providers.with_plugin(goal, self._package(goal))
            elif goal.custom:
                goal = dataclasses.replace(goal, provider=self.provider_reference(goal))
        except StepFailed:
            return self._skip(_state(self._claim(goal), goal))
        urn = self._claim(goal)
        new = _state(urn, goal)
        old = self._find_old_entry(urn, goal)
        try:
            return self._deploy(goal, new, old)
        except StepFailed:
            return self._skip(dataclasses.replace(new, id=old.state.id) if old else new)

    def mark_failed(self, goal: Goal) -> RegistrationResult:
        """Record that a component failed. Its dependents are skipped, or the operation stops."""
        return self._skip(_state(self._urn(goal), goal))

    def read(self, goal: Goal, id_: str) -> RegistrationResult:
        """Read a resource that the stack does not manage. The goal has its known inputs."""
        self._run.check()
        try:
            goal = dataclasses.replace(goal, provider=self.provider_reference(goal))
        except StepFailed:
            return self._skip(_state(self._claim(goal), goal))
        urn = self._claim(goal)
        new = dataclasses.replace(_state(urn, goal), id=id_, external=True)
        if self._depends_on_failed(new):
            return self._skip(new)
        if self._targets.limited:
            self._keep_dependencies(new)
        if self._run.preview and self.awaits_creation(goal.dependencies):
            new = dataclasses.replace(new, id="")  # it may not exist until its dependencies do
        try:
            return RegistrationResult(self._steps.read(new, self._find_old_entry(urn, goal)))
        except StepFailed:
            return self._skip(new)

    def awaits_creation(self, resource_urns: Collection[str]) -> bool:
        """Return whether one of the resources, or a descendant of one, does not exist yet."""
        missing = self._failed_urns | self._absent
        return not missing.isdisjoint(resource_urns) or self._journal.awaits_creation(resource_urns)

    def provider_reference(self, goal: Goal) -> str:
        """Return the reference of the resource's provider. Default providers are created on first use."""
        name = urns.package_of(goal.type)
        parent = self._goals.get(goal.parent)
        explicit = goal.provider or goal.providers.get(name) or (parent and parent.providers.get(name))
        if explicit:
            return explicit
        if default_providers.is_default_provider_disabled(name, self._config):
            raise EngineError(
                f"Default provider for {name!r} disabled. {goal.type!r} must use an explicit provider, "
                "because the stack's configuration sets pulumi:disable-default-providers"
            )
        return self.default_reference(self._package(goal))

    def _package(self, goal: Goal) -> Package:
        package = Package.of(urns.package_of(goal.type), goal.version, goal.download_url)
        return self.packages.resolve(goal.package_ref, package)

    def default_reference(self, package: Package) -> str:
        """Return the reference of a package's default provider. Registers the provider on first use."""
        with self._lock:
            existing = self._defaults.get(package)
            if existing is None:
                future = self._defaults[package] = Future()
        if existing is not None:
            return existing.result()
        try:
            goal = default_providers.default_provider(package, self._config, self._secret_keys)
            result = self.register(goal)
            if result.failed:
                raise StepFailed
            future.set_result(reference(result.state.urn, result.state.id))
        except BaseException as error:
            future.set_exception(error)
            raise
        return future.result()

    def _deploy(self, goal: Goal, new: ResourceState, old: Entry | None) -> RegistrationResult:
        if self._depends_on_failed(new):
            return self._skip(new)
        if self._destroying:
            result = self._state_for_destroy(new, old)
            if result is not None:
                return result
        recreated = new.urn in self._lifecycle.delete_first.deleted
        if not (self._targets.covers(new) or recreated):
            return self._leave_unchanged(new, old)
        if self._targets.limited:
            self._keep_dependencies(new)
        return RegistrationResult(self._lifecycle.advance(goal, new, old))

    def _state_for_destroy(self, new: ResourceState, old: Entry | None) -> RegistrationResult | None:
        """Return the recorded state during a destroy, or None if the resource must be created."""
        managed = new.custom and not urns.is_provider_type(new.type)
        if not self._absent.isdisjoint(new.needs()) or (managed and old is None):
            return self._leave_unchanged(new, None)
        if not managed or old is None:
            return None
        if old.state.external or old.state.pending_replacement:
            # This stack never deletes it, regardless of the program's current options.
            self._journal.carry_forward([old.state.urn])
            return RegistrationResult(old.state)
        if self._targets.limited:
            self._keep_dependencies(new)  # An untargeted component has not been recorded.
        return RegistrationResult(self._steps.same(dataclasses.replace(new, inputs=old.state.inputs), old))

    def _leave_unchanged(self, new: ResourceState, old: Entry | None) -> RegistrationResult:
        """Leave a resource as it is recorded. A missing resource stays missing."""
        state = old.state if old else new
        with self._steps.running(Step(op=Op.SAME, old=old.state if old else None, new=state)):
            if old is None:
                self._absent.add(new.urn)
        return RegistrationResult(state, unknown=old is None)

    def _skip(self, new: ResourceState) -> RegistrationResult:
        if not self._run.options.continue_on_error:
            raise Stopped
        self._failed_urns.add(new.urn)
        return RegistrationResult(new, failed=True)

    def _depends_on_failed(self, new: ResourceState) -> bool:
        """Return whether a dependency failed. Providers must not receive the resulting unknown values."""
        if not self._failed_urns:
            return False
        unknown = new.custom and not self._run.preview and contains_unknown(new.inputs)
        return unknown or not self._failed_urns.isdisjoint(new.needs())

    def _keep_dependencies(self, new: ResourceState) -> None:
        """Check that the resource's dependencies exist, and record them before it."""
        dependencies = new.needs()
        for urn in sorted(dependencies & self._absent):
            text = f"Resource {new.urn!r} depends on {urn!r} which was not specified in --target list."
            self._run.fail(text, urn=new.urn, stop=not self._run.preview)
        self._run.check()
        self._journal.carry_forward(sorted(dependencies))

    def _inherit_options(self, goal: Goal) -> Goal:
        parent = self._goals.get(goal.parent)
        if parent is None:
            return goal
        inherited: dict[str, Any] = {}
        if goal.protect is None and parent.protect is not None:
            inherited["protect"] = parent.protect
        if goal.retain_on_delete is None and parent.retain_on_delete is not None:
            inherited["retain_on_delete"] = parent.retain_on_delete
        if not goal.deleted_with and parent.deleted_with:
            inherited["deleted_with"] = parent.deleted_with
        if not goal.provider and parent.provider and _inherits_provider(goal, parent):
            inherited["provider"] = parent.provider
        if not goal.custom and parent.providers:
            inherited["providers"] = {**parent.providers, **goal.providers}
        return dataclasses.replace(goal, **inherited) if inherited else goal

    def _inherited_transforms(self, goal: Goal) -> Iterator[str]:
        parent = self._goals.get(goal.parent)
        while parent is not None:
            yield from parent.transforms
            parent = self._goals.get(parent.parent)

    def _urn(self, goal: Goal) -> str:
        stack = self._run.stack
        return urns.make(stack.name, stack.project, goal.parent, goal.type, goal.name)

    def _claim(self, goal: Goal) -> str:
        urn = self._urn(goal)
        with self._lock:
            if urn in self._goals:
                raise EngineError(f"duplicate resource URN {urn!r}; give the resource a unique name")
            if urn in self._alias_owners:
                raise EngineError(
                    f"duplicate resource URN {urn!r}: {self._alias_owners[urn]!r} already claims it through "
                    f"an "
                    "alias; remove the alias or rename the resource"
                )
            self._goals[urn] = goal
            self._claimed.add(urn)
        self._lifecycle.delete_first.await_deletion(urn)
        return urn

    def _find_old_entry(self, urn: str, goal: Goal) -> Entry | None:
        existing = self._journal.old(urn)
        if existing is not None:
            return existing
        stack = self._run.stack
        parent_alias = self._aliased.get(goal.parent)
        for alias in aliases.candidates(
            goal, stack=stack.name, project=stack.project, parent_alias=parent_alias
        ):
            entry = self._journal.old(alias)
            if entry is not None and self._claim_alias(urn, alias):
                return entry
        return None

    def _claim_alias(self, urn: str, alias: str) -> bool:
        with self._lock:
            if alias in self._goals or alias in self._alias_owners:
                return False
            self._aliased[urn] = alias
            self._alias_owners[alias] = urn
            self._claimed.add(alias)
        self._lifecycle.delete_first.await_deletion(alias)
        return True


def _inherits_provider(goal: Goal, parent: Goal) -> bool:
    """Return whether the parent's provider belongs to the goal's package."""
    provider = urns.parse(urns.parse_reference(parent.provider).urn)
    return urns.package_of(provider.type) == urns.package_of(goal.type)


def _state(urn: str, goal: Goal) -> ResourceState:
    return ResourceState(
        urn=urn,
        custom=goal.custom,
        type=goal.type,
        inputs=goal.inputs,
        parent=goal.parent,
        protect=bool(goal.protect),
        dependencies=goal.dependencies,
        provider=goal.provider if goal.custom else "",
        import_id=goal.import_id,
        property_dependencies=goal.property_dependencies,
        additional_secret_outputs=goal.additional_secret_outputs,
        custom_timeouts=goal.custom_timeouts,
        retain_on_delete=bool(goal.retain_on_delete),
        deleted_with=goal.deleted_with,
        replace_with=goal.replace_with,
        replacement_trigger=goal.replacement_trigger,
        ignore_changes=goal.ignore_changes,
        replace_on_changes=goal.replace_on_changes,
        hide_diff=goal.hide_diff,
        resource_hooks=goal.hooks,
    )
