"""A pytest plugin that puts every test into exactly one tier, and selects tiers with `--tier`.

A tier says when a test runs: see docs/contributing/tests.md. It follows only from the test's path and
markers, so it is the same on every machine. `--only-files` saves a run from importing files that have none
of its tests.
"""

import enum
from pathlib import Path

import pytest

from tests.support.on_the_path import list_needed_programs

ROOT = Path(__file__).parents[2]


class Tier(enum.StrEnum):
    """`make test`, the rest of the gate, the runs of the release check, and `make test-kind`."""

    QUICK = "quick"
    GATE = "gate"
    EXTENDED = "extended"
    PULUMI = "pulumi"
    NODE = "node"
    KNATIVE = "knative"
    PRODUCTION = "production"
    ALERTS = "alerts"
    KIND = "kind"


QUICK_PATHS = (
    "tests/automation/adapters/test_kubernetes.py",
    "tests/automation/builds/",
    "tests/automation/events/",
    "tests/automation/function_stacks/test_stacks.py",
    "tests/automation/functions/",
    "tests/automation/invocations/",
    "tests/automation/outbox/",
    "tests/automation/rollouts/",
    "tests/automation/source/test_contexts.py",
    "tests/automation/source/test_python.py",
    "tests/automation/updates/test_event_queues.py",
    "tests/automation/updates/test_function_lifecycle.py",
    "tests/automation/repair/test_reconciler.py",
    "tests/components/manifests/test_build.py",
    "tests/components/manifests/test_function.py",
    "tests/components/settings/test_validation.py",
    "tests/components/test_access.py",
    "tests/components/test_naming.py",
    "tests/components/test_platform.py",
    "tests/components/test_service.py",
    "tests/components/test_storage.py",
    "tests/contract/test_lifecycle.py",
    "tests/e2e/test_events_example.py",
    "tests/kn_lambda/test_settings.py",
    "tests/kubernetes_client/test_rest.py",
    "tests/local/",
    "tests/monitor/test_monitor.py",
    "tests/runtimes/python/test_server.py",
    "tests/runtimes/test_events.py",
    "tests/runtimes/test_invocations.py",
    "tests/runtimes/test_parity.py",
    "tests/runtimes/test_replies.py",
    "tests/service/rest/test_functions.py",
    "tests/service/test_build_results.py",
    "tests/service/test_events.py",
    "tests/service/test_invocations.py",
    "tests/service/test_route_policy.py",
    "tests/service/test_tokens.py",
    "tests/state_storage/test_folder.py",
    "tests/repository/test_public_imports.py",
)
"""The main job, and each package that it uses. In a new clone, all of it must fit into 240 s of CPU time."""

QUICK_EXCEPTIONS = (
    "tests/automation/events/test_cesql.py",  # needs the test data
    "tests/automation/events/test_json_members.py",  # too slow
    "tests/automation/functions/test_rolling_update.py",  # needs the Git history
)

GATE_PATHS = (
    "tests/automation/updates/test_crash_recovery.py",
    "tests/browser/test_every_page.py",
    "tests/cluster/test_admission_on_a_real_api_server.py",
    "tests/cluster/test_main_path_on_a_real_api_server.py",
    "tests/cluster/test_pod_security_on_a_real_api_server.py",
    "tests/cluster/test_rbac_on_a_real_api_server.py",
    "tests/cluster/test_tenants_on_a_real_api_server.py",
    "tests/cluster/test_upgrades_on_a_real_api_server.py",
    "tests/components/test_upgrades.py",
    "tests/docs/",
    "tests/e2e/platforms/test_customer_chain.py",
    "tests/e2e/platforms/test_first_steps.py::test_tutorial_output_matches_commands",
    "tests/e2e/platforms/test_laptop.py",
    "tests/e2e/platforms/test_temporary_platform.py::test_customers_example_is_one_command",
    "tests/e2e/platforms/test_temporary_platform.py::test_typescript_backend_compiles_and_runs",
    "tests/e2e/platforms/test_temporary_platform.py::test_two_platforms_run_at_once",
    "tests/e2e/platforms/test_tenant_deletion.py::test_marker_of_a_deleted_tenant_is_found_nowhere",
    "tests/e2e/platforms/test_values.py",
    "tests/e2e/test_main_path.py",
    "tests/kn_lambda/test_package.py",
    "tests/rabbitmq/test_consumer.py",
    "tests/rabbitmq/test_dead_letter_sink.py",
    "tests/rabbitmq/test_delivery_contract.py",
    "tests/rabbitmq/test_ordered_delivery.py::test_events_of_all_kinds_run_in_order_through_failures_and_kills",
    "tests/rabbitmq/test_stored_data.py::test_every_result_is_right_through_kills_and_a_failing_bucket",
    "tests/rabbitmq/test_topology.py",
    "tests/service/test_fair_routes.py",
    "tests/service/test_image.py",
    "tests/service/test_openapi_conformance.py",
)
"""The main promises. The gate has slow tests, and tests that need a server, only from these paths."""

