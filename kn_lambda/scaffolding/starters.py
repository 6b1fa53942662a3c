"""The projects that `init` writes: their files, and the commands that come next.

The console offers only the handlers. MCP servers need a secret, and other languages need a Dockerfile.
"""

import shlex
from collections.abc import Mapping, Sequence
from pathlib import Path
from typing import Final, NamedTuple

from kn_lambda.errors import CommandError, Exit
from service.console.starter_code import FOLDER, load_starter

PROJECT_FILES: Final = "project"
"""Subfolder of the templates with the files that the console does not use."""
MCP_TEMPLATES: Final = ("mcp", "mcp-gateway")
DOCKERFILE_LANGUAGES: Final = {
    "java": ("mvn -q package", "mvn -q -o package && java -jar target/function.jar example.Handler"),
    "rust": ("cargo build", "cargo run -q"),
}
"""The commands for each language's first build on a developer's machine, and for each start after a change.

The first build downloads packages, which can take longer than a function may take to start.
"""

_DOCKERFILE_TEMPLATE: Final = "call"
_JS_TEST: Final = "tests/handler.test.mjs"
_TESTS: Final = {
    "python": ("test_handler.py", "pip install -r requirements.txt", "python -m unittest"),
    "nodejs": (_JS_TEST, "npm install", "node --test"),
    "typescript": (_JS_TEST, "npm install", "node --test"),
    "go": ("handler_test.go", "", "go test"),
}
"""The unit test of each language, and the commands that install the packages and that run it."""


class Project(NamedTuple):
    """A new function."""

    files: Mapping[str, str]
    next_steps: Sequence[str]
    dependency_file: str = ""
    """The name of that file, if the language gets a copy of the runtime's API."""


def create_project(template: str, language: str, folder: Path, name: str) -> Project:
    """Return a template in a language, for the function of this folder and name. Raises CommandError."""
    if template in MCP_TEMPLATES:
        return _create_mcp_server(template, language, folder, name)
    if language in DOCKERFILE_LANGUAGES:
        return _create_with_dockerfile(template, language, folder)
    return _create_handler(template, language, folder)


def _create_handler(template: str, language: str, folder: Path) -> Project:
    try:
        starter = load_starter(template, language)
    except LookupError as error:
        raise CommandError(str(error), Exit.USAGE_ERROR) from None
    handler_file, test_file = starter.language.file, _TESTS[language][0]
    # An empty requirements.txt shows the user where to list dependencies.
    files = {**({"requirements.txt": ""} if language == "python" else {}), **starter.files}
    for name in (handler_file, test_file):
        if (path := FOLDER / starter.template.name / PROJECT_FILES / name).exists():
            files[name] = path.read_text("utf-8").replace("../handler.js", f"../{handler_file}")
    quoted_folder, event = shlex.quote(str(folder)), shlex.quote(f"@{folder}/event.json")
    steps = [
        f"next: kn-lambda deploy {quoted_folder}",
        f"or run it without a platform: kn-lambda dev {quoted_folder} --event {event}",
        _describe_test(language, folder, has_packages=bool(starter.packages)),
    ]
    return Project(files, steps, starter.language.packages)


def _create_mcp_server(template: str, language: str, folder: Path, name: str) -> Project:
    if language != "python":
        raise _unavailable(template, language, "allowed: python")
    files = _read_files(FOLDER / template)
    tools = (
        [f"list the functions to offer as tools in {folder / 'tools.json'}"] if "tools.json" in files else []
    )
    steps = [
        *tools,
        f"next: openssl rand -hex 32, and store that token with: kn-lambda secret set {name} TOKEN",
        f"then: kn-lambda deploy {shlex.quote(str(folder))}",
        "clients connect to the function's URL followed by /mcp, with `Authorization: Bearer TOKEN`",
        _describe_test(language, folder, has_packages=True),
    ]
    return Project(files, steps)


def _create_with_dockerfile(template: str, language: str, folder: Path) -> Project:
    if template != _DOCKERFILE_TEMPLATE:
        remedy = "omit --template, and add `http`, `on` or `schedules` to function.yaml"
        raise _unavailable(template, language, remedy)
    files = {
        **_read_files(FOLDER / template / language),
        "event.json": (FOLDER / template / "event.json").read_text("utf-8"),
        "function.yaml": "spec:\n  runtime:\n    protocol: lambda\n",
        ".gitignore": "target/\n",
    }
    quoted_folder, (build, run) = shlex.quote(str(folder)), DOCKERFILE_LANGUAGES[language]
    steps = [
        f"next, on a cluster: kn-lambda deploy {quoted_folder}",
        "the local platform cannot build its Dockerfile; to run it on this machine:",
        f"  cd {quoted_folder} && {build} && kn-lambda dev --event @event.json --run '{run}'",
    ]
    return Project(files, steps)


def _read_files(folder: Path) -> dict[str, str]:
    """Return a template's files by path. It omits an installer's bytecode and Finder's files."""
    paths = (path for path in sorted(folder.rglob("*")) if path.is_file() and path.suffix != ".pyc")
    return {
        path.relative_to(folder).as_posix(): path.read_text("utf-8")
        for path in paths
        if path.name != ".DS_Store"
    }


def _describe_test(language: str, folder: Path, *, has_packages: bool) -> str:
    _, install, test = _TESTS[language]
    commands = filter(None, (f"cd {shlex.quote(str(folder))}", install if has_packages else "", test))
    return f"to run its unit test: {' && '.join(commands)}"


def _unavailable(template: str, language: str, remedy: str) -> CommandError:
    return CommandError(f"template {template} is not available in {language}; {remedy}", Exit.USAGE_ERROR)
