"""docs/reference/engine-cli.md lists all exit codes."""

import re
from pathlib import Path

from engine.cli.exit_codes import Exit

TEXT = (Path(__file__).parents[3] / "docs" / "reference" / "engine-cli.md").read_text()


def test_documented_exit_codes_match() -> None:
    documented = {int(code) for code in re.findall(r"^\| (\d+) \|", TEXT, re.MULTILINE)}

    assert documented == {code.value for code in Exit}
