"""Validates and compares the inputs of a Function."""

from collections.abc import Iterable, Iterator
from typing import Any, Final

from automation.functions.texts import VARIABLE_NAME
from automation.specs.variables import find_variable_problems
from components.naming.stages import PRODUCTION, STAGE_ALLOWED, is_stage
from engine.provider import CheckFailure, DiffKind, DiffResult, Properties, PropertyDiff
from engine.values.model import UNKNOWN, Secret, contains_secret, contains_unknown, same, secret, unwrap

INPUT_TYPES: Final = {"path": str, "env": dict, "spec": dict, "name": str, "tenant": str, "stage": str}
SOURCE_HASH: Final = "sourceHash"
"""The input that the provider adds: a hash of the code and function.yaml. A refresh removes it on drift.

The output of this name is the hash that was deployed, or empty after drift. It differs from the input while
changes are ignored, because the engines record the new inputs of an unchanged resource.
"""
CONFIRM_TARGET: Final = "confirmTarget"
"""An input that only the check reads, so that setting it changes nothing."""
IDENTITY: Final[tuple[str, ...]] = ("name", "tenant", "stage")
"""The inputs that identify a function. A change replaces it."""
_RESERVED_SECTIONS: Final = {"env": "env", "source": "path"}
"""Sections of `spec`, with the inputs that set them."""
_SOURCE_PATHS: Final = frozenset({"path", SOURCE_HASH, "source_hash", "*"})
"""The entries of `ignore_changes` that cover the code."""


def normalize(inputs: Properties) -> Properties:
    """Return the program's inputs without nulls. The values of a secret `env` become secrets of their own."""
    result = {
        key: value
        for key, value in inputs.items()
        if value is not None and key not in (SOURCE_HASH, CONFIRM_TARGET)
    }
    if result.get("stage") == PRODUCTION:  # Naming the default stage must not replace the function.
        del result["stage"]
    if isinstance(env := result.get("env"), Secret) and isinstance(env.value, dict):
        result["env"] = {name: secret(value) for name, value in env.value.items()}
    return result


def find_failures(inputs: Properties) -> Iterator[CheckFailure]:
    """Yield the problems of normalized inputs. The control plane validates the settings in `spec`."""
    if inputs.get("path", "") == "":
        yield CheckFailure("path", "path is required; specify the folder that contains the code")
    for key, value in inputs.items():
        if key not in INPUT_TYPES:
            yield CheckFailure(key, f"unknown input {key}; allowed: {', '.join(INPUT_TYPES)}")
        elif key != "env" and contains_secret(value):
            reason = f"{key} must not contain a secret, because it would be stored in plain text"
            yield CheckFailure(key, f"{reason}; pass secrets in env")
        elif problem := _type_problem(key, unwrap(value), INPUT_TYPES[key]):
            yield CheckFailure(key, problem)
    if isinstance(stage := inputs.get("stage"), str) and not is_stage(stage):
        yield CheckFailure("stage", f"invalid stage {stage!r}; allowed: {STAGE_ALLOWED}")
    if isinstance(spec := inputs.get("spec"), dict):
        if not contains_unknown(secrets := unwrap(spec.get("secrets"))):
            yield from (
                CheckFailure(*entry) for entry in find_variable_problems({"secrets": secrets}, "spec")
            )
        for path in _find_large_numbers(spec, "spec"):
            reason = f"{path} is 2^53 or more in magnitude, and Pulumi rounds such numbers"
            yield CheckFailure(path, f"{reason}; write it as a string, or set it in function.yaml")
        for section in sorted(spec.keys() & _RESERVED_SECTIONS):
            reason = f"spec.{section} is not allowed; use the input {_RESERVED_SECTIONS[section]}"
            yield CheckFailure(f"spec.{section}", reason)
    if isinstance(env := inputs.get("env"), dict):
        for name, value in env.items():
            if problem := _variable_problem(name, unwrap(value)):
                yield CheckFailure(f"env.{name}", problem)


def _find_large_numbers(value: Any, path: str) -> Iterator[str]:
    """Yield the paths of numbers that may have been other integers. Pulumi's protocol has only doubles."""
    if isinstance(value, dict):
        for key, item in value.items():
            yield from _find_large_numbers(item, f"{path}.{key}")
    elif isinstance(value, list):
        for index, item in enumerate(value):
            yield from _find_large_numbers(item, f"{path}[{index}]")
    elif isinstance(value, int | float) and abs(value) >= 2**53:
        yield path


def _type_problem(path: str, value: Any, expected: type) -> str:
    if value is UNKNOWN or isinstance(value, expected):
        return ""
    return f"{path} must be a {'string' if expected is str else 'map'}, not {type(value).__name__}"


def _variable_problem(name: str, value: Any) -> str:
    if not VARIABLE_NAME.fullmatch(name):
        return f"invalid environment variable name {name!r}: use only letters, digits and _"
    if isinstance(value, str) and "\0" in value:
        return f"env.{name} cannot contain NUL bytes; encode the value in base64"
    return _type_problem(f"env.{name}", value, str)


def ignores_source(ignore_changes: Iterable[str]) -> bool:
    """Return whether the resource option `ignore_changes` covers the code.

    The engines apply the option to the program's inputs, which the hash of the code is not one of.
    """
    return not _SOURCE_PATHS.isdisjoint(ignore_changes)


def with_deployed_hash(inputs: Properties, outputs: Properties) -> Properties:
    """Return recorded inputs with the hash of the source that was deployed, if it still is."""
    deployed = unwrap(outputs).get(SOURCE_HASH, inputs.get(SOURCE_HASH))
    others = {key: value for key, value in inputs.items() if key != SOURCE_HASH}
    return {**others, SOURCE_HASH: deployed} if deployed else others


def compare(olds: Properties, news: Properties, ignore_changes: Iterable[str] = ()) -> DiffResult:
    """Compare checked inputs.

    `path` is ignored, because the hash covers the content. A variable that becomes secret is a change.
    """
    source = () if ignores_source(ignore_changes) else (SOURCE_HASH,)
    changes = _differences(olds, news, (*IDENTITY, "spec", *source))
    old_env, new_env = olds.get("env", {}), news.get("env", {})
    if isinstance(old_env, dict) and isinstance(new_env, dict):
        variables = _differences(old_env, new_env, tuple(sorted({*old_env, *new_env})))
        changes |= {f"env.{name}": kind for name, kind in variables.items()}
    else:
        changes |= _differences(olds, news, ("env",))
    return DiffResult(
        changes=bool(changes),
        replaces=tuple(key for key in IDENTITY if key in changes),
        diffs=tuple(dict.fromkeys(path.partition(".")[0] for path in changes)),
        detailed={
            path: PropertyDiff(kind.replacing if path in IDENTITY else kind, input_diff=True)
            for path, kind in changes.items()
        },
    )


def _differences(olds: Properties, news: Properties, keys: tuple[str, ...]) -> dict[str, DiffKind]:
    return {
        key: DiffKind.between(olds, news, key)
        for key in keys
        if contains_unknown(news.get(key)) or not same(olds.get(key), news.get(key))
    }
