"""Tests that `make test-changed` selects the tests that a change can break, nearest first."""

import pytest

from tests.support.changed import affected_tests


def test_direct_tests_come_before_indirect_tests():
    selected = affected_tests(["automation/functions/build_transitions.py"])

    assert selected.index("tests/automation/functions/test_deployments.py") < selected.index(
        "tests/automation/plans/test_approval_outcomes.py"
    )
    assert not any(path.startswith(("tests/emulator/", "tests/textfiles/")) for path in selected)


@pytest.mark.parametrize("name", ["storage", "platform"])
def test_own_test_comes_first(name):
    assert affected_tests([f"components/{name}.py"])[0] == f"tests/components/test_{name}.py"


def test_engine_tests_run_for_engine_and_dependencies():
    def runs(change: str) -> bool:
        return "engine/tests/storage/test_locks.py" in affected_tests([change])

    assert runs("engine/api.py")
    assert runs("kn_common/state_storage/locks.py")
    assert not runs("kn_common/textfiles/yaml.py")
    assert not runs("tests/conftest.py")


@pytest.mark.parametrize(
    ("change", "test"),
    [
        pytest.param(
            "local/emulator/builder/build_steps.py",
            "tests/emulator/builder/test_build_steps.py",
            id="a program",
        ),
        pytest.param("components/storage.py", "tests/components/test_platform.py", id="the Pulumi program"),
        pytest.param("runtimes/go/wrapper/routes.go", "tests/runtimes/test_routes.py", id="a runtime"),
        pytest.param("service/openapi.yaml", "tests/service/test_openapi_conformance.py", id="a document"),
        pytest.param("docs/reference/event-api.md", "tests/docs/test_events_page.py", id="a page"),
        pytest.param("tests/service/conftest.py", "tests/service/test_events.py", id="fixtures"),
        pytest.param("tests/docs/test_links.py", "tests/docs/test_links.py", id="a test"),
        pytest.param("local/processes.py", "tests/e2e/test_main_path.py", id="the local platform"),
    ],
)
def test_changed_files_that_are_read_started_or_shared_reach_their_tests(change, test):
    assert test in affected_tests([change])
