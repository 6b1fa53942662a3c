"""The manual lists the runtimes, failure reasons and executor image that the code has."""

import re

from automation.events import build_events, scan_policy
from automation.functions.state import ABORTED_STATUSES
from automation.source.languages import LANGUAGES
from components.settings.builds import EXECUTOR_IMAGE
from monitor.failures import Reason
from tests.docs.pages import read_page

PAGE = read_page("reference/builds.md")


def cells(header):
    """Return the cells of each row in the table that starts with this header."""
    table = PAGE.partition(header)[2].partition("\n\n")[0]
    return [line.strip("|").split("|") for line in table.splitlines()[2:]]


def test_runtime_table_lists_supported_runtimes():
    built = [re.findall(r"`(\w+[\d.]+)`", row[1]) for row in cells("| Language | `runtime`")]

    assert built == [
        [f"{language.name}{version}" for version in language.versions] for language in LANGUAGES.values()
    ]


def test_failure_table_lists_every_reason():
    documented = {name for row in cells("| `reason` | Meaning") for name in re.findall(r"`(\w+)`", row[0])}

    assert documented == {
        *Reason,
        build_events.REJECTED,
        scan_policy.VULNERABILITIES,
        scan_policy.NOT_SCANNED,
        *ABORTED_STATUSES,
        "deleted",
    }


def test_documented_executor_digest_is_current():
    assert EXECUTOR_IMAGE.partition("@")[2] in read_page("operations/build-security.md")
