"""The pages on durable functions state the real limits, and their handler is detected as durable."""

from automation.durable import open_runs, operations
from automation.events.configuration import Durable
from kn_lambda.project.project_files import collect_contents
from tests.docs.pages import blocks, find_numbers, read_page, rows, section

GUIDE = read_page("guides/durable-functions.md")
REFERENCE = read_page("reference/durable-functions.md")


def test_documented_limits_match_code():
    mebibyte = 1024 * 1024
    documented = {row[0]: " ".join(row[1].split()) for row in rows(section(REFERENCE, "## Limits"))}

    for scope, limit in (
        ("Duration of a run", f"{Durable.timeout_seconds // 86400} days"),
        ("Size of a run", f"{operations.MAX_OPERATIONS:,} operations"),
        ("Size of a run", f"{operations.MAX_RUN_BYTES // mebibyte} MB of stored data"),
        ("Size of a run", f"a result of {operations.MAX_RESULT_BYTES // mebibyte} MB"),
        ("Step", f"a result of {operations.MAX_PAYLOAD_BYTES // mebibyte} MB"),
        ("Function", f"{open_runs.MAX_OPEN_RUNS:,} unfinished runs"),
        ("Retention", f"{Durable.retention_days} days"),
    ):
        assert f" {limit}" in f" {documented[scope]}"

    # The first paragraph is about the SDK's retries of a step, and has numbers of its own.
    _, _, crashes = section(REFERENCE, "## Failure handling").strip().partition("\n\n")
    assert operations.MAX_FAILURES in find_numbers(crashes.partition("\n#")[0])


def test_example_handler_is_detected_as_durable(tmp_path):
    (code,) = blocks(section(GUIDE, "## Write a durable function"), "python")
    (tmp_path / "handler.py").write_text(code)

    assert collect_contents(tmp_path).durable == "handler.py"
