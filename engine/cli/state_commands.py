"""The state commands protect, unprotect and remove. They edit only the state, not the resources."""

import argparse
import difflib
from collections.abc import Collection, Iterable, Sequence
from typing import Any, Final

from engine.cli import confirmation
from engine.cli.exit_codes import misused
from engine.cli.session import Session
from engine.errors import EngineError

Document = dict[str, Any]

_PROTECTING: Final = (
    "This will protect by modifying the stack state directly.\n"
    "If your program does not also set the 'protect' resource option, the resource is unprotected the next "
    "time that your program runs (e.g. as part of an `up`)"
)
_EDITING: Final = "This command will edit your stack's state directly."


def protect(session: Session, args: argparse.Namespace) -> int:
    """Protect resources against deletion, until the program changes the protection."""
    return _protect(session, args, wanted=True, warning=_PROTECTING)


def unprotect(session: Session, args: argparse.Namespace) -> int:
    """Allow the deletion of resources, until the program changes the protection."""
    return _protect(session, args, wanted=False, warning=_EDITING)


def remove(session: Session, args: argparse.Namespace) -> int:
    """Remove resources from the state without deleting them."""
    if args.all and args.urns:
        raise misused("cannot specify a resource URN when deleting all resources")
    _check(session, args, "deleted", _EDITING)

    chosen = None if args.all else args.urns
    count = session.stacks.edit(
        session.stack,
        lambda found: without(found, chosen, force=args.force, dependents=args.target_dependents),
    )
    session.terminal.say("Resource deleted" if count == 1 else f"{count} resources deleted")
    return 0


def _protect(session: Session, args: argparse.Namespace, *, wanted: bool, warning: str) -> int:
    done = "protected" if wanted else "unprotected"
    _check(session, args, done, warning)
    chosen = None if args.all else frozenset(args.urns)
    session.stacks.edit(session.stack, lambda found: protected(found, chosen, wanted=wanted))
    session.terminal.say(f"{'All' if chosen is None else len(chosen)} resources {done}")
    return 0


def _check(session: Session, args: argparse.Namespace, done: str, warning: str) -> None:
    """Check that resources were given, and ask for a confirmation on a terminal."""
    if not (args.urns or args.all):
        raise misused(
            f"no resources to be {done} were specified: use --all, or URNs from `stack --show-urns`"
        )
    confirmation.ask_for_confirmation(session.terminal, warning, yes=args.yes)


def protected(
    resources: Sequence[Document], chosen: Collection[str] | None, *, wanted: bool
) -> list[Document]:
    """Return the resources with protection turned on or off for the chosen URNs.

    None chooses all. Ignores old halves of replacements. Raises EngineError for an unknown URN.
    """
    alive = [raw["urn"] for raw in resources if not raw.get("delete")]
    chosen = frozenset(alive if chosen is None else chosen)
    _refuse_unknown(chosen, alive)
    return [
        _with_protect(raw, wanted) if raw["urn"] in chosen and not raw.get("delete") else raw
        for raw in resources
    ]


def without(
    resources: Sequence[Document],
    chosen: Iterable[str] | None,
    *,
    force: bool = False,
    dependents: bool = False,
) -> list[Document]:
    """Return the resources without those of the chosen URNs.

    None chooses all. If a URN has several resources, the live one is removed, else one that waits for its
    deletion. `dependents` removes the resources that depend on them too. Raises EngineError for an unknown
    URN, for protected resources without `force`, and for resources with dependents without `dependents`.
    """
    every = range(len(resources))
    selected = set(every) if chosen is None else {_position(resources, urn) for urn in chosen}
    needing = _dependents(resources, selected)
    if needing and not dependents:
        text = "".join(f"\n * {resources[index]['urn']}" for index in sorted(needing))
        roots = ", ".join(resources[index]["urn"] for index in sorted(selected))
        raise EngineError(
            f"{roots} can't be safely deleted because the following resources depend on it:{text}\nDelete "
            "those resources first or pass --target-dependents"
        )
    selected |= needing
    protected = [resources[index]["urn"] for index in sorted(selected) if resources[index].get("protect")]
    if protected and not force:
        raise EngineError(
            f"{protected[0]} can't be safely deleted because it is protected. Re-run this command with "
            "--force to force deletion"
        )
    return [raw for index, raw in enumerate(resources) if index not in selected]


def _with_protect(raw: Document, wanted: bool) -> Document:
    rest = {key: item for key, item in raw.items() if key != "protect"}
    return {**rest, "protect": True} if wanted else rest


def _position(resources: Sequence[Document], urn: str) -> int:
    found = [index for index, raw in enumerate(resources) if raw["urn"] == urn]
    _refuse_unknown([urn] if not found else (), [raw["urn"] for raw in resources])
    return next((index for index in found if not resources[index].get("delete")), found[0])


def _dependents(resources: Sequence[Document], roots: set[int]) -> set[int]:
    """Return the positions of resources that depend on a root, directly or not.

    Dependents always come after the resources that they need.
    """
    gone = {resources[index]["urn"] for index in roots}
    found: set[int] = set()
    for index, raw in enumerate(resources):
        if index > min(roots, default=0) and index not in roots and not gone.isdisjoint(_needs(raw)):
            gone.add(raw["urn"])
            found.add(index)
    return found


def _needs(raw: Document) -> Iterable[str]:
    yield from (raw.get("parent") or "", raw.get("deletedWith") or "")
    yield (raw.get("provider") or "").rpartition("::")[0]
    yield from raw.get("dependencies") or ()
    yield from raw.get("replaceWith") or ()
    for urns_ in (raw.get("propertyDependencies") or {}).values():
        yield from urns_ or ()


def _refuse_unknown(chosen: Iterable[str], known: Sequence[str]) -> None:
    for urn in chosen:
        if urn not in known:
            similar = "".join(f"\n  {found}" for found in difflib.get_close_matches(urn, known))
            hint = f"\nDid you mean:{similar}" if similar else ""
            raise EngineError(
                f"No such resource {urn!r} exists in the current state{hint}\nTo see the list of URNs in a "
                "stack, use `stack --show-urns`"
            )
