"""docs/reference/engine-cli.md lists all exit codes."""

import re
from pathlib import Path

from engine.cli.exit_codes import Exit

TEXT = (Path(__file__).parents[3] / "docs" / "reference" / "engine-cli.md").read_text()


def test_the_exit_codes_of_the_page_are_those_that_there_are() -> None:
    documented = {int(code) for code in re.findall(r"^\| (\d+) \|", TEXT, re.MULTILINE)}

    assert documented == {code.value for code in Exit}
