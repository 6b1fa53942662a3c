"""Writes YAML in a readable and unambiguous form."""

from typing import Any, Final

from kn_common.textfiles.yaml import NUMBER_FIRST_CHARACTERS, NUMBER_PATTERNS

Json = dict[str, Any]

_NO_LIMIT: Final = 10_000
"""Line width that effectively disables wrapping. Wrapping would cause diffs in unchanged lines."""


def dump(document: Json) -> str:
    """Return one object as YAML. Strings that a tool could read as numbers or dates are quoted.

    apiVersion, kind and metadata come first, and other keys are sorted. Multiline strings use block style.
    """
    import yaml  # takes 20 ms, and is only needed to write YAML

    ordered = dict(sorted(_sort_keys(document).items(), key=lambda item: item[0] not in _IDENTITY))
    return str(yaml.dump(ordered, Dumper=_dumper(), sort_keys=False, allow_unicode=True, width=_NO_LIMIT))


_IDENTITY: Final = ("apiVersion", "kind", "metadata")


def _sort_keys(value: Any) -> Any:
    if isinstance(value, dict):
        return {key: _sort_keys(item) for key, item in sorted(value.items())}
    return [_sort_keys(item) for item in value] if isinstance(value, list) else value


def _dumper() -> Any:
    """Return a safe YAML dumper that quotes every string that a tool may read as another type."""
    import yaml

    class Dumper(yaml.SafeDumper):
        """A dumper without anchors: equal parts of an object are written repeatedly."""

        def ignore_aliases(self, data: Any) -> bool:
            return True

    for tag, pattern in NUMBER_PATTERNS.items():
        Dumper.add_implicit_resolver(tag, pattern, NUMBER_FIRST_CHARACTERS)
    Dumper.add_representer(str, _represent_str)
    return Dumper


def _represent_str(dumper: Any, text: str) -> Any:
    visible = all(character.isprintable() or character == "\n" for character in text)
    style = None if text.isprintable() else "|" if visible else '"'
    return dumper.represent_scalar("tag:yaml.org,2002:str", text, style=style)
