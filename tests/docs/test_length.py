"""The manual stays short: who adds to it takes something out."""

from tests.docs.pages import ROOT

MOST_WORDS = 33_200


def test_readme_and_docs_have_no_more_words_than_allowed():
    pages = [ROOT / "README.md", *(ROOT / "docs").rglob("*.md")]

    words = {page.name: len(page.read_text().split()) for page in pages}

    assert sum(words.values()) <= MOST_WORDS, words
