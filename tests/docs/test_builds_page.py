"""The manual lists the runtimes, failure reasons and executor image that the code has."""

import re

from automation.events import scan_policy
from automation.functions.state import ABORTED_STATUSES
from automation.source.languages import LANGUAGES
from components.settings.builds import EXECUTOR_IMAGE
from monitor.failures import Reason
from tests.docs.pages import read_page

PAGE = read_page("guides/builds.md")


def cells(header):
    """Return the rows of the table that begins so, each as its cells."""
    table = PAGE.partition(header)[2].partition("\n\n")[0]
    return [line.strip("|").split("|") for line in table.splitlines()[2:]]


def test_the_table_of_runtimes_names_those_that_are_built():
    built = [re.findall(r"`(\w+[\d.]+)`", row[1]) for row in cells("| Language | `runtime`")]

    assert built == [[f"{each.name}{version}" for version in each.versions] for each in LANGUAGES.values()]


def test_the_table_of_failures_has_every_reason():
    said = {name for row in cells("| `reason` | Meaning") for name in re.findall(r"`(\w+)`", row[0])}

    assert said == {
        *Reason,
        scan_policy.VULNERABILITIES,
        scan_policy.NOT_SCANNED,
        *ABORTED_STATUSES,
        "deleted",
    }


def test_the_executor_that_is_verified_is_the_one_that_runs():
    assert EXECUTOR_IMAGE.partition("@")[2] in read_page("operations/security.md")
