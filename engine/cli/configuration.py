"""The configuration of a run: the stack's values, and the declarations and defaults of the project."""

from collections.abc import Callable, Iterable, Mapping
from dataclasses import dataclass
from typing import Any, Final

from engine.cli import config_values as values
from engine.cli.exit_codes import usage_error
from engine.reporting.masking import MASK

_TYPES: Final[Mapping[str, tuple[type, ...]]] = {
    "string": (str,),
    "integer": (int,),
    "number": (int, float),
    "boolean": (bool,),
    "array": (list,),
    "object": (dict,),
}


@dataclass(frozen=True)
class Configuration:
    """Strings by full key, as programs get them. Values with secrets are in `secret`, decrypted."""

    plain: dict[str, str]
    secret: dict[str, str]

    def masked_values(self) -> dict[str, str]:
        """Return all values sorted, with secrets masked."""
        masked = dict.fromkeys(self.secret, MASK)
        return dict(sorted({**self.plain, **masked}.items()))


def resolve(
    stack: str,
    project: str,
    declared: Mapping[str, Any],
    stack_values: Mapping[str, Any],
    decrypt: Callable[[str], str],
) -> Configuration:
    """Return the stack's values with the project's declared defaults, and validate both."""
    declarations = {values.full_key(key, project): item for key, item in declared.items()}
    merged = with_defaults(project, declared, stack_values)
    _reject_missing(stack, project, declarations, merged)
    for key, declaration in declarations.items():
        if key in merged and isinstance(declaration, dict):
            _check(stack, key, declaration, merged[key])
    secret = {key for key, value in merged.items() if values.contains_secure(value)}
    texts = {key: values.text_of(values.reveal(value, decrypt)) for key, value in merged.items()}
    return Configuration(
        plain={key: text for key, text in texts.items() if key not in secret},
        secret={key: text for key, text in texts.items() if key in secret},
    )


def with_defaults(
    project: str, declared: Mapping[str, Any], stack_values: Mapping[str, Any]
) -> dict[str, Any]:
    """Return the stack's values by full key, with the project's declared defaults."""
    defaults = {values.full_key(key, project): _default(item) for key, item in declared.items()}
    return {
        **{key: default for key, default in defaults.items() if default is not None},
        **{values.full_key(key, project): value for key, value in stack_values.items()},
    }


def _default(declaration: Any) -> Any:
    if not isinstance(declaration, dict):
        return declaration
    value = declaration.get("value")
    return declaration.get("default") if value is None else value


def _reject_missing(stack: str, project: str, keys: Iterable[str], merged: Mapping[str, Any]) -> None:
    missing = sorted(key for key in keys if key not in merged and key.startswith(f"{project}:"))
    if missing:
        names = ", ".join(repr(key.split(":", 1)[1]) for key in missing)
        noun = "values" if len(missing) > 1 else "value"
        raise usage_error(
            f"Stack '{stack}' is missing configuration {noun} {names}: Pulumi.yaml declares them without a "
            "default. Set them with `config set`"
        )


def _check(stack: str, key: str, declaration: Mapping[str, Any], value: Any) -> None:
    if declaration.get("secret") and not values.contains_secure(value):
        raise usage_error(f"Stack '{stack}' with configuration key '{key}' must be encrypted as it's secret")
    kind = declaration.get("type")
    if kind is None or values.contains_secure(value):
        return
    if kind not in _TYPES:
        raise usage_error(f"Pulumi.yaml: '{key}' has the type {kind!r}; allowed types: {', '.join(_TYPES)}")
    coerced_value = values.coerce(value) if isinstance(value, str) and kind != "string" else value
    if not isinstance(coerced_value, _TYPES[kind]) or (isinstance(coerced_value, bool) and kind != "boolean"):
        raise usage_error(f"Stack '{stack}' with configuration key '{key}' must be of type '{kind}'")
