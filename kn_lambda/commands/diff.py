"""`diff`: compares two revisions, or detects drift."""

import difflib
import json
from argparse import Namespace
from typing import Final

from automation.api_types.functions import FunctionJson, RevisionJson
from kn_lambda.api.client import Service
from kn_lambda.api.connection import connect_service
from kn_lambda.api.deployed_code import download_archive
from kn_lambda.api.transport import function_path
from kn_lambda.errors import CommandError, Exit
from kn_lambda.terminal.output import Output

_CONFIGURATION: Final = "configuration"
_COLOURS: Final = {"+": "green", "-": "red", "@": "dim"}


def diff(args: Namespace, output: Output) -> None:
    """Print the code and configuration differences between two revisions, or the drift."""
    with connect_service(args) as service:
        name = service.qualify_name(args.name)
        if args.drift:
            _print_drift(service, name, output, dry_run=args.plan)
            return
        revisions = service.get_function(name)["revisions"]
        old, new = _select_revisions(args.revisions, revisions, name)
        revision_files = [_load_revision_files(service, name, revision) for revision in (old, new)]
    titles = [f"revision {revision['revision']}" for revision in (old, new)]
    lines = [
        line
        for path in sorted(
            {*revision_files[0], *revision_files[1]}, key=lambda path: (path == _CONFIGURATION, path)
        )
        for line in difflib.unified_diff(
            revision_files[0].get(path, []),
            revision_files[1].get(path, []),
            f"{path} ({titles[0]})",
            f"{path} ({titles[1]})",
            lineterm="",
        )
    ]
    output.result(
        {"before": old, "after": new, "diff": lines}, "\n".join(_colorize(line, output) for line in lines)
    )
    if not lines:
        output.info(f"{titles[0]} and {titles[1]} are identical")


def _colorize(line: str, output: Output) -> str:
    colour = "bold" if line.startswith(("---", "+++")) else _COLOURS.get(line[:1])
    return output.colorize(colour, line, output.out) if colour else line


def _select_revisions(
    requested: list[int], revisions: list[RevisionJson], name: str
) -> tuple[RevisionJson, RevisionJson]:
    """Return the selected revisions, older one first."""
    by_number = {revision["revision"]: revision for revision in revisions}
    if not requested and len(revisions) < 2:
        raise CommandError(f"{name} has fewer than two revisions to compare", Exit.UNKNOWN, f"history {name}")
    numbers = requested or [revisions[1]["revision"]]
    numbers = numbers if len(numbers) > 1 else [*numbers, revisions[0]["revision"]]
    if missing := [str(number) for number in numbers if number not in by_number]:
        raise CommandError(f"{name} has no revision {', '.join(missing)}", Exit.UNKNOWN, f"history {name}")
    return by_number[numbers[0]], by_number[numbers[1]]


def _load_revision_files(service: Service, name: str, revision: RevisionJson) -> dict[str, list[str]]:
    """Return the lines of each file by path: the configuration, and the code if it is still stored."""
    code = download_archive(service, name, revision["revision"])
    configuration = {"handler": revision["handler"], "configuration": revision["configuration"]}
    if code is None:  # The image adds no information if the code is available.
        configuration["image_uri"] = revision["image_uri"]
    lines_by_path = {_CONFIGURATION: json.dumps(configuration, indent=1, ensure_ascii=False).splitlines()}
    if code is None:
        return lines_by_path
    with code as archive:
        for member in archive:
            content = archive.extractfile(member) if member.isfile() else None
            if content:
                lines_by_path[member.name] = content.read().decode(errors="replace").splitlines()
    return lines_by_path


def _print_drift(service: Service, name: str, output: Output, *, dry_run: bool) -> None:
    if dry_run:
        function = service.get_function(name)
        output.info("dry run: showing the result of the last drift check")
    else:  # A new check also reverts the drift if the drift policy requires it.
        function = service.post_as(FunctionJson, function_path(name, "drift"))
    drift = function["drift"]
    if not drift:
        output.result({"resources": []}, "")
        output.info("no drift detected")
        return
    lines = []
    for resource in drift["resources"]:
        lines.append(f"{resource['change']} {resource['kind']} {resource['name']}")
        lines += [
            f"    {difference['path']}: {difference['recorded']} → {difference['found']}"
            for difference in resource.get("properties", ())
        ]
    output.result(drift, "\n".join(lines))
