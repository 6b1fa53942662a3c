"""Tests for Python projects: dependency manifests, layer order and validation."""

import re

from automation.source import python, python_dependencies
from automation.source.dockerfile_parts import Toolchain
from automation.source.manifest_files import InvalidManifest
from tests.automation.source.projects import code
from tests.automation.tables import cases, expect_error

PACKAGES = '[project]\nname = "orders"\nversion = "1"\ndependencies = ["idna==3.10"]\n'
BUILT = '[build-system]\nrequires = ["hatchling"]\n'
UV = '[[package]]\nname = "idna"\nsource = { registry = "https://packages.test" }\nwheels = [{ url = "x" }]\n'
POETRY, PIPFILE = '[tool.poetry.dependencies]\npython = "^3.11"\nidna = "*"\n', '[packages]\nidna = "*"\n'
POETRYS_GROUPS = """[tool.poetry]
dependencies.python = "^3.11"
group.web.dependencies.idna = "*"
group.test.dependencies.a = "*"
group.extra = { optional = true, dependencies = { b = "*" } }
"""
UVS_GROUPS = '[dependency-groups]\nweb = ["a"]\ndev = ["b"]\n[tool.uv]\ndefault-groups = "all"\n'
PROJECT, LIST, GIT = "pyproject.toml", "requirements.txt", "a @ git+https://x.test/a"
HASHED = "one==1.0 \\\n    --hash=sha256:0\n"


def installs(files, image="python:3.11-slim"):
    """Return the installed manifests in order. A `|` marks where the code is copied."""
    text = python.generate_files(code(files), Toolchain(base_image=image), "parser.py")[1][
        "Dockerfile"
    ].decode()
    steps = re.findall(r"^RUN .*install_packages\.py (\S+)|^COPY code \./code$", text, re.MULTILINE)
    return " ".join(file or "|" for file in steps)


@cases(
    "idna==3.10  # why",
    "idna>=2,<4 ; python_version > '3.0'",
    "requests[socks, use_chardet]~=2.0",
    "idna==3.10 \\\r\n  --hash=sha256:aa \\\r\n  --hash=sha256:bb",
    "--extra-index-url https://packages.test/simple\nidna",
    "--only-binary :all:\nidna",
    "idna @ https://packages.test/idna-3.10-py3-none-any.whl",
    *("idna==3.10\n".encode(encoding) for encoding in ("utf-8-sig", "utf-16", "utf-32")),
    long_enough_to_stop_a_search_across_lines=HASHED * 4000 + "\n" * 20_000 + "a",
)
def test_installs_index_requirements_before_copying_code(text):
    assert installs({LIST: text}) == "requirements.txt |"


@cases(
    *("-r more.txt", "-cmore.txt", "--constraint=more.txt", "--no-index\n--find-links wheels"),
    *("-e ./libs/shop", "-e .", "libs/shop", ".", ".[all]", "idna.whl", "  ./wheels/a.whl"),
    *("wheels/idna-3.10-py3-none-any.whl", "idna @ file:///app/idna.whl", "--what-is-next a", "${PACKAGE}"),
)
def test_installs_local_requirements_after_copying_code(line):
    assert installs({LIST: f"one==1.0\n\n{line}\r\ntwo==1.0\n", "idna.whl": ""}) == "| requirements.txt"
    assert installs({LIST: f"one==1.0\n# {line.splitlines()[-1]}\r\n"}) == "requirements.txt |"


LOCKED = {PROJECT: PACKAGES, "uv.lock": UV}