_EXPENSIVE_MARKERS = frozenset({"browser", "cluster", "long", "rabbitmq"})
_MACHINE_MARKERS = frozenset({"downloads", "real_time", "skipif"})
"""The result of such a test depends on the machine's network, speed or programs."""

_LISTED_PATHS = pytest.StashKey[set[Path]]()
"""The files of `--only-files`, and the folders that lead to them."""


def assign_tier(item: pytest.Item) -> Tier:
    """Return a test's tier. A new test is in the gate, unless one of the rules moves it."""
    markers = {marker.name for marker in item.iter_markers()}
    name = f"{item.path.relative_to(ROOT)}::{item.name}"
    for tier in (Tier.KIND, Tier.ALERTS, Tier.PRODUCTION, Tier.KNATIVE, Tier.NODE):
        if tier in markers:
            return tier
    if "pulumi" in list_needed_programs(item):
        return Tier.PULUMI
    if markers & _EXPENSIVE_MARKERS:
        return Tier.GATE if name.startswith(GATE_PATHS) else Tier.EXTENDED
    if _is_quick_path(name) and not markers & _MACHINE_MARKERS and not _runs_another_language(item):
        return Tier.QUICK
    return Tier.GATE


def _is_quick_path(name: str) -> bool:
    return name.startswith(QUICK_PATHS) and not name.startswith(QUICK_EXCEPTIONS)


def _runs_another_language(item: pytest.Item) -> bool:
    """Return whether a test of the runtimes may start Node.js or Go."""
    parameters = item.callspec.params if hasattr(item, "callspec") else {}
    return "runtimes" in getattr(item, "fixturenames", ()) and parameters.get("language") != "python"


def pytest_addoption(parser: pytest.Parser) -> None:
    names = [tier.value for tier in Tier]
    parser.addoption("--tier", action="append", choices=names, help="run only this tier; can be repeated")
    parser.addoption("--only-files", type=Path, help="import only the test files that this file lists")


def pytest_configure(config: pytest.Config) -> None:
    if config.option.only_files:
        files = [ROOT / name for name in config.option.only_files.read_text().splitlines()]
        config.stash[_LISTED_PATHS] = {path for file in files for path in (file, *file.parents)}


def pytest_ignore_collect(collection_path: Path, config: pytest.Config) -> bool | None:
    """Import only the listed files, or those of the quick tier."""
    if _LISTED_PATHS in config.stash:
        return None if collection_path in config.stash[_LISTED_PATHS] else True
    if config.option.tier != [Tier.QUICK]:
        return None
    name = f"{collection_path.relative_to(ROOT)}/"
    is_needed = _is_quick_path(name) or any(path.startswith(name) for path in QUICK_PATHS)
    return None if is_needed else True


def pytest_collection_modifyitems(config: pytest.Config, items: list[pytest.Item]) -> None:
    if config.option.tier:
        is_selected = {item: assign_tier(item) in config.option.tier for item in items}
        config.hook.pytest_deselected(items=[item for item in items if not is_selected[item]])
        items[:] = filter(is_selected.get, items)
