"""`diff`: differences between two revisions, or changes by others."""

import difflib
import json
from argparse import Namespace
from typing import Any, Final

from kn_lambda.client import Service, function_path, service_of
from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import Output, shown
from kn_lambda.running_code import archive_of

_CONFIGURATION: Final = "configuration"
_COLOURS: Final = {"+": "green", "-": "red", "@": "dim"}


def diff(given: Namespace, output: Output) -> None:
    """Print the differences in code and configuration of two revisions, or changes by others."""
    with service_of(given) as service:
        name = service.named(given.name)
        if given.drift:
            _drift(service, name, output, dry_run=given.plan)
            return
        found = service.get(function_path(name))["revisions"]
        old, new = _two(given.revisions, found, name)
        texts = [_text_of(service, name, one) for one in (old, new)]
    titles = [f"revision {one['revision']}" for one in (old, new)]
    lines = [
        line
        for path in sorted({*texts[0], *texts[1]}, key=lambda path: (path == _CONFIGURATION, path))
        for line in difflib.unified_diff(
            texts[0].get(path, []),
            texts[1].get(path, []),
            f"{path} ({titles[0]})",
            f"{path} ({titles[1]})",
            lineterm="",
        )
    ]
    output.result(
        {"before": old, "after": new, "diff": lines}, "\n".join(_painted(line, output) for line in lines)
    )
    if not lines:
        output.say(f"{titles[0]} and {titles[1]} are identical")


def _painted(line: str, output: Output) -> str:
    colour = "bold" if line.startswith(("---", "+++")) else _COLOURS.get(line[:1])
    return output.paint(colour, shown(line), output.out) if colour else shown(line)


def _two(wanted: list[int], found: list[dict[str, Any]], name: str) -> tuple[dict[str, Any], dict[str, Any]]:
    """Return the selected revisions, older one first."""
    known = {one["revision"]: one for one in found}
    if not wanted and len(found) < 2:
        raise CommandError(f"{name} has fewer than two revisions to compare", Exit.UNKNOWN, f"history {name}")
    numbers = wanted or [found[1]["revision"]]
    numbers = numbers if len(numbers) > 1 else [*numbers, found[0]["revision"]]
    if missing := [str(number) for number in numbers if number not in known]:
        raise CommandError(f"{name} has no revision {', '.join(missing)}", Exit.UNKNOWN, f"history {name}")
    return known[numbers[0]], known[numbers[1]]


def _text_of(service: Service, name: str, revision: dict[str, Any]) -> dict[str, list[str]]:
    """Return text lines by path: the code, if it is still stored, and the configuration."""
    code = archive_of(service, name, revision["revision"])
    # Where the code is there, its image says nothing more.
    keys = ("handler", "configuration", *(["image_uri"] if code is None else []))
    configuration = {key: revision[key] for key in keys}
    texts = {_CONFIGURATION: json.dumps(configuration, indent=1, ensure_ascii=False).splitlines()}
    if code is None:
        return texts
    with code as archive:
        for member in archive:
            content = archive.extractfile(member) if member.isfile() else None
            if content:
                texts[member.name] = content.read().decode(errors="replace").splitlines()
    return texts


def _drift(service: Service, name: str, output: Output, *, dry_run: bool) -> None:
    # A new check also reverts the drift if the policy says so.
    function = service.get(function_path(name)) if dry_run else service.post(function_path(name, "drift"))
    if dry_run:
        output.say("dry run: showing the result of the last drift check")
    found = function["drift"]
    if not found:
        output.result({"resources": []}, "")
        output.say("no drift detected")
        return
    lines = []
    for one in found["resources"]:
        lines.append(f"{one['change']} {one['kind']} {one['name']}")
        lines += [
            f"    {each['path']}: {each['recorded']} → {each['found']}" for each in one.get("properties", ())
        ]
    output.result(found, "\n".join(map(shown, lines)))
