"""The log messages that the manual explains are the ones that the code writes."""

import ast
import re

from tests.docs.pages import ROOT, first_cells, read_page, section

LEVELS = ("debug", "info", "warning", "error", "exception", "critical", "log")
PROGRAMS = ("service", "automation", "monitor", "runtimes/python")


def logged_messages(folder):
    """Return the literal messages that a package logs."""
    texts = [path.read_text() for path in (ROOT / folder).rglob("*.py")]
    for text in filter(re.compile(r"\blog(ger)?\s*\.|\b_log\s*\.|\bIsolated\(", re.IGNORECASE).search, texts):
        for node in ast.walk(ast.parse(text)):
            if isinstance(node, ast.Call) and (
                getattr(node.func, "id", "") == "Isolated"
                or (
                    isinstance(node.func, ast.Attribute)
                    and node.func.attr in LEVELS
                    and getattr(node.func.value, "id", "").lower() in ("logger", "_log", "log")
                )
            ):
                yield from (
                    arg.value.replace("%s", "...")
                    for arg in node.args[:2]
                    if isinstance(arg, ast.Constant) and isinstance(arg.value, str)
                )


def test_documented_log_messages_exist():
    written = {text for folder in PROGRAMS for text in logged_messages(folder)}
    explained = first_cells(section(read_page("operations/logs-and-traces.md"), "## Log messages"))
    runbooks = " ".join(read_page("operations.md").split())
    searched = set(re.findall(r"(?:Search the log for|, or for) `([^`]+)`", runbooks))

    assert explained
    assert searched
    assert (explained | searched) - written == set()
