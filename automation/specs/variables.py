"""Reads and converts the fields of `spec` that define environment variables: `env` and `secrets`."""

from collections.abc import Collection, Iterator, Mapping
from typing import Any


def variables_of(env: Any) -> dict[str, Any]:
    """Return variables by name, for both forms that function.yaml allows."""
    if isinstance(env, Mapping):
        return dict(env)
    return {
        variable["name"]: variable.get(
            "value", {key: value for key, value in variable.items() if key != "name"}
        )
        for variable in env or ()
    }


def variables_as_list(variables: Mapping[str, Any]) -> list[dict[str, Any]]:
    """Return the result of `variables_of` in the form of a container's `env`."""
    return [
        {"name": name, **value} if isinstance(value, Mapping) else {"name": name, "value": value}
        for name, value in variables.items()
    ]


def reference_secret(secret: str, key: str) -> dict[str, Any]:
    """Return the value of a variable that comes from a key of a Secret."""
    return {"valueFrom": {"secretKeyRef": {"name": secret, "key": key}}}


def choose_secrets(name: str, keys: Collection[str], own_keys: Collection[str]) -> dict[str, str]:
    """Return the Secret for each key in `secrets`: the function's own if it has the key, or the shared one.

    `name` is the function's full name.
    """
    from components import naming

    tenant, function = name.split("/")
    own, shared = naming.function_secret(tenant, function), naming.shared_secret(tenant)
    return {key: own if key in own_keys else shared for key in keys}


def expand_secrets(spec: Mapping[str, Any], secrets_by_key: Mapping[str, str]) -> dict[str, Any]:
    """Return a spec with references in `env` in place of `secrets`.

    A variable that is already in `env` keeps its value.
    """
    variables = variables_of(spec.get("env"))
    for key, secret in secrets_by_key.items():
        variables.setdefault(key, reference_secret(secret, key))
    expanded = {field: value for field, value in spec.items() if field != "secrets"}
    return expanded | ({"env": variables_as_list(variables)} if variables else {})


def find_variable_problems(spec: Mapping[str, Any], path: str) -> Iterator[tuple[str, str]]:
    """Yield the field and the message of each problem that prevents merging `env` and `secrets`."""
    env, secrets = spec.get("env") or {}, spec.get("secrets")
    if not _is_valid_env(env):
        yield f"{path}.env", f"{path}.env must map names to values"
        return
    if duplicate := _first_duplicate(env):
        yield f"{path}.env", f"{path}.env: {duplicate} is defined twice; remove one"
    if secrets is not None:
        from automation.events.function_spec.env import find_secret_problems

        yield from find_secret_problems(secrets, variables_of(env), f"{path}.secrets")


def find_platform_names(names: Collection[str]) -> Iterator[str]:
    """Yield a warning for each variable whose name belongs to the platform or to the CLI."""
    from components.manifests.function_variables import RESERVED
    from components.naming import stages

    for name in names:
        if name == stages.VARIABLE:
            yield (
                f"{name} is set by the platform in stages, and never in production; a function with its own "
                "value may act as if it ran in another stage"
            )
        elif name.startswith("KN_LAMBDA_"):
            yield f"{name} has the prefix of the CLI's own settings; check that a function should get it"
        elif name in RESERVED:
            yield f"{name} is reserved by the platform, so no function can set a variable with that name"


def _first_duplicate(env: Any) -> str:
    """Return the first duplicate name in a list of variables, or "" if there is none."""
    names = [variable["name"] for variable in env] if isinstance(env, list) else []
    return next((name for index, name in enumerate(names) if name in names[:index]), "")


def _is_valid_env(env: Any) -> bool:
    """Return whether a value is a mapping of variables, or a list as in a container spec."""
    return isinstance(env, dict) or (
        isinstance(env, list)
        and all(isinstance(variable, dict) and isinstance(variable.get("name"), str) for variable in env)
    )
