"""Installs a project's dependencies during its image build.

`install_packages.py FILE[+GROUP...][,FILE...] pip install ...` runs in the project's folder, and creates the
virtual environment `venv` next to the wrapper. Only the first file is installed. Lock files among the others
decide the versions that pip installs. `.` is the project itself.

Another tool's lock file is exported to requirements by that tool, and pip installs them. Mirrors, hashes and
local packages therefore work the same way for all tools. The script needs Python 3.11 with pip. Functions do
not use it at run time.
"""

import contextlib
import os
import re
import site
import subprocess
import sys
import tempfile
import venv
from collections.abc import Iterator, Mapping, Sequence
from pathlib import Path
from typing import Any, NamedTuple


class Tool(NamedTuple):
    """The commands that convert another tool's lock file to requirements."""

    package: str
    export: str
    """Prints the requirements."""
    before: str = ""
    """Fails if the lock file is outdated. Needed only if `export` does not check that."""
    lock: str = ""
    """Creates the lock file if it is missing."""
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
LOCKS = ("pylock.toml", "uv.lock", "poetry.lock", "pdm.lock", "Pipfile.lock")

PYTHON_CONSTRAINT = re.compile(r"""(?m)^((?:requires-)?python\s*=\s*)(["'])(.*?)\2""")
"""Matches the Python version constraint in pyproject.toml, including Poetry's, and other tools' keys."""
REQUIREMENT = re.compile(r"(?m)^(?!.*;)([\w.-]+)(?:\[.*\])? *((?:[<>=!~]=|[<>]) *\d[\w.*]*)")
"""Matches a line's package and its first version clause, unless a marker makes it conditional."""
VERSION_CLAUSE = re.compile(r"([~^<>=!]*)\s*(\d[\d.]*(?:\*)?)")

VENV = Path(__file__).absolute().parents[1] / "venv"
BASE_IMAGE_PTH = "~base-image.pth"
"""A .pth file that adds the base image's packages to an environment, with the lowest priority."""


def main(files: str, *pip: str) -> None:
    """Install the dependencies in the first file. Raises CalledProcessError if a tool fails."""
    first, *others = files.split(",")
    file, *groups = first.split("+")
    is_locked = file in (*LOCKS, *TOOLS)
    locks = [] if is_locked else [name for name in others if name in LOCKS]
    if ignored := [name for name in others if name not in locks]:
        print(f"installing dependencies from {file}; ignoring {', '.join(ignored)}", flush=True)  # noqa: T201
    create_venv(VENV)
    if file == ".":
        install_project(*pip)
    elif is_locked:
        install_lock(file, groups, *pip)
    elif file == "requirements.txt":
        install_within(locks, file, *pip, "--requirement", file)
    elif file in ("setup.py", "setup.cfg"):
        install_within(locks, file, *pip, "--editable", ".")
    else:
        project = read_pyproject()["project"]
        is_dynamic = "dependencies" in project.get("dynamic", ())
        install_within(locks, file, *pip, *(["--editable", "."] if is_dynamic else project["dependencies"]))


def install_within(locks: Sequence[str], file: str, *command: str) -> None:
    """Run a pip command that may install only the locked version of each package in the lock files."""
    from pip._vendor.packaging.version import Version

    with tempfile.TemporaryDirectory() as folder:
        options = []
        for lock in locks:
            reject_other_versions(file, lock)
            print(f"installing dependencies from {file}, constrained by {lock}", flush=True)  # noqa: T201
            # A lock file has several versions of a package if they depend on the platform. A range cannot
            # have a local label, as in 2.5.1+cpu.
            lines = (
                f"{name}>={min(map(Version, versions)).public},<={max(map(Version, versions)).public}"
                if len(versions) > 1
                else f"{name}=={min(versions)}"
                for name, versions in read_locked_versions(lock).items()
            )
            Path(folder, lock).write_text("\n".join(lines))
            options += ["--constraint", f"{folder}/{lock}"]
        run(VENV, *command, *options)


