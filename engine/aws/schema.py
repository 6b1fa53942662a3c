"""Declarations of resource types: a table of properties, and the functions that call the service.

Property names, types and defaults match pulumi-aws 7 (the `*Args` classes in
`sdk/python/pulumi_aws/<module>`). Forced replacements and computed values match terraform-provider-aws
(`internal/service/<service>`). Checks, diffs, previews and recorded inputs are derived from these tables.
"""

import enum
from collections.abc import Callable, Mapping
from dataclasses import dataclass, field
from typing import Any

from engine.aws.client import Aws

Json = dict[str, Any]


class Kind(enum.Enum):
    """Type of a property."""

    STRING = "a string"
    BOOL = "true or false"
    INT = "an integer"
    DOCUMENT = "a JSON document, as a string or an object"
    LIST = "a list"
    SET = "an unordered list"
    MAP = "a map of strings"
    OBJECT = "an object"
    ASSET = "a file or string asset"


@dataclass(frozen=True, kw_only=True)
class Prop:
    """A property of a resource or of an object inside one."""

    kind: Kind = Kind.STRING
    required: bool = False
    output: bool = False
    """Whether only the service sets the value."""
    computed: bool = False
    """Whether the service chooses the value if the program does not.

    Any value then equals a missing input.
    """
    local: bool = False
    """Whether the value is only in the state and never returned by the service."""
    force_new: bool = False
    secret: bool = False
    """Whether the output is secret."""
    default: Any = None
    choices: tuple[str, ...] = ()
    length: int = 0
    """Maximum length of a string. 0 for no limit."""
    canonical: Callable[[Any], Any] | None = None
    """Converts equivalent values to one form. Never called with UNKNOWN or None."""
    fields: "Mapping[str, Prop]" = field(default_factory=dict)
    """Properties of an OBJECT, or of the objects in a LIST or SET. Empty for a list of strings."""
    api: str = ""
    """Name in the service's API, if it is not the capitalised property name."""


def text(**options: Any) -> Prop:
    """Declare a string."""
    return Prop(**options)


def flag(**options: Any) -> Prop:
    """Declare a boolean."""
    return Prop(kind=Kind.BOOL, **options)


def number(**options: Any) -> Prop:
    """Declare an integer."""
    return Prop(kind=Kind.INT, **options)


def document(canonical: Callable[[Any], Any], **options: Any) -> Prop:
    """Declare a JSON document, which is compared in canonical form."""
    return Prop(kind=Kind.DOCUMENT, canonical=canonical, **options)


def strings(**options: Any) -> Prop:
    """Declare a set of strings."""
    return Prop(kind=Kind.SET, **options)


def mapping(**options: Any) -> Prop:
    """Declare a map of strings."""
    return Prop(kind=Kind.MAP, **options)


def block(fields: Mapping[str, Prop], **options: Any) -> Prop:
    """Declare an object."""
    return Prop(kind=Kind.OBJECT, fields=fields, **options)


def blocks(fields: Mapping[str, Prop], *, ordered: bool = True, **options: Any) -> Prop:
    """Declare a list (or set) of objects."""
    return Prop(kind=Kind.LIST if ordered else Kind.SET, fields=fields, **options)


OUTPUT = Prop(output=True)
"""A string that the service sets."""


@dataclass(frozen=True, kw_only=True)
class Autoname:
    """Rule for the generated name of a resource: `<name>-<7 hex digits>`.

    pulumi-aws: `tfbridge.AutoName` in provider/resources.go.
    """

    property: str = "name"
    length: int = 255
    """Maximum length of a name."""
    form: Callable[[str, Json], str] = lambda name, inputs: name
    """Adjusts the name to make it valid, for example by lowercasing it or adding a prefix or suffix."""
    digits: int = 7
    unless: tuple[str, ...] = ()
    """Properties that replace the generated name."""


@dataclass(frozen=True, kw_only=True)
class Created:
    """Result of a create call: the id, and outputs that cannot be read later."""

    id: str
    outputs: Json = field(default_factory=dict)


@dataclass(frozen=True, kw_only=True)
class Change:
    """An update in place: recorded outputs, new inputs, and the names of differing top-level properties."""

    old: Json
    new: Json
    names: frozenset[str]

    def touches(self, *names: str) -> bool:
        """Return whether one of the properties differs."""
        return not self.names.isdisjoint(names)


@dataclass(frozen=True, kw_only=True)
class ResourceType:
    """A resource type. Its functions get plain values without secrets and unknowns."""

    type: str
    props: Mapping[str, Prop]
    create: Callable[[Aws, Json], Created]
    """Create the resource with a single atomic call."""
    read: Callable[[Aws, str, Json], Json | None]
    """Return the resource's current state, or None if it does not exist.

    It receives the ID and the recorded values. Outputs override inputs, and an import passes no values.
    """
    delete: Callable[[Aws, str, Json], None]
    """Delete the resource with this id and recorded outputs. Succeeds if it does not exist."""
    complete: Callable[[Aws, str, Json], None] | None = None
    """Complete the creation after the first call."""
    update: Callable[[Aws, str, Change], None] | None = None
    tag: "Callable[[Aws, str, Json, Mapping[str, str], list[str]], None] | None" = None
    """Set and remove tags of a resource, given by id and recorded outputs."""
    find: Callable[[Aws, Json], str | None] | None = None
    """Return the ID of the resource that was created from these inputs, or None if there is none.

    Not set if repeating the create is harmless, or if the inputs do not identify a resource.
    """
    autoname: Autoname | None = None
    regional: bool = True
    unsupported: Mapping[str, str] = field(default_factory=dict)
    """Unsupported properties of pulumi-aws, with their alternatives."""
    exclusive: tuple[tuple[str, ...], ...] = ()
    """Groups of mutually exclusive properties."""
    forbidden: Callable[[Json, Json], str | None] | None = None
    """Return why the service cannot update the recorded outputs to the new inputs, or None if it can."""
    leaf: bool = False
    """Whether this is a setting of another resource. Such a resource is deleted before it is replaced."""


def regional(props: Mapping[str, Prop]) -> dict[str, Prop]:
    """Add `region`, which all regional resources have since pulumi-aws 7."""
    return {**props, "region": text(computed=True, local=True, force_new=True)}


def tagged(props: Mapping[str, Prop]) -> dict[str, Prop]:
    """Add `tags` (of the program and the provider's defaults) and `tagsAll`."""
    return {**props, "tags": mapping(), "tagsAll": mapping(output=True)}
