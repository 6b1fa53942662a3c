"""A YAML loader that reads manifests as Kubernetes tools do."""

import re
from typing import Any, Final

NUMBER_PATTERNS: Final = {
    "tag:yaml.org,2002:int": re.compile(r"[-+]?(?:0b[0-1_]+|0o?[0-7_]+|0x[0-9a-fA-F_]+|0|[1-9][0-9_]*)$"),
    "tag:yaml.org,2002:float": re.compile(
        r"[-+]?(?:\.[0-9]+|[0-9]+\.[0-9]*|[0-9]+(?=[eE]))(?:[eE][-+]?[0-9]+)?$|[-+]?\.inf$|\.nan$",
        re.IGNORECASE,
    ),
}
"""The numbers that Kubernetes tools accept. PyYAML misses some, such as `1e3` without a dot."""

NUMBER_FIRST_CHARACTERS: Final = list("-+0123456789.")


def loader() -> Any:
    """Create a safe YAML loader that resolves scalars as Kubernetes tools do.

    It does not parse dates, base 60 numbers or `=`. It does parse floats without a dot, such as `1e3`.
    """
    import yaml  # Imported lazily: it takes 20 ms.

    # libyaml's parser takes a tenth of the time. PyYAML may be built without it.
    Loader: Any = type("Loader", (getattr(yaml, "CSafeLoader", yaml.SafeLoader),), {})  # noqa: N806
    unwanted = tuple(f"tag:yaml.org,2002:{name}" for name in ("timestamp", "value", "int", "float"))
    Loader.yaml_implicit_resolvers = {
        first: [(tag, pattern) for tag, pattern in resolvers if tag not in unwanted]
        for first, resolvers in yaml.SafeLoader.yaml_implicit_resolvers.items()
    }
    for tag, pattern in NUMBER_PATTERNS.items():
        Loader.add_implicit_resolver(tag, pattern, NUMBER_FIRST_CHARACTERS)
    Loader.add_constructor("tag:yaml.org,2002:int", _construct_integer)
    return Loader


def _construct_integer(_: Any, node: Any) -> int:
    """Return the value of an integer in Go's notation, in which `0o17` and `017` are octal."""
    text = str(node.value).replace("_", "")
    digits = text.lstrip("+-")
    if len(digits) > 1 and digits[0] == "0" and digits[1].isdigit():
        text = text.replace("0", "0o", 1)
    return int(text, 0)
