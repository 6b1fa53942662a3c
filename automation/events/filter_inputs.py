"""Special events that filters can be evaluated for: those with several sources, and partly known ones."""

from collections.abc import Callable, Iterable, Mapping
from typing import Any, Final, TypeVar

SOURCE: Final = "source"

_Result = TypeVar("_Result")


class AliasedEvent(dict[str, Any]):
    """The attributes of an event whose source has other names."""

    def __init__(self, attributes: Mapping[str, Any], aliases: Iterable[str] = ()) -> None:
        super().__init__(attributes)
        self.variants = [type(self)({**attributes, SOURCE: alias}) for alias in aliases]
        """The same event under each alias."""


def match_any_alias(
    compare: Callable[[Mapping[str, Any]], _Result],
) -> Callable[[Mapping[str, Any]], _Result | bool]:
    """Return a comparison that holds if it holds for the source or for one of its aliases.

    Apply it to single comparisons, never to their negation. A filter that excludes one name of a source then
    excludes the event, whatever its other names are.
    """

    def matches(event: Mapping[str, Any]) -> _Result | bool:
        return compare(event) or (isinstance(event, AliasedEvent) and any(map(compare, event.variants)))

    return matches


class UnknownAttribute(Exception):
    """The result of a filter depends on an attribute that a PartialEvent does not have."""


class PartialEvent(AliasedEvent):
    """The attributes that are known before an event exists. Reading another raises UnknownAttribute."""

    def __missing__(self, name: str) -> Any:
        raise UnknownAttribute(name)

    def __contains__(self, name: Any) -> bool:
        return self[name] is not None

    def get(self, name: str, default: Any = None) -> Any:
        """Return a known attribute."""
        return self[name]
