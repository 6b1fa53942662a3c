"""Rewrites the texts that release 0.2.0 stored in records. Its pending plans can quote event data."""

import re
from typing import Any, Final

from automation.functions.error_texts import NOT_RUN_PREFIX
from automation.functions.replay_verdicts import summarize, summarize_failure
from monitor.trial.comparison import DIFFERS, FAILS, UNJUDGED

_OLD_NOT_RUN_PREFIX: Final = "the trial could not be made: "
_SECTION: Final = re.compile(
    r"(\b(?:\d+|invocation|call) (?:differs? \(|fails?: |(?:is|are) (?:inconclusive|not judged): ))"
)
"""Start of a section of a verdict. Stored plans of version 0.2.0 have `call` and `not judged`."""
_SECTION_END: Final = re.compile(r"\)?(?:, and others)?(?:, |; it is slower: \d+ ms instead of \d+ ms)?\Z")


def update_wordings(record: dict[str, Any]) -> None:
    """Give a stored record the texts that this release would have written."""
    if summary := record.get("parked", {}).get("summary"):
        record["parked"]["summary"] = list(map(summarize_plan_line, summary))
    if failure := record.get("trial", {}).get("verdict", {}).get("failure"):
        record["trial"]["verdict"]["failure"] = _update_prefix(failure)


def _update_prefix(failure: str) -> str:
    cause = failure.removeprefix(_OLD_NOT_RUN_PREFIX)
    return failure if cause == failure else NOT_RUN_PREFIX + cause


def summarize_plan_line(line: str) -> str:
    """Return a pending plan's line without error messages. Version 0.2.0 stored whole verdicts."""
    topic, separator, verdict = line.partition(": ")
    if topic != "calls":
        return line
    start, *sections = _SECTION.split(verdict)
    parts = [topic, separator, summarize_failure(_update_prefix(start))]
    for heading, text in zip(sections[::2], sections[1::2], strict=True):
        kind = DIFFERS if heading.endswith("(") else FAILS if " fail" in heading else UNJUDGED
        end = _SECTION_END.search(text)
        assert end is not None  # the pattern also matches the empty string
        ending = end[0] if kind == DIFFERS else end[0].removeprefix(")")
        parts += [heading, summarize(kind, text[: len(text) - len(ending)]), ending]
    return "".join(parts)
