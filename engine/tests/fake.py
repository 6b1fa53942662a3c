"""An in-memory fake provider.

Tests can make its calls fail, hang or partially fail.
"""

import copy
import itertools
import threading
from collections.abc import Callable
from typing import Any

import pulumi
from pulumi import ResourceTransformArgs, ResourceTransformResult

from engine.provider import (
    CheckFailure,
    CheckResult,
    CreateResult,
    DiffKind,
    DiffResult,
    InvokeRefused,
    PartialFailure,
    Properties,
    PropertyDiff,
    ProviderError,
    ReadResult,
)
from engine.values.model import contains_unknown, unwrap

Transform = Callable[[ResourceTransformArgs], ResourceTransformResult | None]

_KINDS = {(False, True): DiffKind.ADD, (True, False): DiffKind.DELETE, (True, True): DiffKind.UPDATE}
"""Kinds of differences by whether the property was there before, and is now."""

Behaviour = Callable[[str, Properties], None]


class World:
    """State shared by a test's fake providers: resources, recorded calls and injected faults."""

    def __init__(self) -> None:
        self.resources: dict[str, Properties] = {}
        self.calls: list[tuple[str, str]] = []
        self.faults: dict[tuple[str, str], Behaviour] = {}
        self.unready: dict[str, tuple[str, ...]] = {}
        """By name, why reads report a resource as unready."""
        self.detailed = False
        """Whether diffs include per-path details."""
        self.canceled = 0
        """The number of `cancel` calls."""
        self.configs: list[Properties] = []
        self._ids = itertools.count(1)
        self._lock = threading.Lock()

    def provider(self) -> "FakeProvider":
        """Creates a provider instance. Used as the provider factory."""
        return FakeProvider(self)

    def copy(self) -> "World":
        """Returns an independent copy that has the same resources."""
        other = World()
        other.resources = copy.deepcopy(self.resources)
        other._ids = itertools.count(len(self.calls) + 1)  # keeps IDs unique
        return other

    def fail(self, call: str, name: str, text: str = "it broke") -> None:
        """Makes a call for the named resource fail without effect."""

        def behave(_: str, __: Properties) -> None:
            raise ProviderError(text)

        self.faults[call, name] = behave

    def fail_partially(self, call: str, name: str, reason: str = "not ready") -> None:
        """Makes a call take effect but report that the resource is not ready."""

        def behave(id_: str, outputs: Properties) -> None:
            raise PartialFailure(id=id_, outputs=outputs, reasons=(reason,))

        self.faults[call, name] = behave

    def hang(self, call: str, name: str) -> tuple[threading.Event, threading.Event]:
        """Makes a call block. Returns the events `(started, resume)`."""
        started, resume = threading.Event(), threading.Event()

        def behave(_: str, __: Properties) -> None:
            started.set()
            assert resume.wait(20)

        self.faults[call, name] = behave
        return started, resume

    def clear_faults(self) -> None:
        self.faults.clear()

    def named(self, name: str) -> Properties:
        """Return the one existing resource of that name."""
        [resource] = [item for item in self.resources.values() if item["name"] == name]
        return resource

    def delete_out_of_band(self, name: str) -> None:
        """Deletes the resources of that name without the engine's knowledge."""
        self.resources = {id_: item for id_, item in self.resources.items() if item["name"] != name}

    def names(self, call: str) -> list[str]:
        """Return the names for which a call was made, in order."""
        return [name for recorded_call, name in self.calls if recorded_call == call]

    def record_call(self, call: str, urn: str, id_: str = "", outputs: Properties | None = None) -> None:
        name = urn.rsplit("::", 1)[-1]
        with self._lock:
            self.calls.append((call, name))
        behaviour = self.faults.get((call, name))
        if behaviour is not None:
            behaviour(id_, outputs or {})

    def next_id(self, name: str) -> str:
        return f"{name}-{next(self._ids)}"


