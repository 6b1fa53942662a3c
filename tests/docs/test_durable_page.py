"""What docs/durable.md says of limits is so, and its handlers are deployed as durable."""

import re
from pathlib import Path

from automation.durable import journal, operations
from automation.events.configuration import Durable
from kn_lambda.project_files import contents_of

PAGE = (Path(__file__).parents[2] / "docs" / "durable.md").read_text()


def test_the_limits_are_those_that_hold():
    days, mebibyte = Durable.timeout_seconds // 86400, 1024 * 1024
    said = " ".join(PAGE.partition("## Limits")[2].split())

    for limit in (
        f"{days} days",
        f"{operations.MOST_OPERATIONS:,} operations, {operations.MOST_BYTES // mebibyte} MB of kept data",
        f"a result of {operations.MAX_RESULT_BYTES // mebibyte} MB",
        f"a result of {operations.MAX_PAYLOAD_BYTES // mebibyte} MB",
        f"{journal.MOST:,} runs that have not ended",
        f"{Durable.retention_days} days, or for `retentionDays`",
    ):
        assert limit in said
    assert operations.MOST_FAILURES == 5
    assert "after five such calls in a row" in PAGE


def test_its_handler_is_found_to_be_durable(tmp_path):
    (code,) = re.findall(r"^```python\n(.*?)^```", PAGE, re.DOTALL | re.MULTILINE)
    (tmp_path / "handler.py").write_text(code)

    assert contents_of(tmp_path).durable == "handler.py"
