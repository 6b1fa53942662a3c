"""Starter functions for `kn-lambda init` and the console. Each works without changes.

A template is a folder in `runtimes/starters`. It has the code and dependency file for each language, and the
shared files. The `project` folders have the unit tests and the types, which only `kn-lambda init` writes.
"""

from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any, Final

import yaml

FOLDER: Final = Path(__file__).parents[2] / "runtimes" / "starters"
_SHARED: Final = ("function.yaml", "event.json")


@dataclass(frozen=True)
class Template:
    """A kind of function."""

    name: str
    title: str
    about: str
    lacks: tuple[str, ...] = ()
    """Languages in which the template is not available."""


@dataclass(frozen=True)
class Language:
    """A language, and its files."""

    name: str
    title: str
    file: str
    packages: str
    """Name of the dependency file."""
    example: str
    """An example line of the dependency file."""
    empty: str = ""
    """Content of the dependency file without dependencies. Empty if the file is optional."""


_NPM: Final = "package.json", '{"dependencies": {"dayjs": "1.11.19"}}'
_MODULE: Final = "module example.com/hello"

TEMPLATES: Final[Mapping[str, Template]] = {
    one.name: one
    for one in (
        Template("call", "Invocation", "Returns a response"),
        Template("event", "Event", "Subscribes to events"),
        Template("http", "HTTP", "Serves web requests"),
        Template("cron", "Cron", "Runs on a schedule"),
        Template("workflow", "Workflow", "Runs durable steps", lacks=("go",)),
    )
}
LANGUAGES: Final[Mapping[str, Language]] = {
    one.name: one
    for one in (
        Language("python", "Python", "handler.py", "requirements.txt", "requests==2.32.5"),
        Language("nodejs", "JavaScript", "handler.js", *_NPM),
        Language("typescript", "TypeScript", "handler.ts", *_NPM),
        Language("go", "Go", "handler.go", "go.mod", _MODULE, f"{_MODULE}\n\ngo 1.24\n"),
    )
}


@dataclass(frozen=True)
class Starter:
    """A template in one language."""

    template: Template
    language: Language
    files: Mapping[str, str]
    """File contents by file name."""

    @property
    def code(self) -> str:
        """The content of the handler's file."""
        return self.files[self.language.file]

    @property
    def packages(self) -> str:
        """Content of the dependency file. Empty if there are no dependencies."""
        return self.files.get(self.language.packages, "")

    @property
    def spec(self) -> dict[str, Any]:
        """The `spec` of its function.yaml."""
        text = self.files.get("function.yaml", "spec: {}")
        return dict(yaml.load(text, yaml.BaseLoader)["spec"])  # noqa: S506 - reads texts only, so `on` is no boolean


def load_starter(template: str, language: str) -> Starter:
    """Return a template in a language. Raises LookupError, which lists the allowed values."""
    if template not in TEMPLATES:
        raise LookupError(f"unknown template {template!r}; allowed: {', '.join(TEMPLATES)}")
    allowed = [name for name in LANGUAGES if name not in TEMPLATES[template].lacks]
    if language not in allowed:
        raise LookupError(
            f"template {template} is not available in {language}; allowed: {', '.join(allowed)}"
        )
    selected = LANGUAGES[language]
    paths = (FOLDER / template / name for name in (selected.file, selected.packages, *_SHARED))
    files = {selected.packages: selected.empty} if selected.empty else {}
    files |= {path.name: path.read_text("utf-8") for path in paths if path.exists()}
    return Starter(TEMPLATES[template], selected, files)
