"""Builds Python functions: package installation and the Dockerfile.

Package managers read their own files during the build, with the whole project in place
(runtimes/python/wrapper/install_packages.py). `python_dependencies` only chooses the manifest, and
decides whether its packages can be a separate layer. Packages go into a virtual environment, because pip's
`--target` would shadow the standard library and hide packages from child processes. The module has no side
effects.
"""

import posixpath
import re
from collections.abc import Mapping
from dataclasses import dataclass
from typing import Final
from urllib.parse import urlsplit

from automation.source.dockerfile_parts import (
    HANDLER,
    IMAGE,
    START_SCRIPT,
    Toolchain,
    final_instructions,
    require_match,
)
from automation.source.handler_files import wrapper_handler_name
from automation.source.manifest_files import InvalidManifest
from automation.source.python_dependencies import PythonDependencies, detect_dependencies
from components.settings.builds import INDEX_URL

_HANDLER: Final = re.compile(rf"{HANDLER.pattern}(?::[\w.]{{1,128}}(?:\(\))?)?", re.ASCII)
_INSTALLER: Final = "wrapper/install_packages.py"
_PIP: Final = "pip install --no-cache-dir --disable-pip-version-check"
_PRECOMPILE: Final = "python wrapper/precompile.py"
_COPY_WRAPPER: Final = (
    "COPY wrapper ./wrapper\n"
    f"RUN {_PRECOMPILE} wrapper && test . -ef /app && {_PRECOMPILE} --library || true\n"
)
"""Precompiles the wrapper and the standard library. pip precompiles the packages that it installs.

Instances write no bytecode, so each would otherwise spend most of its startup time compiling. The layer comes
first, so that the first build of any function takes it from the cache. The local platform and `kn-lambda dev`
run the step in another folder than /app, and with the user's own Python, whose library must stay unchanged.
"""
_COPY_CODE: Final = "COPY code ./code\n"


@dataclass(frozen=True, kw_only=True)
class MonorepoLocation:
    """The location of a function in a monorepo."""

    folder: str = ""
    home: str = ""
    """The folder whose manifests are used: the function's or one above it."""
    project: Mapping[str, bytes] | None = None
    """The files of that folder. If None, the function's own files are used."""
    inherits_configuration: bool = False
    """Whether package managers also read files above that folder, such as a workspace's lock file."""


def generate_files(
    code: Mapping[str, bytes],
    tools: Toolchain,
    entry: str,
    named: str = "",
    location: MonorepoLocation = MonorepoLocation(),
) -> tuple[str, dict[str, bytes]]:
    """Return the handler's name and the generated files for an entry file.

    `named` is the handler in the event, if any. Raises InvalidManifest.
    """
    handler = named or wrapper_handler_name(code, entry)
    if not _HANDLER.fullmatch(handler):
        raise InvalidManifest(
            f"{entry} is not a valid module path (letters, digits, - and _); rename it or shorten its path"
        )
    dependencies = detect_dependencies(
        code if location.project is None else location.project, tools.base_image
    )
    return handler, {"Dockerfile": dockerfile(tools, handler, dependencies, location).encode()}


def dockerfile(
    tools: Toolchain,
    handler: str,
    dependencies: PythonDependencies,
    place: MonorepoLocation = MonorepoLocation(),
) -> str:
    """Return the Dockerfile of a Python function. Raises ValueError."""
    pip = _PIP + (_index_options(require_match("mirror", tools.mirror, INDEX_URL)) if tools.mirror else "")
    manifest_argument = ",".join(
        ("+".join((*dependencies.files[:1], *dependencies.groups)), *dependencies.ignored)
    )
    project_folder = posixpath.join("code", place.home).rstrip("/")
    in_project = f"RUN cd {project_folder} && python {posixpath.relpath('.', project_folder)}/{_INSTALLER}"
    steps = _COPY_CODE
    if dependencies.files and dependencies.alone and not place.inherits_configuration:
        manifests = "".join(f"COPY {project_folder}/{name} ./{name}\n" for name in dependencies.files)
        steps = f"{manifests}RUN python {_INSTALLER} {manifest_argument} {pip}\n{steps}"
    elif dependencies.files:
        steps += f"{in_project} {manifest_argument} {pip}\n"
    if dependencies.itself:
        steps += f"{in_project} . {pip}\n"
    python = "/app/venv/bin/python" if dependencies.files or dependencies.itself else "python"
    working_directory = posixpath.join("/app/code", place.folder).rstrip("/")
    return (
        f"FROM {require_match('base_image', tools.base_image, IMAGE)}\n{tools.arguments}"
        "ENV PYTHONUNBUFFERED=1 PYTHONDONTWRITEBYTECODE=1 PORT=8080\n"
        "WORKDIR /app\n"
        f"{_COPY_WRAPPER}{steps}"
        f'ENV HANDLER="{require_match("handler", handler, _HANDLER)}"\n'
        f"{final_instructions([*START_SCRIPT, python, '/app/wrapper'], working_directory)}"
    )


def add_code_precompilation(dockerfile: str) -> str:
    """Return a Dockerfile that also precompiles the function's own modules, if a step already follows them.

    Otherwise, the code must stay the last layer, so that a code-only change can replace it. The program that
    replaces it cannot create bytecode, because its Python may have another version than the function's.
    """
    if not re.search(r"(?m)^RUN ", dockerfile.partition(_COPY_CODE)[2]):
        return dockerfile
    return dockerfile.replace("\nWORKDIR /app/code", f"\nRUN {_PRECOMPILE} code || true\nWORKDIR /app/code")


def _index_options(url: str) -> str:
    """Return pip's options for an index. pip ignores an HTTP index unless its host is trusted."""
    parts = urlsplit(url)
    return f" --index-url={url}" + (f" --trusted-host={parts.netloc}" if parts.scheme == "http" else "")
