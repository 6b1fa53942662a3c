"""CONTRIBUTING.md and the architecture page name only folders, files and targets that exist."""

import re

import pytest

from tests.docs.pages import ROOT, blocks, code_spans, first_cells, read_page, section

README = (ROOT / "README.md").read_text()
CONTRIBUTING = "\n".join(
    page.read_text() for page in (ROOT / "CONTRIBUTING.md", *ROOT.glob("docs/contributing/*.md"))
)
ARCHITECTURE = read_page("reference/architecture.md")
FOLDERS = first_cells(section(CONTRIBUTING, "## Repository layout"))


def test_contributing_make_targets_exist():
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    texts = [*code_spans(CONTRIBUTING), *blocks(CONTRIBUTING, "sh")]
    documented = {target for text in texts for target in re.findall(r"\bmake ([a-z][a-z-]*)", text)}

    assert documented
    assert documented <= targets


@pytest.mark.parametrize("text", [ARCHITECTURE, CONTRIBUTING], ids=["architecture", "contributing"])
def test_documented_paths_exist(text):
    packages = "|".join(name.rstrip("/") for name in FOLDERS if name.endswith("/"))
    paths = {name for name in code_spans(text) if re.fullmatch(rf"({packages})/[\w/.-]*", name)}

    assert paths
    assert {path for path in paths if not (ROOT / path).exists()} == set()


def test_documented_symbols_exist():
    """Each symbol that the architecture page locates in a file is defined in that file."""
    references = re.findall(r"((?:`\w+`(?: and )?)+) in `([\w/]+\.py)`", ARCHITECTURE)
    claims = {
        (name, path) for names, path in references for name in re.findall(r"\w+", names.replace(" and ", " "))
    }
    missing = {
        (name, path)
        for name, path in claims
        if not re.search(rf"^ *(?:class |def |async def )?{name}\b", (ROOT / path).read_text(), re.MULTILINE)
    }

    assert claims
    assert missing == set()


def test_readme_make_targets_exist():
    targets = set(re.findall(r"^([a-z-]+):", (ROOT / "Makefile").read_text(), re.MULTILINE))
    texts = [*code_spans(README), *blocks(README, "sh")]
    documented = {target for text in texts for target in re.findall(r"\bmake ([a-z][a-z-]*)", text)}

    assert documented
    assert documented <= targets
