"""Explains the errors in a function.yaml, and finds likely mistakes in a function's folder."""

import contextlib
import re
from collections.abc import Iterable, Iterator, Mapping
from itertools import chain
from pathlib import Path
from typing import Any, Final

from automation.specs.manifest import MANIFESTS, Manifest
from automation.specs.overrides import apply_override
from automation.specs.variables import choose_secrets, expand_secrets, variables_of
from components.naming.stages import PRODUCTION
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project.function_yaml import load_manifest
from kn_lambda.project.stage_overrides import find_dropped_secrets, find_unapplied_keys, suggest_key

_PROBLEM: Final = re.compile(r"\s*(?:spec|layers\.file)\.(?P<field>[^\s:]+): (?P<text>.*)")
"""A problem as the control plane reports it. `layers.file` is its copy of the file's `spec`."""
_UNKNOWN_FIELD: Final = "unknown field; allowed: "
_PROBLEM_COUNT: Final = re.compile(r"the event has \d+ problems.*")
_PLACEHOLDER: Final = re.compile(r"\$\{[A-Za-z_]\w*[^{}\n]{0,100}\}")
_SPEC_PATH: Final = re.compile(r"spec\.|(?:(?:functions|stages)\.[^.]+\.)+")
_CODE_FIELDS: Final = ("runtime.command", "source.inline")
"""Fields in which a shell or a program gives `${NAME}` a meaning."""
_MISNAMED_FILES: Final = {
    "function.yaml": r"(?:func|functions?)\.(?:ya?ml|json)(?:\.txt)?",
    "requirements.txt": r"requirements?\.txt(?:\.txt)?",
    "pyproject.toml": r"pyproject\.toml",
    "package.json": r"packages?\.json",
    "go.mod": r"go\.mod",
    "Procfile": r"procfile(?:\.txt)?",
    "Dockerfile": r"dockerfile(?:\.txt)?",
}
"""Patterns for the wrong names of each file, which are matched in any case."""


@contextlib.contextmanager
def explain_rejection(folder: Path, stage: str = "", function: str = "") -> Iterator[None]:
    """Add lines, suggestions and examples to the control plane's errors about the folder's function.yaml.

    The CLI does not validate the file itself, because the control plane may know newer fields.
    """
    try:
        yield
    except CommandError as error:
        lines = error.message.split("\n")
        if any(map(_PROBLEM.fullmatch, lines)) and (manifest := load_manifest(folder, stage, function)):
            problems = (line for line in lines if not _PROBLEM_COUNT.fullmatch(line))
            error.message = "\n".join(_explain_problems(manifest, problems))
        raise


def translate_spec(spec: Mapping[str, Any]) -> dict[str, Any]:
    """Return a spec with the wire names of its fields, which every release reads. Raises CommandError."""
    from automation.events.field_readers import Fields
    from automation.events.function_spec.aliases import to_wire_names

    problems: list[str] = []
    translated = to_wire_names(Fields(spec, problems, "spec"))
    if problems:
        raise CommandError("\n".join(problems), Exit.USAGE_ERROR)
    return translated


def validate_locally(folder: Path, stage: str = "", function: str = "") -> list[str]:
    """Return the problems for which a control plane of this release would reject the function.yaml."""
    manifest = load_manifest(folder, stage, function)
    return _validate(manifest) if manifest else []


def _validate(manifest: Manifest) -> list[str]:
    from automation.errors import InvalidEvent
    from automation.events.parser import parse
    from automation.events.types import TYPE_PREFIX

    uploaded_source = {"type": "s3", "s3": {"bucket": "code", "key": "code.tar.gz"}}
    spec = {"source": uploaded_source, **manifest.merge_spec()}
    spec = expand_secrets(spec, choose_secrets("dev/dev", spec.get("secrets") or (), own_keys=()))
    attributes = {
        "specversion": "1.0",
        "id": "dev",
        "source": "dev",
        "type": f"{TYPE_PREFIX}command.service.update",
    }
    try:
        parse(
            attributes,
            {"metadata": {"name": "dev", "namespace": "dev"}, "spec": spec},
            correlation_id="dev",
            traceparent=None,
        )
    except InvalidEvent as error:
        return _explain_problems(manifest, error.details or [error.message])
    return []


def _explain_problems(manifest: Manifest, problems: Iterable[str]) -> list[str]:
    """Return the control plane's messages in the order of the file. Those about other things come last."""
    from automation.events.function_spec.aliases import use_written_name

    explained: dict[str, int] = {}
    for problem in problems:
        match = _PROBLEM.fullmatch(use_written_name(problem, manifest.merge_spec()))
        field = _narrow_field(manifest, match["field"], match["text"]) if match else ""
        if match and (line := manifest.find_line(manifest.locate(field))):
            explained[_explain(manifest, field, match["text"])] = line
        else:  # A flag may have caused it.
            explained[problem] = max(manifest.lines.values(), default=0) + 1
    return sorted(explained, key=explained.__getitem__)


