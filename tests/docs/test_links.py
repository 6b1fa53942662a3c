"""Links in the documentation resolve."""

import re

import pytest

from tests.docs.pages import PAGES, ROOT

READMES = [ROOT / name / "README.md" for name in ("benchmarks", "engine", "stacks", "runtimes")]
DOCS = [*PAGES, *READMES, *sorted(ROOT.glob("examples/*/README.md"))]
SOURCES = (
    "automation",
    "components",
    "doctor",
    "engine",
    "kn_lambda",
    "monitor",
    "service",
    "stacks",
)


def slug(heading):
    """Return a heading's anchor, as GitHub makes it."""
    return re.sub(r"[^\w\- ]", "", heading.strip().lower()).replace(" ", "-")


@pytest.mark.parametrize("document", DOCS, ids=lambda path: str(path.relative_to(ROOT)))
def test_relative_links_resolve(document):
    text = re.sub(r"^```.*?^```", "", document.read_text(), flags=re.DOTALL | re.MULTILINE)
    for link in re.findall(r"\]\(([^)\s]+)\)", text):
        if re.match(r"[a-z]+:", link):
            continue
        path, _, anchor = link.partition("#")
        target = (document.parent / path).resolve() if path else document
        assert target.exists(), f"{document.name} links to {link}"
        if anchor:
            assert anchor in {slug(h) for h in re.findall(r"^#+ (.*)$", target.read_text(), re.MULTILINE)}, (
                link
            )


@pytest.mark.parametrize("folder", SOURCES)
def test_pages_named_in_source_files_exist(folder):
    files = [path for path in (ROOT / folder).rglob("*") if path.suffix in (".py", ".yaml", ".html")]

    for file in files:
        for page, anchor in re.findall(r"(?<![\w/])(docs/[\w/-]+\.md)(?:#([\w-]+))?", file.read_text()):
            assert (ROOT / page).exists(), f"{file} names {page}"
            headings = re.findall(r"^#+ (.*)$", (ROOT / page).read_text(), re.MULTILINE)
            assert not anchor or anchor in map(slug, headings), f"{file} names {page}#{anchor}"