class FakeProvider:
    """The provider of the package `fake`.

    It accepts any input except `invalid`. Changing `forced` forces a replacement, and changing `first` forces
    a delete-before-replace. Outputs are the inputs plus `name`, and `answer` if `computed` is set.
    """

    def __init__(self, world: World) -> None:
        self._world = world
        self.config: Properties = {}

    def check_config(self, urn: str, olds: Properties, news: Properties) -> CheckResult:
        return CheckResult(inputs=news)

    def diff_config(self, urn: str, olds: Properties, news: Properties) -> DiffResult:
        replaces = ("region",) if olds.get("region") != news.get("region") else ()
        return DiffResult(changes=unwrap(olds) != unwrap(news), replaces=replaces)

    def configure(self, inputs: Properties) -> None:
        self.config = inputs
        self._world.configs.append(inputs)

    def check(self, *, urn: str, olds: Properties, news: Properties, random_seed: bytes) -> CheckResult:
        self._world.record_call("check", urn)
        assert len(random_seed) == 32
        if "invalid" in news:
            return CheckResult(inputs=news, failures=(CheckFailure("invalid", "it is not allowed"),))
        return CheckResult(inputs=news)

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
        self._world.record_call("diff", urn)
        old, new = unwrap(old_inputs), unwrap(news)
        diffs = tuple(key for key in {**old, **new} if old.get(key) != new.get(key))
        replaces = tuple(key for key in diffs if key in ("forced", "first"))
        detailed = {}
        if self._world.detailed:
            kinds = {key: (key in old, key in new) for key in diffs}
            detailed = {key: PropertyDiff(_KINDS[kind]) for key, kind in kinds.items()}
        return DiffResult(
            changes=bool(diffs),
            diffs=diffs,
            replaces=replaces,
            detailed=detailed,
            delete_before_replace="first" in replaces,
        )

    def create(
        self, *, urn: str, inputs: Properties, timeout: float | None = None, preview: bool = False
    ) -> CreateResult:
        if preview:
            return CreateResult(id="", outputs={**inputs})
        assert not contains_unknown(inputs)
        name = urn.rsplit("::", 1)[-1]
        id_ = self._world.next_id(name)
        outputs = self._outputs(name, inputs)
        fault = self._world.faults.get(("create", name))
        if fault is None or getattr(fault, "__qualname__", "").startswith("World.fail_partially"):
            self._world.resources[id_] = outputs
            self._world.record_call("create", urn, id_, outputs)
        else:
            self._world.record_call("create", urn, id_, outputs)
            self._world.resources[id_] = outputs
        return CreateResult(id=id_, outputs=outputs)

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
        name = urn.rsplit("::", 1)[-1]
        outputs = self._outputs(name, news)
        if preview:
            return outputs
        self._world.record_call("update", urn, id, outputs)
        self._world.resources[id] = outputs
        return outputs

    def delete(
        self,
        *,
        urn: str,
        id: str,
        old_inputs: Properties,
        old_outputs: Properties,
        timeout: float | None = None,
    ) -> None:
        self._world.record_call("delete", urn, id)
        self._world.resources.pop(id, None)

    def read(
        self,
        *,
        urn: str,
        id: str,
        inputs: Properties,
        outputs: Properties,
        timeout: float | None = None,
    ) -> ReadResult:
        self._world.record_call("read", urn, id)
        resource = self._world.resources.get(id)
        if resource is None:
            return ReadResult(id=None)
        live_inputs = {key: value for key, value in resource.items() if key not in ("name", "answer")}
        reasons = self._world.unready.get(urn.rsplit("::", 1)[-1], ())
        return ReadResult(id=id, inputs=live_inputs, outputs=resource, reasons=reasons)

    def cancel(self) -> None:
        self._world.canceled += 1

    def invoke(self, token: str, args: Properties) -> Properties:
        self._world.record_call("invoke", f"::{token}")
        if args.get("fail"):
            raise ProviderError("no such thing")
        if isinstance(args.get("numbers"), str):
            raise InvokeRefused(CheckFailure("numbers", "they must be numbers"))
        return {"sum": sum(args.get("numbers", [])), **self.config}

    @staticmethod
    def _outputs(name: str, inputs: Properties) -> Properties:
        answer: Properties = {"answer": "42"} if inputs.get("computed") else {}
        return {**inputs, "name": name, **answer}


class Thing(pulumi.CustomResource):
    """A resource of the package."""

    answer: pulumi.Output[str]
    name: pulumi.Output[str]

    def __init__(self, name: str, opts: pulumi.ResourceOptions | None = None, **props: Any) -> None:
        super().__init__("fake:index:Thing", name, {"answer": None, "name": None, **props}, opts)


class Group(pulumi.ComponentResource):
    """A component."""

    def __init__(
        self,
        name: str,
        opts: pulumi.ResourceOptions | None = None,
        props: dict[str, Any] | None = None,
        outputs: dict[str, Any] | None = None,
    ) -> None:
        super().__init__("fake:index:Group", name, props, opts)
        self.register_outputs(outputs or {})


class FakeCloud(pulumi.ProviderResource):
    """An explicit provider of the package."""

    def __init__(self, name: str, opts: pulumi.ResourceOptions | None = None, **props: Any) -> None:
        super().__init__("fake", name, props, opts)


def add_props_transform(**props: Any) -> Transform:
    """A transform that adds properties to every Thing."""

    def transform(args: ResourceTransformArgs) -> ResourceTransformResult | None:
        if args.type_ != "fake:index:Thing":
            return None
        return ResourceTransformResult({**args.props, **props}, args.opts)

    return transform


def linked_resources() -> None:
    """Declares every kind of reference: parent, provider, dependencies, deletedWith and values."""
    group = Group("group")
    first = Thing("first", pulumi.ResourceOptions(parent=group), size=1)
    second = Thing("second", pulumi.ResourceOptions(depends_on=[first], deleted_with=first), of=first.id)
    Thing("third", pulumi.ResourceOptions(replace_with=[second]), ref=first)
    pulumi.export("id", second.id)
