"""Parses `spec.env` and `spec.secrets`: environment variables with literal values or from Secrets."""

from collections.abc import Collection, Iterator
from typing import Any, Final

from automation.events import string_formats
from automation.events.configuration import INPUT_FORMATS, SecretVariable
from automation.events.field_readers import Fields, format_value, reject_unknown_fields, section
from automation.events.string_formats import VARIABLE_NAME, Syntax, matching
from components.manifests.function_variables import RESERVED, reserved_name_message
from components.naming import SECRET_PREFIX

MAX_VARIABLES: Final = 100

MAX_ENV_BYTES: Final = 64 * 1024
"""Maximum total size of the values.

The state stores the variables of every retained revision. Linux cannot start a process with a variable of
over 128 KiB.
"""

_SECRET: Final = Syntax(
    f"the name of a function Secret, which starts with {SECRET_PREFIX}",
    lambda text: text.startswith(SECRET_PREFIX) and string_formats.OBJECT_NAME.accepts(text),
)

_SECRET_KEY: Final = matching(r"[A-Za-z0-9._-]{1,253}", "1 to 253 letters, digits, '.', '-' and '_'")


def variables(spec: Fields) -> tuple[tuple[tuple[str, str], ...], tuple[SecretVariable, ...]]:
    """Return the literal variables and the variables from Secrets.

    `env` is an object, or a list as in a Kubernetes container. The names in `secrets` have no Secret
    until `automation.policies.spec_resolution` selects one.
    """
    value = spec.value("env")
    entries = (
        [{"name": name, "value": text} for name, text in value.items()] if isinstance(value, dict) else value
    )
    if entries is not None and not isinstance(entries, list):
        spec.reject("spec.env", value, "a list of objects with name and value")
    plain: dict[str, str] = {}
    secrets: dict[str, SecretVariable] = {}
    for number, entry in enumerate(entries if isinstance(entries, list) else ()):
        fields = Fields(entry if isinstance(entry, dict) else {}, spec.problems, f"spec.env[{number}]")
        reject_unknown_fields(fields, f"spec.env[{number}]", "name", "value", "value_from")
        name = fields.required("name", syntax=VARIABLE_NAME)
        if name in RESERVED:
            fields.add_problem("spec.env", reserved_name_message(name))
        if name in plain or name in secrets:
            fields.add_problem("spec.env", f"duplicate variable {name}; send it only once")
        if fields.has("value_from"):
            secrets[name] = _parse_secret_variable(fields, name)
        else:
            plain[name] = _variable_value(fields, name)
    if (listed := spec.value("secrets")) is not None:
        problems = [text for _, text in find_secret_problems(listed, {*plain, *secrets}, "spec.secrets")]
        spec.problems.extend(problems)
        secrets |= {} if problems else {key: SecretVariable(name=key, secret="", key=key) for key in listed}
    count, size = len(plain) + len(secrets), sum(len(text.encode()) for text in plain.values())
    if count > MAX_VARIABLES:
        spec.add_problem("spec.env", f"{count} variables exceed the limit of {MAX_VARIABLES}")
    if size > MAX_ENV_BYTES:
        problem = f"the values total {size} bytes in UTF-8, which exceeds the limit of {MAX_ENV_BYTES}"
        spec.add_problem("spec.env", f"{problem}; move larger data to a file that is deployed with the code")
    return tuple(sorted(plain.items())), tuple(secrets[name] for name in sorted(secrets))


def find_secret_problems(keys: Any, variables: Collection[str], path: str) -> Iterator[tuple[str, str]]:
    """Yield the field and the message of each problem in `secrets`. `variables` are the names in `env`."""
    if not isinstance(keys, list):
        yield path, f"{path} must be a list of names"
    elif len(keys) > MAX_VARIABLES:
        yield path, f"{path}: {len(keys)} variables exceed the limit of {MAX_VARIABLES}"
    else:
        for index, key in enumerate(keys):
            if problem := _find_secret_problem(key, keys[:index], variables):
                yield f"{path}[{index}]", f"{path}[{index}]: {problem}"


def _find_secret_problem(key: Any, earlier_keys: Collection[Any], variables: Collection[str]) -> str:
    if not isinstance(key, str) or "=" in key:  # Do not print it, because it may contain the value.
        return "list only the name, and store the value as a secret (CLI: `secret set`)"
    if not VARIABLE_NAME.accepts(key):
        return f"invalid name {key[:100]!r}; allowed: {VARIABLE_NAME.allowed}"
    if key in RESERVED:
        return reserved_name_message(key)
    if key in earlier_keys:
        return f"{key} is listed twice; remove one"
    return f"{key} is also defined in env; remove one" if key in variables else ""


def _variable_value(fields: Fields, name: str) -> str:
    value = fields.value("value")
    if name in INPUT_FORMATS and value not in INPUT_FORMATS[name]:
        hint = "; quote the value" if isinstance(value, int | float) else ""
        fields.reject(f"spec.env.{name}", value, ", ".join(INPUT_FORMATS[name]) + hint)
        return ""
    if value is None:
        return ""
    if not isinstance(value, str) or "\x00" in value:
        quoted = (
            f'; quote the value: "{format_value(value)}"' if isinstance(value, bool | int | float) else ""
        )
        fields.reject(f"spec.env.{name}", value, f"a string without NUL characters{quoted}")
        return ""
    return value.encode("utf-8", "replace").decode()


def _parse_secret_variable(fields: Fields, name: str) -> SecretVariable:
    """Read `valueFrom.secretKeyRef`, the only supported kind of reference."""
    reference = section(fields, "value_from")
    reject_unknown_fields(reference, f"spec.env.{name}.valueFrom", "secret_key_ref")
    key = section(reference, "secret_key_ref")
    reject_unknown_fields(key, f"spec.env.{name}.valueFrom.secretKeyRef", "name", "key")
    if fields.has("value"):
        fields.add_problem(
            f"spec.env.{name}", "value and valueFrom are mutually exclusive; send only one of them"
        )
    return SecretVariable(
        name=name,
        secret=key.required("name", syntax=_SECRET),
        key=key.required("key", syntax=_SECRET_KEY),
    )
