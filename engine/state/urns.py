"""Resource URNs, `urn:pulumi:<stack>::<project>::<type>::<name>`, and references to providers.

The type is qualified: the types of the ancestors come first, joined by `$`.
"""

from typing import NamedTuple

STACK_TYPE = "pulumi:pulumi:Stack"
PROVIDER_PREFIX = "pulumi:providers:"
_PREFIX = "urn:pulumi:"


class Urn(NamedTuple):
    """The parts of a URN. `name` may contain `::`."""

    stack: str
    project: str
    qualified_type: str
    name: str

    @property
    def type(self) -> str:
        """The type without its ancestors."""
        return self.qualified_type.rsplit("$", 1)[-1]

    def __str__(self) -> str:
        return f"{_PREFIX}{self.stack}::{self.project}::{self.qualified_type}::{self.name}"


def parse(urn: str) -> Urn:
    """Split a URN. Raises ValueError if it is malformed."""
    if not urn.startswith(_PREFIX):
        raise ValueError(f"{urn!r} is not a URN: it does not start with {_PREFIX!r}")
    parts = urn[len(_PREFIX) :].split("::", 3)
    if len(parts) != 4 or not all(parts):
        raise ValueError(f"{urn!r} is not a URN: expected {_PREFIX}<stack>::<project>::<type>::<name>")
    return Urn(*parts)


def make(stack: str, project: str, parent: str, type_: str, name: str) -> str:
    """Return the URN of a resource. `parent` is the parent's URN, or empty."""
    parent_type = parse(parent).qualified_type if parent else STACK_TYPE
    qualified = type_ if parent_type == STACK_TYPE else f"{parent_type}${type_}"
    return str(Urn(stack, project, qualified, name))


def is_provider_type(type_: str) -> bool:
    """Return whether the type is a provider type."""
    return type_.startswith(PROVIDER_PREFIX)


def package_of(type_: str) -> str:
    """Return the package of a resource type or function token."""
    if is_provider_type(type_):
        return type_[len(PROVIDER_PREFIX) :]
    return type_.split(":", 1)[0]


def is_default_provider(urn: str) -> bool:
    """Return whether the URN belongs to a default provider.

    Users do not see these, and they are not counted.
    """
    parts = parse(urn)
    return is_provider_type(parts.qualified_type) and parts.name.startswith("default")


class ProviderReference(NamedTuple):
    """A resource's reference to its provider: the provider's URN and id."""

    urn: str
    id: str

    def __str__(self) -> str:
        return f"{self.urn}::{self.id}"


def parse_reference(reference: str) -> ProviderReference:
    """Split `<urn>::<id>` at the last `::`. Raises ValueError if it is malformed."""
    urn, separator, id_ = reference.rpartition("::")
    if not separator or not urn.startswith(_PREFIX) or not id_:
        raise ValueError(f"{reference!r} is not a provider reference: expected <urn>::<id>")
    return ProviderReference(urn, id_)


def inherited_alias(*, name: str, type_: str, parent_name: str, parent_alias: str) -> str:
    """Return the URN that a child had under its parent's old URN.

    If the child's name starts with its parent's name, that prefix is assumed to have been renamed too.
    """
    old = parse(parent_alias)
    if name.startswith(parent_name):
        name = old.name + name[len(parent_name) :]
    return make(old.stack, old.project, parent_alias, type_, name)
