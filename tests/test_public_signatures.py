"""Every call that a release accepted is still accepted.

public_signatures.txt lists the signatures of all releases. `name=` is a parameter with a default. Never edit
or remove a line. To add those of a new release, run `python -m tests.test_public_signatures`.
"""

import enum
import importlib
import inspect
import pkgutil
from inspect import Parameter
from pathlib import Path

import pytest

from tests.test_public_imports import NAMES

RELEASED = Path(__file__).with_name("public_signatures.txt")
PACKAGES = ("automation", "components", "engine", "kn_common", "kn_lambda")
POSITIONAL = (Parameter.POSITIONAL_ONLY, Parameter.POSITIONAL_OR_KEYWORD)


def describe(function):
    """Return the named parameters of a function in the file's notation."""
    words = []
    for parameter in inspect.signature(function).parameters.values():
        if parameter.kind is Parameter.KEYWORD_ONLY and "*" not in words:
            words.append("*")
        if parameter.kind in (*POSITIONAL, Parameter.KEYWORD_ONLY):
            words.append(parameter.name + ("" if parameter.default is Parameter.empty else "="))
    return words


def find_breaks(released, function):
    """Return the ways in which calls written for the released parameters now fail."""
    if isinstance(function, enum.EnumType):  # Its signature is Python's own, and changed in 3.12.
        return []
    current = describe(function)

    def names(words):
        return [word.rstrip("=") for word in words if word != "*"]

    def positional(words):
        return names(words[: words.index("*")] if "*" in words else words)

    breaks = [f"{name} is gone" for name in names(released) if name not in names(current)]
    breaks += [f"{word} is required now" for word in current if word[-1] not in "=*" and word not in released]
    if not breaks and positional(current)[: len(positional(released))] != positional(released):
        breaks.append("positional parameters have moved")
    return breaks


def list_public_callables():
    """Yield the path and the object of each public function, class and method."""
    for module_name, names in NAMES.items():
        module = importlib.import_module(module_name)
        for name in {*names.split(), *getattr(module, "__all__", ())}:
            member_object = getattr(module, name)
            if callable(member_object):
                yield f"{module_name}:{name}", member_object
            for member, method in inspect.getmembers(member_object) if inspect.isclass(member_object) else ():
                is_ours = (getattr(method, "__module__", None) or "").partition(".")[0] in PACKAGES
                if not member.startswith("_") and inspect.isroutine(method) and is_ours:
                    yield f"{module_name}:{name}.{member}", method


def pin_current_signatures():
    lines = set(RELEASED.read_text().splitlines())
    for path, function in list_public_callables():
        try:
            lines.add(" ".join([path, *describe(function)]))
        except ValueError:  # exceptions without a constructor of their own
            continue
    RELEASED.write_text("".join(f"{line}\n" for line in sorted(lines)))


def test_released_signatures_are_still_accepted():
    released = [line.split() for line in RELEASED.read_text().splitlines()]

    breaks = [
        f"{path}: {problem}"
        for path, *parameters in released
        for problem in find_breaks(parameters, pkgutil.resolve_name(path))
    ]

    assert len(released) > 250
    assert breaks == []


@pytest.mark.parametrize(
    ("function", "breaks"),
    [
        (lambda a, b=0, new=0, *, c=0, newer=0: None, []),
        (lambda a, b=0: None, ["c is gone"]),
        (lambda a, b, *, c=0: None, ["b is required now"]),
        (lambda a, b=0, *, c=0, new: None, ["new is required now"]),
        (lambda a, new=0, b=0, *, c=0: None, ["positional parameters have moved"]),
        (lambda a, *, b=0, c=0: None, ["positional parameters have moved"]),
    ],
)
def test_detects_each_kind_of_breaking_change(function, breaks):
    assert find_breaks(["a", "b=", "*", "c="], function) == breaks


if __name__ == "__main__":
    pin_current_signatures()