def reject_other_versions(file: str, lock: str) -> None:
    """Exit with an explanation if a file requires another version of a package than a lock file has."""
    from pip._vendor.packaging.specifiers import SpecifierSet

    locked = read_locked_versions(lock)
    for name, specifier in REQUIREMENT.findall(Path(file).read_text("utf-8-sig", "replace")):
        versions = sorted(locked.get(normalize(name), ()))
        if versions and not any(SpecifierSet(specifier).filter(versions, prereleases=True)):
            sys.exit(
                f"error: {file} requires {name}{specifier}, but {lock} has {', '.join(versions)}; update or "
                "delete the outdated file"
            )


def read_locked_versions(file: str) -> dict[str, set[str]]:
    """Return the versions of the packages in a lock file, without the project's own."""
    import json
    import tomllib

    folder = lock_folder(file)
    text = (folder / file).read_text("utf-8-sig") if folder else ""
    try:
        document = json.loads(text or "{}") if file == "Pipfile.lock" else tomllib.loads(text)
    except ValueError as error:
        sys.exit(f"error: {file} cannot be read: {error}; create it again, or delete it")
    if file == "Pipfile.lock":
        packages = [{"name": name, **entry} for name, entry in document.get("default", {}).items()]
    else:
        packages = document.get("packages" if file == "pylock.toml" else "package", [])
    versions: dict[str, set[str]] = {}
    for package in packages:
        if "version" in package and not package.get("source", {}).keys() & {"virtual", "editable"}:
            versions.setdefault(normalize(package["name"]), set()).add(package["version"].lstrip("="))
    return versions


def normalize(name: str) -> str:
    """Return a package's name as indexes compare it."""
    return re.sub(r"[-_.]+", "-", name).lower()


def read_pyproject() -> dict[str, Any]:
    """Return the contents of pyproject.toml."""
    import tomllib  # Imports are lazy, because most projects do not need them.

    return tomllib.loads(Path("pyproject.toml").read_text("utf-8-sig"))


def create_venv(folder: Path, *command: str) -> Path:
    """Create a virtual environment with the base image's packages, and run a pip command in it."""
    if not (folder / "pyvenv.cfg").exists():
        venv.EnvBuilder(symlinks=True).create(folder)
        (packages,) = folder.glob("lib/python*/site-packages")
        lines = (f"import site; site.addsitedir({path!r})\n" for path in site.getsitepackages())
        (packages / BASE_IMAGE_PTH).write_text("".join(lines))
    if command:
        run(folder, *command, "--quiet")
    return folder


def run(environment: Path, command: str, *arguments: str, output: int | None = None) -> str:
    """Run a command of an environment. Raises CalledProcessError."""
    # -P keeps the project's modules from shadowing pip's.
    program = ["python", "-P", "-m", "pip"] if command == "pip" else [command]
    argv = [f"{environment}/bin/{program[0]}", *program[1:], *arguments]
    # Tools keep their caches in their own environment, and use the installed Python.
    settings = {"HOME": str(environment), "UV_PYTHON": sys.executable, "UV_PYTHON_DOWNLOADS": "never"}
    overrides = {} if environment == VENV else settings
    return subprocess.run(argv, check=True, stdout=output, text=True, env={**os.environ, **overrides}).stdout


def install_lock(file: str, groups: Sequence[str], *pip: str) -> None:
    """Install another tool's lock file. The tool is removed afterwards."""
    with tempfile.TemporaryDirectory() as folder:
        if file == "pylock.toml":
            tool = create_venv(Path(folder), *pip, "uv")
            run(tool, "uv", *pip, f"--python={VENV}", "--compile-bytecode", "--requirement", file)
        else:
            install_exported(file, groups, Path(folder), *pip)


