"""Resolves aliases, the other URNs under which a resource may be recorded.

A resource has its own aliases and those that it inherits from its parent. If it is found by an alias,
references to it are updated to its new URN.
"""

from collections.abc import Iterator, Mapping, Set

from engine.deployment.resource_options import Alias, Goal
from engine.state import urns
from engine.state.snapshot import ResourceState, altered
from engine.state.urns import is_provider_type


def candidates(goal: Goal, *, stack: str, project: str, parent_alias: str | None) -> list[str]:
    """Return the possible old URNs, most likely first.

    `parent_alias` is the parent's old URN, if the parent was found by an alias.
    """
    direct = [_alias_to_urn(alias, goal, stack, project) for alias in goal.aliases]
    if not parent_alias:
        return list(dict.fromkeys(direct))
    parent_name = urns.parse(goal.parent).name
    identities = [(goal.name, goal.type), *((urns.parse(urn).name, urns.parse(urn).type) for urn in direct)]
    implied = [
        urns.inherited_alias(name=name, type_=type_, parent_name=parent_name, parent_alias=parent_alias)
        for name, type_ in identities
    ]
    return list(dict.fromkeys([*direct, *implied]))


def _alias_to_urn(alias: Alias, goal: Goal, stack: str, project: str) -> str:
    if alias.urn:
        return alias.urn
    parent = alias.parent or ("" if alias.no_parent else goal.parent)
    return urns.make(
        alias.stack or stack,
        alias.project or project,
        parent,
        alias.type or goal.type,
        alias.name or goal.name,
    )


def with_renamed_references(
    states: tuple[ResourceState, ...], names: Mapping[str, str]
) -> Iterator[ResourceState]:
    """Return the states with new URNs in their references.

    A replaced provider that is pending deletion keeps its URN, and so do references with its ID.
    """
    provider_references = {f"{state.urn}::{state.id}" for state in states if is_provider_type(state.type)}
    for state in states:
        yield _rename_references(state, names, provider_references) if names.keys() & state.needs() else state


def _rename_references(
    state: ResourceState, names: Mapping[str, str], provider_references: Set[str]
) -> ResourceState:
    urn, separator, id_ = state.provider.rpartition("::")
    provider = (
        state.provider if state.provider in provider_references else f"{names.get(urn, urn)}{separator}{id_}"
    )
    return altered(
        state,
        parent=names.get(state.parent, state.parent),
        deleted_with=names.get(state.deleted_with, state.deleted_with),
        provider=provider,
        dependencies=tuple(names.get(item, item) for item in state.dependencies),
        replace_with=tuple(names.get(item, item) for item in state.replace_with),
        property_dependencies={
            key: [names.get(item, item) for item in urns] for key, urns in state.property_dependencies.items()
        },
    )
