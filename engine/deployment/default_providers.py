"""Packages without an explicit provider, and their default providers."""

import dataclasses
import json
import re
import threading
import uuid
from collections.abc import Collection, Mapping
from typing import Any, Final, NamedTuple

from engine.deployment.resource_options import Goal
from engine.errors import EngineError, Unsupported
from engine.state.urns import PROVIDER_PREFIX
from engine.values.model import Secret

BUILTIN: Final = "pulumi"
"""The engine's own package."""

_DISABLE_DEFAULTS_KEY: Final = "pulumi:disable-default-providers"
_SUPPORTED_PULUMI_KEYS: Final = frozenset({_DISABLE_DEFAULTS_KEY, "pulumi:tags", "pulumi:template"})
"""Keys in the `pulumi:` namespace that are supported or have no effect on resources."""
_NUMBER: Final = r"(0|[1-9][0-9]*)"
_IDENTIFIERS: Final = r"([0-9A-Za-z-]+(?:\.[0-9A-Za-z-]+)*)"
_VERSION: Final = re.compile(rf"{_NUMBER}\.{_NUMBER}\.{_NUMBER}(?:-{_IDENTIFIERS})?(?:\+{_IDENTIFIERS})?")


class Package(NamedTuple):
    """Identity of a default provider: package name, version and download URL ("" if not set)."""

    name: str
    version: str = ""
    url: str = ""

    @classmethod
    def of(cls, name: str, version: str, url: str) -> "Package":
        """Return the package of a request. Raises EngineError if the version is not a semantic version."""
        if version and not _VERSION.fullmatch(version):
            raise EngineError(
                f"{version!r} is not a valid version of package {name!r}: expected "
                "<major>.<minor>.<patch>, as in '1.2.3', '1.2.3-beta.1' or '1.2.3+build'"
            )
        return cls(name, version, url.removesuffix("/"))


class Packages:
    """The packages that a program registered, by reference. Thread-safe."""

    def __init__(self) -> None:
        self._by_reference: dict[str, Package] = {}
        self._lock = threading.Lock()

    def register(self, package: Package) -> str:
        """Return the package's reference. The same package always gets the same reference."""
        with self._lock:
            for reference, registered in self._by_reference.items():
                if registered == package:
                    return reference
            reference = str(uuid.uuid4())
            self._by_reference[reference] = package
            return reference

    def resolve(self, reference: str, package: Package) -> Package:
        """Return the package of a reference, or the given one if there is no reference."""
        if not reference:
            return package
        if reference not in self._by_reference:
            raise Unsupported(f"the package reference {reference!r} was not registered in this run")
        return self._by_reference[reference]


def reject_unsupported_keys(config: Mapping[str, str]) -> None:
    """Raise Unsupported for `pulumi:` keys that would affect an update but are not implemented."""
    for key in sorted(config):
        if key.startswith(f"{BUILTIN}:") and key not in _SUPPORTED_PULUMI_KEYS:
            remedy = (
                "set resource names explicitly in the program" if key == "pulumi:autonaming" else "remove it"
            )
            raise Unsupported(f"the configuration key {key} is not supported by this engine: {remedy}")


def default_provider(package: Package, config: Mapping[str, str], secret_keys: Collection[str]) -> Goal:
    """Return the registration of a package's default provider.

    Its inputs are the stack's configuration in the package's namespace, and the requested version, if any.
    """
    prefix = f"{package.name}:"
    inputs: dict[str, Any] = {
        key.removeprefix(prefix): Secret(value) if key in secret_keys else value
        for key, value in config.items()
        if key.startswith(prefix)
    }
    goal = Goal(type=PROVIDER_PREFIX + package.name, name=_name(package), custom=True, inputs=inputs)
    return with_plugin(goal, package)


def is_default_provider_disabled(package: str, config: Mapping[str, str]) -> bool:
    """Return whether the stack's configuration disables default providers of the package.

    Raises EngineError if the setting is not a list of strings.
    """
    text = config.get(_DISABLE_DEFAULTS_KEY, "")
    if package == BUILTIN or not text:
        return False
    try:
        names = json.loads(text)
    except ValueError:
        names = None
    if not isinstance(names, list) or not all(isinstance(name, str) for name in names):
        raise EngineError(
            f"the configuration {_DISABLE_DEFAULTS_KEY} is {text!r}: expected a JSON list of package names, "
            f"or '[\"*\"]'"
        )
    return not {"*", package}.isdisjoint(name.strip() for name in names)


def with_plugin(goal: Goal, package: Package) -> Goal:
    """Return a provider's registration with the plugin's version and URL added to its inputs, if set."""
    if not package.version and not package.url:
        return goal
    version = {"version": package.version} if package.version else {}
    internal = {"pluginDownloadURL": package.url} if package.url else {}
    return dataclasses.replace(goal, inputs={**goal.inputs, **version, "__internal": internal})


def _name(package: Package) -> str:
    """Return Pulumi's name of the default provider: the parts of the version, and the escaped URL."""
    match = _VERSION.fullmatch(package.version)
    parts = [part for group in match.groups("") for part in group.split(".") if part] if match else []
    segments = (segment for segment in package.url.split("/") if segment)
    url = "/".join(re.sub(r"[^A-Za-z0-9_.-]", "_", segment) for segment in segments)
    return "_".join(["default", *parts, *([url] if url else [])])
