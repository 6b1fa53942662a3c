"""Applies the function.yaml in a deployment's code.

The file's author need not be the event's sender, so the file is untrusted. It never selects the function or
its source, it can reference only its tenant's Secrets, and the event's settings override it.
"""

import contextlib
import re
from collections.abc import Mapping, Sequence
from dataclasses import replace
from pathlib import Path
from typing import Any, Final

import yaml

from automation.errors import InvalidEvent
from automation.events import parser
from automation.events.field_readers import validation_error
from automation.events.function_spec.aliases import to_documented_name
from automation.events.model import FunctionDeploy
from automation.functions.admission import foreign_secret_problems
from automation.functions.setting_layers import list_file_settings
from automation.source import monorepos
from automation.source.code import Code
from automation.specs.manifest import MANIFESTS, parse_manifest
from automation.specs.overrides import apply_override
from kn_common import textfiles
from kn_common.textfiles.yaml import loader

MAX_BYTES: Final = 32 * 1024
MAX_DEPTH: Final = 32
MAX_VALUES: Final = 2000


def apply_manifest(event: FunctionDeploy, files: Code) -> tuple[FunctionDeploy, list[str]]:
    """Return the event with the file's settings, and notes on what was ignored. Raises InvalidEvent."""
    data = event.manifest_overrides
    assert data is not None
    code, function = monorepos.files_under(files, monorepos.function_folder(files)), event.function
    name = next((name for name in MANIFESTS if name in code), None)
    if name is None:
        return event, ["the code has no function.yaml in its top folder"]
    if code.members[name].size > MAX_BYTES or _is_too_complex(code[name]):
        raise InvalidEvent(
            f"{name} is too large; allowed: {MAX_BYTES} bytes, {MAX_VALUES} values and {MAX_DEPTH} levels, "
            "with its aliases expanded; move data to another file"
        )
    manifest = parse_manifest(Path(name), code[name], function.stage, function.parser_id)
    spec = dict(manifest.merge_spec())
    ignored = {"metadata": manifest.document.get("metadata"), "spec.source": spec.pop("source", None)}
    notes = [
        f"{name}: {field} is ignored, because the deployment selects the function and its code"
        for field, value in ignored.items()
        if value
    ]
    try:
        if event.manifest_sections is not None:
            _require_listed_sections(spec, event.manifest_sections)
        completed = {**data, "spec": apply_override(spec, data["spec"])}
        if event.layers:  # As with the CLI, what was set outside the file continues to override it.
            completed["layers"] = {**data["layers"], "file": apply_override(spec, {})}
        merged = parser.parse_deployment(event, completed)
        _check_secrets(event, merged)
    except InvalidEvent as error:
        problems = dict.fromkeys(re.sub(r"^layers\.file\.", "spec.", text) for text in error.details)
        located = tuple(
            manifest.describe_problem(manifest.locate(text.partition(":")[0].removeprefix("spec.")), text)
            for text in problems
        )
        raise InvalidEvent(located[0], details=located) from error
    merged = replace(merged, manifest_settings=list_file_settings(event, merged))
    return merged, list(notes)


def _require_listed_sections(spec: Mapping[str, Any], allowed: Sequence[str]) -> None:
    """Raise InvalidEvent, with a message for the file's author, if the file sets anything else."""
    problems = [
        f"spec.{name[:64]}: cannot be set here; allowed: {', '.join(allowed) or 'none'}; remove it"
        for name, value in spec.items()
        if value is not None and to_documented_name(name) not in allowed
    ]
    if problems:
        raise validation_error(problems)


def _check_secrets(event: FunctionDeploy, merged: FunctionDeploy) -> None:
    """Raise InvalidEvent if the file names a Secret that it may not use."""
    from_file = [each for each in merged.configuration.secrets if each not in event.configuration.secrets]
    if event.manifest_sections is None:
        problems = foreign_secret_problems(from_file, event.function.third_party_id)
    else:  # A reference would bypass the section `secrets`, and could match a Secret of the operator.
        named = (each.name for each in from_file if each.secret)
        problems = [
            f"spec.env: {name} cannot name a Secret here; give it a value, or remove it" for name in named
        ]
    if problems:
        raise validation_error(problems)


def _is_too_complex(content: bytes) -> bool:
    """Measure a document without building it. Aliases can exhaust the memory, and nesting the C stack."""
    values = characters = 0
    open_nodes: list[tuple[str | None, int, int]] = []
    sizes: dict[str | None, tuple[int, int]] = {}
    with contextlib.suppress(yaml.YAMLError, textfiles.UnreadableText):  # The parser explains these.
        for item in yaml.parse(textfiles.decode(content, ""), Loader=loader()):
            if isinstance(item, yaml.AliasEvent):
                if any(anchor == item.anchor for anchor, *_ in open_nodes):
                    return True
                count, length = sizes.get(item.anchor, (0, 0))
                values, characters = values + count, characters + length
            elif isinstance(item, yaml.NodeEvent):
                open_nodes.append((item.anchor, values, characters))
                values, characters = values + 1, characters + len(getattr(item, "value", ""))
            if isinstance(item, yaml.ScalarEvent | yaml.CollectionEndEvent):
                anchor, count, length = open_nodes.pop()
                sizes[anchor] = values - count, characters - length
            if values > MAX_VALUES or characters > MAX_BYTES or len(open_nodes) > MAX_DEPTH:
                return True
    return False
