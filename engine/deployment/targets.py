"""Selection of the resources that an operation may change, by targets and excludes."""

import re
from collections.abc import Collection, Iterable, Sequence

from engine.options import Options
from engine.state.snapshot import ResourceState
from engine.state.urns import STACK_TYPE, is_provider_type


class Patterns:
    """URNs and patterns. `*` matches any text without `:`, `**` matches any text."""

    def __init__(self, texts: Iterable[str]) -> None:
        texts = tuple(texts)
        self.literals = tuple(text for text in texts if "*" not in text)
        """The URNs without wildcards, in their original order."""
        self._globs = tuple(re.compile(_pattern_to_regex(text)) for text in texts if "*" in text)
        self._literal_set = frozenset(self.literals)

    def __bool__(self) -> bool:
        return bool(self.literals or self._globs)

    def match(self, urn: str) -> bool:
        """Return whether the URN matches."""
        if urn in self._literal_set:
            return True
        return bool(self._globs) and any(glob.fullmatch(urn) for glob in self._globs)

    def unknown(self, known: Collection[str]) -> list[str]:
        """Return the URNs without wildcards that are not in `known`."""
        return [urn for urn in self.literals if urn not in known]


class Targets:
    """The selection of one operation. Thread-safe.

    Resources must be checked in order of dependency, because the selection of a resource may include its
    dependents.
    """

    def __init__(self, options: Options) -> None:
        self.named = Patterns(options.targets)
        self.replaced = Patterns(options.replace)
        self.excluded = Patterns(options.excludes)
        self._target_dependents = options.target_dependents
        self._exclude_dependents = options.exclude_dependents
        self._matched_urns: set[str] = set()  # targets or excluded resources so far, to find their dependents
        self.limited = bool(self.named or self.excluded)
        """Whether targets or excludes restrict the operation."""

    def covers(self, state: ResourceState) -> bool:
        """Return whether a resource may be changed. The stack and providers are always included."""
        if not self.limited:
            return True
        return self._is_selected(state) or is_provider_type(state.type) or state.type == STACK_TYPE

    def readable(self, states: Iterable[ResourceState]) -> list[ResourceState]:
        """Return the recorded resources that a refresh may read. `states` are in file order."""
        return [state for state in states if not self.limited or self._is_selected(state)]

    def deletable(self, states: Sequence[ResourceState]) -> set[str]:
        """Return the URNs of recorded resources that may be deleted, or must be deleted with others.

        With targets, these are the targets and their dependents; `is_untargeted` reports whether a dependent
        is disallowed. Dependencies of excluded resources must not be deleted. `states` are in file order.
        """
        if self.named:
            return dependents(states, {state.urn for state in states if self.named.match(state.urn)})
        retained = {state.urn for state in states if self.excluded.match(state.urn)}
        if self._exclude_dependents:
            retained = dependents(states, retained)
        retained = _with_dependencies(states, retained)
        return {state.urn for state in states} - retained

    def is_untargeted(self, urn: str) -> bool:
        """Return whether the targets do not allow the deletion of a resource."""
        return bool(self.named) and not self._target_dependents and not self.named.match(urn)

    def _is_selected(self, state: ResourceState) -> bool:
        by_target = bool(self.named)
        include_dependents = self._target_dependents if by_target else self._exclude_dependents
        matches = (self.named if by_target else self.excluded).match(state.urn)
        if matches or (include_dependents and not self._matched_urns.isdisjoint(state.needs())):
            self._matched_urns.add(state.urn)
            return by_target
        return not by_target


def dependents(states: Iterable[ResourceState], roots: set[str]) -> set[str]:
    """Return the roots and their direct and indirect dependents. `states` are in file order."""
    selected = set(roots)
    for state in states:
        if not selected.isdisjoint(state.needs()):
            selected.add(state.urn)
    return selected


def _with_dependencies(states: Sequence[ResourceState], roots: set[str]) -> set[str]:
    selected = set(roots)
    for state in reversed(states):
        if state.urn in selected:
            selected |= state.needs()
    return selected


def _pattern_to_regex(pattern: str) -> str:
    """Return the regular expression of a pattern."""
    return ".*".join("[^:]*".join(map(re.escape, part.split("*"))) for part in pattern.split("**"))


def unknown_target_message(urn: str) -> str:
    """Return the message for a target that neither the state nor the program has."""
    text = f"Target {urn!r} could not be found in the stack."
    return text if "$" in urn else f"{text} Did you forget to escape $ in your shell?"
