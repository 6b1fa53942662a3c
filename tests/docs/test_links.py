"""Links within the documents lead somewhere."""

import re

import pytest

from tests.docs.pages import ROOT

PAGES = [
    ROOT / "CONTRIBUTING.md",
    *(ROOT / name / "README.md" for name in ("", "engine", "stacks", "runtimes")),
]
DOCS = [*PAGES, *sorted((ROOT / "docs").rglob("*.md"))]


def slug(heading):
    """Return a heading's anchor, as GitHub makes it."""
    return re.sub(r"[^\w\- ]", "", heading.strip().lower()).replace(" ", "-")


@pytest.mark.parametrize("document", DOCS, ids=lambda path: str(path.relative_to(ROOT)))
def test_every_relative_link_leads_somewhere(document):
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
