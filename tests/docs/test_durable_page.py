"""The pages on durable functions state the real limits, and their handler is detected as durable."""

from automation.durable import open_runs, operations
from automation.events.configuration import Durable
from kn_lambda.project.project_files import collect_contents
from tests.docs.pages import blocks, find_numbers, read_page, rows, section

GUIDE = read_page("guides/durable-functions.md")
REFERENCE = read_page("reference/durable-functions.md")


def test_documented_limits_match_code():
    mebibyte = 1024 * 1024
    documented = [find_numbers(row[1]) for row in rows(section(REFERENCE, "## Limits"))]

    for limits in (
        {Durable.timeout_seconds / 86400},
        {
            operations.MAX_OPERATIONS,
            operations.MAX_RUN_BYTES / mebibyte,
            operations.MAX_RESULT_BYTES / mebibyte,
        },
        {open_runs.MAX_OPEN_RUNS},
        {Durable.retention_days},
    ):
        assert any(limits <= numbers for numbers in documented), limits
    # This number also occurs in another row, so its own row must match exactly.
    assert {operations.MAX_PAYLOAD_BYTES / mebibyte} in documented

    # The first paragraph is about the SDK's retries of a step, and has numbers of its own.
    _, _, crashes = section(REFERENCE, "## Failure handling").strip().partition("\n\n")
    assert operations.MAX_FAILURES in find_numbers(crashes.partition("\n#")[0])


def test_example_handler_is_detected_as_durable(tmp_path):
    (code,) = blocks(section(GUIDE, "## Write a durable function"), "python")
    (tmp_path / "handler.py").write_text(code)

    assert collect_contents(tmp_path).durable == "handler.py"
