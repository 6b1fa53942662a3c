"""The packages that a project lists are installed in its image's build, by pip and without an index here."""

import subprocess
import sys
import zipfile

import pytest

from runtimes.python.wrapper.install_packages import accepts, for_this_python
from tests.runtimes.toolchains import add_wrapper

WHEEL = "tea-1.0-py3-none-any.whl"
PIP = ["pip", "install", "--no-index", "--disable-pip-version-check", "--no-warn-conflicts"]
"""To look for conflicts among all packages of the tests would take longer than all else."""
ABOUT = {
    "METADATA": "Metadata-Version: 2.1\nName: {name}\nVersion: 1.0\n",
    "WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n",
    "RECORD": "",
}
BACKEND = f"""
import os, zipfile

def build_editable(folder, config_settings=None, metadata_directory=None):
    with zipfile.ZipFile(f"{{folder}}/shop-1.0-py3-none-any.whl", "w") as wheel:
        wheel.writestr("shop.pth", os.path.abspath("src"))
        for name, text in {ABOUT!r}.items():
            wheel.writestr(f"shop-1.0.dist-info/{{name}}", text.format(name="shop"))
    return "shop-1.0-py3-none-any.whl"
"""


@pytest.fixture
def install(tmp_path):
    """Install what files name, with a wheel beside them; return what is said."""
    add_wrapper("python", tmp_path)
    code = tmp_path / "code"
    code.mkdir()
    with zipfile.ZipFile(code / WHEEL, "w") as wheel:
        wheel.writestr("tea.py", "PRICE = 3\n")
        for name, text in ABOUT.items():
            wheel.writestr(f"tea-1.0.dist-info/{name}", text.format(name="tea"))

    def installed(named: str, pip=PIP, **files: str) -> str:
        for name, text in files.items():
            (code / name.replace("_", ".")).write_text(text.format(wheel=code / WHEEL))
        command = [sys.executable, tmp_path / "wrapper/install_packages.py", named, *pip]
        return subprocess.run(command, cwd=code, capture_output=True, text=True, check=True).stdout

    return installed


def imported(tmp_path, code: str) -> str:
    """Run code with what was installed."""
    command = [tmp_path / "venv" / "bin" / "python", "-c", code]
    return subprocess.run(command, cwd=tmp_path, capture_output=True, text=True, check=True).stdout.strip()


def test_the_first_file_counts_and_the_log_says_so(install, tmp_path) -> None:
    said = install("requirements.txt,Pipfile", requirements_txt="{wheel}", Pipfile="[packages]\nother = '*'")

    assert "requirements.txt says what is installed; Pipfile do not count" in said
    assert imported(tmp_path, "import tea; print(tea.PRICE)") == "3"


@pytest.mark.parametrize(
    ("said", "installed"),
    [('dependencies = ["tea>=1", "cup"]', "tea>=1 cup"), ('dynamic = ["dependencies"]', "--editable .")],
)
def test_dependencies_of_a_project_are_installed_without_itself_if_it_lists_them(install, said, installed):
    telling = ["python", "-c", "import sys; print(*sys.argv[1:])"]

    assert install("pyproject.toml", telling, pyproject_toml=f"[project]\n{said}") == f"{installed}\n"


def test_a_project_that_is_a_package_is_used_where_it_lies(install, tmp_path) -> None:
    source = tmp_path / "code" / "src"
    source.mkdir()
    build = '[build-system]\nrequires = []\nbuild-backend = "backend"\nbackend-path = ["."]\n'
    (tmp_path / "code" / "backend.py").write_text(BACKEND)

    install(".", pyproject_toml=build)
    (source / "shop.py").write_text("NAME = 'written later'")

    assert imported(tmp_path, "import shop; print(shop.NAME)") == "written later"


HERE = f"{sys.version_info[0]}.{sys.version_info[1]}"


def test_rules_for_the_version_of_python_are_understood() -> None:
    others = ["~3.10", "^3.9,<3.11", "3.10.*", "3.10.13", "==3.10.*", ">=3.8 <3.11"]
    taken = ["~3.9 || ^3.10.2", "~=3.10", f"~{HERE}", HERE, "*"]
    assert [*filter(accepts, others + taken)] == taken


@pytest.mark.parametrize(
    ("text", "said", "meanwhile"),
    [
        ('[project]\nrequires-python = "{}"\n', "<3.11", f"=={HERE}.*"),
        ("[tool.poetry.dependencies]\npython = '{}'\n", "~3.10", f"=={HERE}.*"),
        ('[project]\nrequires-python = "{}"\n', ">=3.9", ">=3.9"),
    ],
)
def test_tools_find_a_project_for_the_python_that_is_there(tmp_path, monkeypatch, text, said, meanwhile):
    monkeypatch.chdir(tmp_path)
    (path := tmp_path / "pyproject.toml").write_text(text.format(said))

    with for_this_python() as changed:
        assert (path.read_text(), changed) == (text.format(meanwhile), said != meanwhile)
    assert path.read_text() == text.format(said)
