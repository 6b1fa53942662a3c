"""Installs a project's packages in its image's build.

`install_packages.py FILE[+GROUP...][,FILE...] pip install ...` runs in the project's folder, and makes the
virtual environment `venv` beside the wrapper. The first file counts; the others name packages too, and the
log says that they do not count. Locks of other tools are written as requirements by the tool that they are
of, and pip installs these: mirrors, hashes and what lies in the project go one way for all. `.` is the
project itself. It needs Python 3.11 with pip; functions do not use it.
"""

import contextlib
import os
import re
import site
import subprocess
import sys
import venv
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple


class Tool(NamedTuple):
    """How a file that is not pip's becomes requirements."""

    package: str
    export: str
    """Prints them."""
    before: str = ""
    """Fails where a lock is older than what it locks, if `export` does not."""
    lock: str = ""
    """Makes the file where it is missing."""
    group: str = ""
    """The option that adds a group of dependencies."""


TOOLS: Mapping[str, Tool] = {
    "uv.lock": Tool(
        "uv",
        "uv export --locked --no-dev --no-default-groups --no-emit-project --emit-index-url --no-header",
        lock="uv lock",
        group="--group",
    ),
    "poetry.lock": Tool("poetry-plugin-export", "poetry export", lock="poetry lock", group="--with"),
    "pdm.lock": Tool("pdm[locked]", "pdm export --prod", "pdm lock --check", "pdm lock --update-reuse"),
    "Pipfile.lock": Tool("pipenv", "pipenv requirements --hash", "pipenv verify"),
    "Pipfile": Tool("pipenv", "pipenv requirements --from-pipfile --no-lock"),
}

PYTHON = re.compile(r"""(?m)^((?:requires-)?python\s*=\s*)(["'])(.*?)\2""")
"""What pyproject.toml says of its Python, also in Poetry's table."""
RULE = re.compile(r"([~^<>=!]*)\s*(\d[\d.]*(?:\*)?)")

VENV = Path(__file__).absolute().parents[1] / "venv"
BASE = "~base-image.pth"
"""In an environment: leads to the packages of the base image, after all others."""


def main(files: str, *pip: str) -> None:
    """Install what the first file names. Raises CalledProcessError when a tool has said why it cannot."""
    first, *others = files.split(",")
    file, *groups = first.split("+")
    if others:
        print(f"installing dependencies from {file}; ignoring {', '.join(others)}", flush=True)  # noqa: T201
    make(VENV)
    if file == ".":
        install_itself(*pip)
    elif file == "requirements.txt":
        run(VENV, *pip, "--requirement", file)
    elif file in ("setup.py", "setup.cfg"):
        run(VENV, *pip, "--editable", ".")
    elif file == "pyproject.toml":
        project = project_file()["project"]
        is_dynamic = "dependencies" in project.get("dynamic", ())
        run(VENV, *pip, *(["--editable", "."] if is_dynamic else project["dependencies"]))
    else:
        install_lock(file, groups, *pip)


def project_file() -> dict[str, Any]:
    """Return the contents of pyproject.toml."""
    import tomllib  # here, and others where they are used: most projects need none, and each takes its time

    return tomllib.loads(Path("pyproject.toml").read_text("utf-8-sig"))


def make(folder: Path, *command: str) -> Path:
    """Make a virtual environment that sees the base image's packages, pip among them; run pip's command."""
    if not (folder / "pyvenv.cfg").exists():
        venv.EnvBuilder(symlinks=True).create(folder)
        (packages,) = folder.glob("lib/python*/site-packages")
        lines = (f"import site; site.addsitedir({path!r})\n" for path in site.getsitepackages())
        (packages / BASE).write_text("".join(lines))
    if command:
        run(folder, *command, "--quiet")
    return folder


def run(environment: Path, command: str, *arguments: str, output: int | None = None) -> str:
    """Run a command of an environment. Raises CalledProcessError."""
    # -P: the project's modules are not to become pip's own.
    program = ["python", "-P", "-m", "pip"] if command == "pip" else [command]
    words = [f"{environment}/bin/{program[0]}", *program[1:], *arguments]
    # Tools leave their caches with themselves, and take the Python that is here.
    own = {} if environment == VENV else {"HOME": str(environment), "UV_PYTHON_DOWNLOADS": "never"}
    return subprocess.run(words, check=True, stdout=output, text=True, env={**os.environ, **own}).stdout


