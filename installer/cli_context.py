"""Adds a `kn-lambda` context for an environment."""

import itertools
from collections.abc import Mapping, Sequence
from typing import Final

from kn_lambda.config.local_platforms import LOCAL, REVIEWER
from kn_lambda.config.settings import config_file, read_config, write_config

_TENANT: Final = "default"


def save_context(
    env: Mapping[str, str], stack: str, kube: Mapping[str, str], tokens: Sequence[str]
) -> tuple[str, bool]:
    """Return the name of the environment's context, and whether it is the current one. Raises CommandError.

    Contexts of other environments are not changed, and a context that the user has selected stays selected.
    `tokens` are the stack's tokens. The first is used, unless the context has another of them.
    """
    path = config_file(env)
    config = read_config(path)
    contexts = dict(config.get("contexts", {}))
    own = (name for name, context in contexts.items() if context.get("kube") == kube)
    names = itertools.chain([stack], (f"{stack}-{number}" for number in itertools.count(2)))
    name = next(own, None) or next(name for name in names if name not in (*contexts, LOCAL, REVIEWER))
    contexts[name] = context = {"kube": dict(kube), "third_party": _TENANT, **contexts.get(name, {})}
    if tokens and context.get("token") not in tokens:
        context["token"] = tokens[0]
    updated = {**config, "contexts": contexts, "current": config.get("current") or name}
    if updated != config:
        write_config(path, updated)
    return name, updated["current"] == name
