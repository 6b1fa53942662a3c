"""The tests that `make test-changed` finds for a change: those that it can break, the nearest first."""

import pytest

from tests.changed import reached


def test_tests_of_a_module_come_before_those_that_reach_it_through_others():
    found = reached(["automation/functions/builds.py"])

    assert found.index("tests/automation/functions/test_deployments.py") < found.index(
        "tests/automation/plans/test_approval_outcomes.py"
    )
    assert not any(path.startswith(("tests/emulator/", "tests/textfiles/")) for path in found)


def test_tests_of_the_engine_run_for_the_engine_and_for_what_it_stands_on():
    def runs(change: str) -> bool:
        return "engine/tests/storage/test_locks.py" in reached([change])

    assert runs("engine/api.py")
    assert runs("state_storage/locks.py")
    assert not runs("textfiles/yaml.py")
    assert not runs("tests/conftest.py")


@pytest.mark.parametrize(
    ("change", "test"),
    [
        pytest.param(
            "emulator/builder/build_steps.py", "tests/emulator/builder/test_build_steps.py", id="a program"
        ),
        pytest.param("runtimes/go/wrapper/routes.go", "tests/runtimes/test_routes.py", id="a runtime"),
        pytest.param("service/openapi.yaml", "tests/service/test_openapi_answers.py", id="a document"),
        pytest.param("docs/reference/event-api.md", "tests/docs/test_events_page.py", id="a page"),
        pytest.param("tests/service/conftest.py", "tests/service/test_events.py", id="fixtures"),
        pytest.param("tests/docs/test_links.py", "tests/docs/test_links.py", id="a test"),
        pytest.param("local/processes.py", "tests/e2e/test_main_path.py", id="the local platform"),
    ],
)
def test_changed_files_that_are_read_started_or_shared_reach_their_tests(change, test):
    assert test in reached([change])