def install_exported(file: str, groups: Sequence[str], folder: Path, *pip: str) -> None:
    """Install the requirements that a tool exports from its lock file."""
    from pip._internal.models.index import PyPI

    tool = TOOLS[file]
    create_venv(folder, *pip, tool.package)
    with override_python_constraint() as changed:
        locked = read_locked_versions(file) if changed and file in LOCKS else {}
        if preparation := tool.before if lock_folder(file) and not changed else tool.lock:
            run(folder, *preparation.split())
        if locked:
            reject_changed_lock(file, locked)
        group_options = [f"{tool.group}={item}" for item in groups]
        exported = run(folder, *tool.export.split(), *group_options, output=subprocess.PIPE)
    os.chdir(lock_folder(file) or ".")  # Paths in the lock file are relative to its folder.
    # Drop the PyPI URL, so that the index of the base image or the mirror is used.
    lines = [item for item in exported.replace("\\\n", " ").splitlines() if PyPI.simple_url not in item]
    options = [item for item in lines if item.startswith(("-i ", "--index-url", "--extra-index-url"))]
    hashed = [item for item in lines if "--hash=" in item]
    # pip requires hashes for all requirements or none, and local packages have none.
    for batch in (hashed, [item for item in lines if item not in (*options, *hashed) and item.strip()]):
        if batch:
            requirements = folder / "requirements.txt"
            requirements.write_text("\n".join((*options, *batch)))
            run(VENV, *pip, *(["--no-deps"] if hashed else []), "--requirement", str(requirements))


def reject_changed_lock(file: str, before: Mapping[str, set[str]]) -> None:
    """Exit if a regenerated lock file has other versions. The newer Python may only add indirect packages."""
    named = set(map(normalize, re.findall(r"[\w.-]+", Path("pyproject.toml").read_text("utf-8"))))
    for name, versions in read_locked_versions(file).items():
        if (name in before or name in named) and (added := versions - before.get(name, set())):
            sys.exit(
                f"error: {file} does not have {name} {min(added)}, which pyproject.toml requires on Python "
                f"{sys.version_info[0]}.{sys.version_info[1]}; update the lock file"
            )


@contextlib.contextmanager
def override_python_constraint() -> Iterator[bool]:
    """Temporarily make pyproject.toml accept the installed Python. Yield whether it changed.

    Tools reject any other version, but a function gets a newer Python when its own is no longer supported.
    The lock file is then regenerated with its existing versions.
    """
    path = Path("pyproject.toml")
    text = path.read_text("utf-8") if path.exists() else ""
    document = read_pyproject() if text else {}
    poetry = document.get("tool", {}).get("poetry", {}).get("dependencies", {})
    constraints = document.get("project", {}).get("requires-python"), poetry.get("python")
    is_overridden = not all(accepts_this_python(each) for each in constraints if isinstance(each, str))
    if is_overridden:
        path.write_text(
            PYTHON_CONSTRAINT.sub(rf"\1\2=={sys.version_info[0]}.{sys.version_info[1]}.*\2", text), "utf-8"
        )
    try:
        yield is_overridden
    finally:
        if is_overridden:
            path.write_text(text, "utf-8")


def accepts_this_python(constraint: str) -> bool:
    """Return whether this Python satisfies a PEP 440 or Poetry constraint."""
    from pip._vendor.packaging.specifiers import SpecifierSet

    version = ".".join(map(str, sys.version_info[:3]))
    return any(
        version in SpecifierSet(",".join(map(to_pep440, VERSION_CLAUSE.findall(alternative))))
        for alternative in constraint.split("||")
    )


def to_pep440(clause: tuple[str, str]) -> str:
    """Convert a Poetry version clause to PEP 440."""
    operator, version = clause
    if operator in ("", "~") and version.count(".") < 2:
        return f"=={version}.*"
    return {"": "==", "~": "~=", "^": ">="}.get(operator, operator) + version


def lock_folder(file: str) -> Path | None:
    """Return the folder of a lock file: the project's, or its workspace root."""
    cwd, app_root = Path.cwd(), VENV.parent.resolve()
    folders = (folder for folder in (cwd, *cwd.parents) if folder.is_relative_to(app_root))
    return next((folder for folder in folders if (folder / file).exists()), None)


def install_project(*pip: str) -> None:
    """Install the project without its dependencies. Many projects have nothing to package."""
    try:
        run(VENV, *pip, "--no-deps", "--editable", ".")
    except subprocess.CalledProcessError:
        # Fail if the build system is unavailable, because a retry may succeed.
        build_requirements = read_pyproject()["build-system"]["requires"]
        run(VENV, *pip, "--quiet", "--dry-run", "--ignore-installed", *build_requirements)
        print("the project is not an installable package; using its files directly", flush=True)  # noqa: T201


if __name__ == "__main__":
    try:
        main(*sys.argv[1:])
    except subprocess.CalledProcessError as error:
        sys.exit(error.returncode)