def install_lock(file: str, groups: Sequence[str], *pip: str) -> None:
    """Install what another tool has locked, by that tool, which goes afterwards."""
    import tempfile

    with tempfile.TemporaryDirectory() as folder:
        if file == "pylock.toml":
            tool = make(Path(folder), *pip, "uv")
            run(tool, "uv", *pip, f"--python={VENV}", "--compile-bytecode", "--requirement", file)
        else:
            install_exported(file, groups, Path(folder), *pip)


def install_exported(file: str, groups: Sequence[str], folder: Path, *pip: str) -> None:
    """Install what a tool prints of its lock."""
    from pip._internal.models.index import PyPI

    tool = TOOLS[file]
    make(folder, *pip, tool.package)
    with for_this_python() as changed:
        if before := tool.before if lock_folder(file) and not changed else tool.lock:
            run(folder, *before.split())
        added = [f"{tool.group}={each}" for each in groups]
        printed = run(folder, *tool.export.split(), *added, output=subprocess.PIPE)
    os.chdir(lock_folder(file) or ".")  # where the paths in it begin
    # The index is that of the base image or the mirror.
    lines = [each for each in printed.replace("\\\n", " ").splitlines() if PyPI.simple_url not in each]
    options = [each for each in lines if each.startswith(("-i ", "--index-url", "--extra-index-url"))]
    hashed = [each for each in lines if "--hash=" in each]
    # pip wants hashes of all or of none, and what lies in the project has none.
    for part in (hashed, [each for each in lines if each not in (*options, *hashed) and each.strip()]):
        if part:
            requirements = folder / "requirements.txt"
            requirements.write_text("\n".join((*options, *part)))
            run(VENV, *pip, *(["--no-deps"] if hashed else []), "--requirement", str(requirements))


@contextlib.contextmanager
def for_this_python() -> Iterator[bool]:
    """Have pyproject.toml ask for the Python that is here, if it names another one; yield whether it did.

    Tools refuse any other, but functions get a newer one where theirs is not supported any more. The lock is
    made anew then, with the versions that it has.
    """
    path = Path("pyproject.toml")
    text = path.read_text("utf-8") if path.exists() else ""
    changes = not all(accepts(found[3]) for found in PYTHON.finditer(text))
    if changes:
        path.write_text(PYTHON.sub(rf"\1\2=={sys.version_info[0]}.{sys.version_info[1]}.*\2", text), "utf-8")
    try:
        yield changes
    finally:
        if changes:
            path.write_text(text, "utf-8")


def accepts(asked: str) -> bool:
    """Return whether this Python will do, by a rule as in PEP 440 or Poetry's."""
    from pip._vendor.packaging.specifiers import SpecifierSet

    here = ".".join(map(str, sys.version_info[:3]))
    return any(here in SpecifierSet(",".join(map(rule, RULE.findall(each)))) for each in asked.split("||"))


def rule(found: tuple[str, str]) -> str:
    """Return one of Poetry's rules as PEP 440 has it."""
    sign, version = found
    if sign in ("", "~") and version.count(".") < 2:
        return f"=={version}.*"
    return {"": "==", "~": "~=", "^": ">="}.get(sign, sign) + version


def lock_folder(file: str) -> Path | None:
    """Return the folder of a lock: the project's, or the top of the workspace that it is a member of."""
    here, ours = Path.cwd(), VENV.parent.resolve()
    folders = (each for each in (here, *here.parents) if each.is_relative_to(ours))
    return next((each for each in folders if (each / file).exists()), None)


def install_itself(*pip: str) -> None:
    """Install the project, whose dependencies are there. Many have a build system and nothing to package."""
    try:
        run(VENV, *pip, "--no-deps", "--editable", ".")
    except subprocess.CalledProcessError:
        # Unless it failed for want of its build system, which another try may find.
        needed = project_file()["build-system"]["requires"]
        run(VENV, *pip, "--quiet", "--dry-run", "--ignore-installed", *needed)
        print("the project is not an installable package; using its files directly", flush=True)  # noqa: T201


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except subprocess.CalledProcessError as error:
        sys.exit(error.returncode)
