"""Extracts sections, tables, code blocks and code spans from the documentation."""

import re
from pathlib import Path

ROOT = Path(__file__).parents[2]
PAGES = [
    *(ROOT / name for name in ("README.md", "CONTRIBUTING.md", "SECURITY.md")),
    *sorted((ROOT / "docs").rglob("*.md")),
]
NUMBER_WORDS = ("zero", "one", "two", "three", "four", "five", "six", "seven", "eight", "nine", "ten")


def read_page(name):
    """Return the text of a page of the manual, such as `guides/builds.md`."""
    return (ROOT / "docs" / name).read_text()


def blocks(text, language):
    """Return the code blocks of a language."""
    return re.findall(rf"^```{language}\n(.*?)^```", text, re.DOTALL | re.MULTILINE)


def section(text, title):
    """Return the text below a heading, up to the next one of its level or a higher one."""
    level = title.partition(" ")[0]
    match = re.search(
        rf"^{re.escape(title)}\n(.*?)(?=^#{{1,{len(level)}}} |\Z)", text, re.DOTALL | re.MULTILINE
    )
    assert match, f"there is no section {title!r}"
    return match[1]


def code_spans(text):
    """Return the contents of all inline code spans."""
    return set(re.findall(r"`([^`\n]+)`", text))


def find_numbers(text):
    """Return the numbers in a text, whether they are digits or words, except in code spans."""
    words = re.findall(r"\d+(?:,\d{3})*(?:\.\d+)?|\w+", re.sub(r"`[^`]*`", "", text).lower())
    return {
        NUMBER_WORDS.index(word) if word in NUMBER_WORDS else float(word.replace(",", ""))
        for word in words
        if word in NUMBER_WORDS or word[0].isdecimal()
    }


def rows(text):
    """Return the cells of all rows of all tables."""
    lines = [line for line in text.splitlines() if line.startswith("|")]
    return [[cell.strip() for cell in line.strip("|").split("|")] for line in lines]


def first_cells(text):
    """Return the code spans in the first column of all tables."""
    return code_spans("\n".join(row[0] for row in rows(text)))
