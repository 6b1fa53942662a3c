"""The state commands protect, unprotect and remove. They edit only the state, not the resources."""

import argparse
import difflib
from collections.abc import Collection, Iterable, Sequence
from typing import Any, Final

from engine.cli import confirmation
from engine.cli.exit_codes import usage_error
from engine.cli.session import Session
from engine.errors import EngineError

Document = dict[str, Any]

_PROTECT_WARNING: Final = (
    "This will protect by modifying the stack state directly.\n"
    "If your program does not also set the 'protect' resource option, the resource is unprotected the next "
    "time that your program runs (e.g. as part of an `up`)"
)
_EDIT_WARNING: Final = "This command will edit your stack's state directly."


def protect(session: Session, args: argparse.Namespace) -> int:
    """Protect resources against deletion, until the program changes the protection."""
    return _protect(session, args, enabled=True, warning=_PROTECT_WARNING)


def unprotect(session: Session, args: argparse.Namespace) -> int:
    """Allow the deletion of resources, until the program changes the protection."""
    return _protect(session, args, enabled=False, warning=_EDIT_WARNING)


def remove(session: Session, args: argparse.Namespace) -> int:
    """Remove resources from the state without deleting them."""
    if args.all and args.urns:
        raise usage_error("cannot specify a resource URN when deleting all resources")
    _validate_and_confirm(session, args, "deleted", _EDIT_WARNING)

    selected_urns = None if args.all else args.urns
    count = session.stacks.edit(
        session.stack,
        lambda resources: without_resources(
            resources, selected_urns, force=args.force, dependents=args.target_dependents
        ),
    )
    session.terminal.echo("Resource deleted" if count == 1 else f"{count} resources deleted")
    return 0


def _protect(session: Session, args: argparse.Namespace, *, enabled: bool, warning: str) -> int:
    past_tense = "protected" if enabled else "unprotected"
    _validate_and_confirm(session, args, past_tense, warning)
    selected_urns = None if args.all else frozenset(args.urns)
    session.stacks.edit(
        session.stack, lambda resources: with_protection(resources, selected_urns, wanted=enabled)
    )
    session.terminal.echo(f"{'All' if selected_urns is None else len(selected_urns)} resources {past_tense}")
    return 0


def _validate_and_confirm(session: Session, args: argparse.Namespace, past_tense: str, warning: str) -> None:
    """Check that resources were given, and ask for a confirmation on a terminal."""
    if not (args.urns or args.all):
        raise usage_error(
            f"no resources to be {past_tense} were specified: use --all, or URNs from `stack --show-urns`"
        )
    confirmation.ask_for_confirmation(session.terminal, warning, yes=args.yes)


def with_protection(
    resources: Sequence[Document], selected_urns: Collection[str] | None, *, wanted: bool
) -> list[Document]:
    """Return the resources with protection enabled or disabled for the selected URNs.

    None selects all resources. Replaced resources that are pending deletion are ignored. Raises EngineError
    for an unknown URN.
    """
    live_urns = [raw["urn"] for raw in resources if not raw.get("delete")]
    selected_urns = frozenset(live_urns if selected_urns is None else selected_urns)
    _reject_unknown_urns(selected_urns, live_urns)
    return [
        _with_protect(raw, wanted) if raw["urn"] in selected_urns and not raw.get("delete") else raw
        for raw in resources
    ]


def without_resources(
    resources: Sequence[Document],
    selected_urns: Iterable[str] | None,
    *,
    force: bool = False,
    dependents: bool = False,
) -> list[Document]:
    """Return the resources that remain after removing the selected URNs.

    None selects all resources. If a URN has several resources, the live one is removed, or else one that is
    pending deletion. `dependents` also removes the resources that depend on them. Raises EngineError for an
    unknown URN, for protected resources without `force`, and for resources with dependents without
    `dependents`.
    """
    all_indexes = range(len(resources))
    selected = (
        set(all_indexes) if selected_urns is None else {_position(resources, urn) for urn in selected_urns}
    )
    dependent_indexes = _dependents(resources, selected)
    if dependent_indexes and not dependents:
        text = "".join(f"\n * {resources[index]['urn']}" for index in sorted(dependent_indexes))
        roots = ", ".join(resources[index]["urn"] for index in sorted(selected))
        raise EngineError(
            f"{roots} can't be safely deleted because the following resources depend on it:{text}\nDelete "
            "those resources first or pass --target-dependents"
        )
    selected |= dependent_indexes
    protected = [resources[index]["urn"] for index in sorted(selected) if resources[index].get("protect")]
    if protected and not force:
        raise EngineError(
            f"{protected[0]} can't be safely deleted because it is protected. Re-run this command with "
            "--force to force deletion"
        )
    return [raw for index, raw in enumerate(resources) if index not in selected]


def _with_protect(raw: Document, enabled: bool) -> Document:
    rest = {key: item for key, item in raw.items() if key != "protect"}
    return {**rest, "protect": True} if enabled else rest


def _position(resources: Sequence[Document], urn: str) -> int:
    matches = [index for index, raw in enumerate(resources) if raw["urn"] == urn]
    _reject_unknown_urns([urn] if not matches else (), [raw["urn"] for raw in resources])
    return next((index for index in matches if not resources[index].get("delete")), matches[0])


def _dependents(resources: Sequence[Document], roots: set[int]) -> set[int]:
    """Return the indexes of the resources that depend on a root, directly or transitively.

    Dependents always come after their dependencies.
    """
    removed_urns = {resources[index]["urn"] for index in roots}
    indexes: set[int] = set()
    for index, raw in enumerate(resources):
        if (
            index > min(roots, default=0)
            and index not in roots
            and not removed_urns.isdisjoint(_dependency_urns(raw))
        ):
            removed_urns.add(raw["urn"])
            indexes.add(index)
    return indexes


def _dependency_urns(raw: Document) -> Iterable[str]:
    yield from (raw.get("parent") or "", raw.get("deletedWith") or "")
    yield (raw.get("provider") or "").rpartition("::")[0]
    yield from raw.get("dependencies") or ()
    yield from raw.get("replaceWith") or ()
    for urns_ in (raw.get("propertyDependencies") or {}).values():
        yield from urns_ or ()


def _reject_unknown_urns(selected_urns: Iterable[str], known_urns: Sequence[str]) -> None:
    for urn in selected_urns:
        if urn not in known_urns:
            similar = "".join(f"\n  {match}" for match in difflib.get_close_matches(urn, known_urns))
            hint = f"\nDid you mean:{similar}" if similar else ""
            raise EngineError(
                f"No such resource {urn!r} exists in the current state{hint}\nTo see the list of URNs in a "
                "stack, use `stack --show-urns`"
            )
