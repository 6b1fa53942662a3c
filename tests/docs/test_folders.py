"""CONTRIBUTING.md and the architecture page name only folders, files and targets that exist."""

import re
import tomllib

import pytest

from tests.docs.pages import ROOT, blocks, first_cells, named, read_page, section

README = (ROOT / "README.md").read_text()
CONTRIBUTING = (ROOT / "CONTRIBUTING.md").read_text()
ARCHITECTURE = read_page("reference/architecture.md")
FOLDERS = first_cells(section(CONTRIBUTING, "## Repository layout"))


def holds_python(folder):
    return folder.is_dir() and folder.name[0] != "." and any(folder.rglob("*.py"))


def is_own_function(folder):
    """Whether somebody has made a function here, as the README says: `kn-lambda init` brings an event."""
    return (folder / "event.json").exists()


def test_the_table_of_folders_names_exactly_those_with_code():
    said = {name.rstrip("/") for name in FOLDERS}
    packages = {path.name for path in ROOT.iterdir() if holds_python(path) and not is_own_function(path)}

    assert {name for name in said if holds_python(ROOT / name)} == packages
    assert {name for name in said if not (ROOT / name).exists()} == set()


def test_the_table_of_folders_has_every_package_whose_imports_are_checked():
    config = tomllib.loads((ROOT / "pyproject.toml").read_text())["tool"]["importlinter"]

    assert {f"{name}/" for name in config["root_packages"]} <= FOLDERS


def test_every_target_that_contributors_are_told_of_is_there():
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    texts = [*named(CONTRIBUTING), *blocks(CONTRIBUTING, "sh")]
    said = {target for text in texts for target in re.findall(r"\bmake ([a-z][a-z-]*)", text)}

    assert said >= {"lint", "test", "lock"}
    assert said <= targets


@pytest.mark.parametrize("text", [ARCHITECTURE, CONTRIBUTING], ids=["architecture", "contributing"])
def test_every_file_of_the_code_that_is_named_is_there(text):
    packages = "|".join(name.rstrip("/") for name in FOLDERS if name.endswith("/"))
    paths = {name for name in named(text) if re.fullmatch(rf"({packages})/[\w/.-]*", name)}

    assert len(paths) >= 10
    assert {path for path in paths if not (ROOT / path).exists()} == set()


def test_what_the_architecture_says_is_in_a_file_is_defined_there():
    """Whoever follows "where to change what" comes to the right line."""
    said = re.findall(r"((?:`\w+`(?: and )?)+) in `([\w/]+\.py)`", ARCHITECTURE)
    claims = {
        (name, path) for names, path in said for name in re.findall(r"\w+", names.replace(" and ", " "))
    }
    missing = {
        (name, path)
        for name, path in claims
        if not re.search(rf"^ *(?:class |def |async def )?{name}\b", (ROOT / path).read_text(), re.MULTILINE)
    }

    assert len(claims) >= 15
    assert missing == set()


def test_every_make_target_that_the_readme_names_is_there():
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    texts = [*named(README), *blocks(README, "sh")]
    said = {target for text in texts for target in re.findall(r"\bmake ([a-z][a-z-]*)", text)}

    assert said >= {"demo", "run", "test", "help"}
    assert said <= targets