@cases(
    ({PROJECT: PACKAGES}, "pyproject.toml |"),
    ({PROJECT: PACKAGES + BUILT}, "pyproject.toml | ."),
    ({PROJECT: f'{BUILT}[project]\nname = "a"\n'}, "| ."),
    ({PROJECT: f'{BUILT}[project]\ndynamic = ["dependencies"]\n'}, "| pyproject.toml"),
    ({PROJECT: "[tool.ruff]\nline-length = 99\n"}, "|"),
    (LOCKED, "uv.lock |"),
    (LOCKED | {PROJECT: PACKAGES + UVS_GROUPS}, "uv.lock+web |"),
    (LOCKED | {"uv.toml": ""}, "| uv.lock"),
    (LOCKED | {"uv.lock": UV.replace("registry", "directory")}, "| uv.lock"),
    ({PROJECT: f'{PACKAGES}[tool.uv.sources]\nidna = {{ path = "x" }}\n'}, "| uv.lock"),
    ({PROJECT: POETRY, "poetry.lock": ""}, "poetry.lock |"),
    ({PROJECT: POETRY}, "| poetry.lock"),
    (LOCKED | {PROJECT: UVS_GROUPS.replace("web", "checkout")}, "uv.lock+checkout |"),
    (LOCKED | {PROJECT: PACKAGES + UVS_GROUPS.replace("web", "dev-tools")}, "uv.lock |"),
    (
        {PROJECT: f'{POETRYS_GROUPS}[dependency-groups]\ndocker = ["a"]\nextra = []'},
        "| poetry.lock+web+docker",
    ),
    ({PROJECT: POETRYS_GROUPS}, "| poetry.lock+web"),
    ({PROJECT: '[tool.poetry.group.main.dependencies]\nidna = "*"\n'}, "| poetry.lock"),
    ({PROJECT: PACKAGES, "pdm.lock": ""}, "pdm.lock |"),
    ({"Pipfile": PIPFILE}, "Pipfile |"),
    ({"Pipfile": PIPFILE, "Pipfile.lock": '{"default": {"idna": {"version": "==3.10"}}}'}, "Pipfile.lock |"),
    ({"pylock.toml": '[[packages]]\nname = "idna"\n'}, "pylock.toml |"),
    ({"setup.py": "setup(install_requires=['idna'])"}, "| setup.py"),
    ({LIST: "# none\n \n", PROJECT: PACKAGES}, "pyproject.toml |"),
    (LOCKED | {LIST: "idna", "Pipfile": PIPFILE}, "requirements.txt,uv.lock,Pipfile,pyproject.toml |"),
)
def test_selects_dependency_manifest_by_priority(files, expected):
    assert installs(files) == expected


@cases(
    ({LIST: GIT}, "requirements.txt installs a package from a repository"),
    ({LIST: "-r more/a.txt", "more/a.txt": "-r b.txt", "more/b.txt": "git+ssh://x"}, "has no git"),
    ({PROJECT: PACKAGES.replace("idna==3.10", GIT)}, "pyproject.toml installs a package from"),
    (
        {PROJECT: f'{PACKAGES}[tool.uv.sources]\nidna = {{ git = "x" }}\n'},
        "pyproject.toml installs a package from",
    ),
    ({PROJECT: '[tool.poetry.dependencies]\na = { git = "x" }\n'}, "use an archive"),
    ({"Pipfile": '[packages]\na = { git = "x" }\n'}, "Pipfile installs a package from"),
    (
        {"pylock.toml": '[[packages]]\nname = "a"\nvcs = { type = "git" }\n'},
        "pylock.toml installs a package from",
    ),
    ({LIST: b"# f\xfcr\nidna"}, "requirements.txt is not UTF-8…save it as UTF-8"),
    ({"uv.lock": UV}, "found uv.lock without a pyproject.toml"),
    ({PROJECT: "[project"}, "pyproject.toml is not valid TOML"),
    (
        {"environment.yml": "dependencies:\n  - python=3.11\n  - numpy\n"},
        "add requirements.txt to the same directory",
    ),
)
def test_rejects_uninstallable_dependencies(files, problem):
    with expect_error(problem, InvalidManifest):
        installs(files)


def test_allows_git_dependencies_when_image_has_git():
    assert installs({LIST: GIT}, "python:3.12") == "| requirements.txt"


@cases(
    ("requirements/dev.txt requirements/production.txt", "requirements/production.txt"),
    ("requirements-dev.txt requirements/base.txt", "requirements/base.txt"),
    ("requirements.in", "requirements.in"),
    ("requirements-dev.txt requirements/tests.txt", ""),
    ("requirements.txt requirements/production.txt", ""),
    ("pyproject.toml requirements-dev.txt", ""),
    ("requirements.md data/requirements.txt", ""),
)
def test_finds_nonstandard_requirements_files(paths, unread):
    assert python_dependencies.find_ignored_requirements(code(paths)) == unread


def test_included_requirements_are_installed_before_the_code():
    files = {LIST: "-r more/a.txt", "more/a.txt": "-c ../pins.txt\n-r a.txt\nidna", "pins.txt": "idna==3.10"}
    generated = python.generate_files(code(files), Toolchain(base_image="python:3.11"), "parser.py")[1]

    assert installs(files) == "requirements.txt |"
    assert re.findall(r"(?m)^COPY code/(\S+) \./\1$", generated["Dockerfile"].decode()) == [*files]
    assert installs(files | {"pins.txt": "./libs/shop"}) == "| requirements.txt"
    for path in ("$a.txt", "wrapper/a.txt"):
        assert installs({LIST: f"-r {path}", path: "idna"}) == "| requirements.txt"