def _narrow_field(manifest: Manifest, field: str, text: str) -> str:
    """Return the variable that a problem of `env` is about, because any override may have defined it."""
    name = text.partition(" ")[0]
    return (
        f"env.{name}" if field == "env" and name in variables_of(manifest.merge_spec().get("env")) else field
    )


def _explain(manifest: Manifest, field: str, text: str) -> str:
    from automation.specs.schema import suggest_field

    example_of = field
    if text.startswith(_UNKNOWN_FIELD):
        parent, _, name = field.rpartition(".")
        allowed = text.removeprefix(_UNKNOWN_FIELD).split(", ")
        if suggestion := suggest_field(name, allowed, is_section=not parent):
            text, example_of = f"unknown field; did you mean {suggestion}?", parent or suggestion
    path = manifest.locate(field)
    return manifest.describe_problem(path, f"{path}: {text}", example_of=example_of)


def find_warnings(folder: Path, stage: str = "", function: str = "") -> list[str]:
    """Return warnings about ignored files, placeholders and stages. Raises CommandError."""
    warnings = list(_misnamed_files(folder))
    if manifest := load_manifest(folder, stage, function):
        warnings += _placeholders(manifest, "", manifest.document)
        warnings += _stage_warnings(manifest) if manifest.overrides or manifest.functions else ()
    return warnings


def _stage_warnings(manifest: Manifest) -> Iterator[str]:
    """Yield likely mistakes in the selected stage's entries, and the problems that only other stages have.

    Those problems do not stop a deployment, because the control plane may know newer fields.
    """
    for section, entries in manifest.stage_sections.items():
        if key := suggest_key(entries, manifest.stage):
            yield manifest.describe_problem(
                f"{section}.{key}",
                f"{section}.{key} does not apply to the stage {manifest.stage}, which has no entry; if they "
                "are the same stage, correct the entry's name or --stage",
            )
        for key, reason in find_unapplied_keys(entries, manifest.stage):
            yield manifest.describe_problem(f"{section}.{key}", f"{section}.{key} {reason}")
    yield from _accidental_removals(manifest)
    reported = set(_validate(manifest))
    for stage in dict.fromkeys(chain(*manifest.stage_sections.values(), [PRODUCTION])):
        for problem in _validate(manifest._replace(stage=stage)):
            if problem not in reported:
                reported.add(problem)
                yield f"the stage {stage} cannot be deployed: {problem}"


def _accidental_removals(manifest: Manifest) -> Iterator[str]:
    """Yield the overrides of the selected function and stage that remove settings without saying so."""
    spec = manifest.document.get("spec") or {}
    for path, override in manifest.applied_overrides.items():
        scope = "function" if path == f"functions.{manifest.function}" else "stage"
        for field in manifest.blank_fields:
            if field.startswith(f"{path}.") and not field.startswith(
                (f"{path}.schedules[", f"{path}.stages")
            ):
                yield manifest.describe_problem(
                    field,
                    f"{field} has no value, which removes the setting in this {scope}; delete the line to "
                    "inherit the setting, or write null to confirm",
                )
        if dropped := find_dropped_secrets(spec, override):
            yield manifest.describe_problem(
                f"{path}.secrets",
                f"{path}.secrets replaces the inherited list, so this {scope} loses {', '.join(dropped)}; "
                f"list what it needs, or confirm with env: {{{dropped[0]}: null}}",
            )
        spec = apply_override(spec, override)


def _misnamed_files(folder: Path) -> Iterator[str]:
    names = sorted(path.name for path in folder.iterdir() if path.is_file())
    manifests = [name for name in MANIFESTS if (folder / name).exists()]
    if len(manifests) > 1:
        yield f"{folder / manifests[1]} is ignored, because the folder also has {manifests[0]}"
    for expected, pattern in _MISNAMED_FILES.items():
        if expected not in names and not (manifests and expected in MANIFESTS):
            for name in (name for name in names if re.fullmatch(pattern, name, re.IGNORECASE)):
                is_knative = name.lower().startswith("func.")
                remedy = (
                    f"move its settings to {expected}, which has another format"
                    if is_knative
                    else f"rename it to {expected}"
                )
                yield f"{folder / name} is ignored; {remedy}"


def _placeholders(manifest: Manifest, field: str, value: Any) -> Iterator[str]:
    spec_field = _SPEC_PATH.sub("", field, count=1)
    if spec_field in _CODE_FIELDS:
        return
    if isinstance(value, dict):
        for name, child in value.items():
            yield from _placeholders(manifest, f"{field}.{name}".lstrip("."), child)
    elif isinstance(value, list):
        for index, child in enumerate(value):
            yield from _placeholders(manifest, f"{field}[{index}]", child)
    elif isinstance(value, str) and (match := _PLACEHOLDER.search(value)):
        remedy = (
            "pass the value with --env, or list the name in secrets"
            if spec_field.startswith("env")
            else "write the value"
        )
        yield manifest.describe_problem(
            field, f"{field}: {match[0]} is not expanded and stays literal text; {remedy}"
        )
