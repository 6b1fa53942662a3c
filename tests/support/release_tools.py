"""Compiles the programs that runs of the release check need, so that those runs compile none.

Finished programs are kept, and Go caches the packages of unfinished ones. A second call therefore resumes.
"""

import argparse
import sys
from collections.abc import Callable

from tests.alerts.dependencies import build_kube_state_metrics
from tests.cluster.eks_webhook import build_webhook
from tests.infrastructure import control_plane, flux, node, policies, pulumi_cli, pulumi_language_host
from tests.infrastructure.commands import SetupError
from tests.infrastructure.layout import Layout
from tests.knative_install import mirrors
from tests.support.tiers import Tier


def _prepare_api_server() -> None:
    control_plane.prepare(Layout.from_environment())


def _prepare_node() -> None:
    for part in (control_plane, node, policies):
        part.prepare(Layout.from_environment())


def _build_pulumi() -> None:
    pulumi_language_host.install(pulumi_cli.DEFAULT_FOLDER.expanduser())
    pulumi_cli.build(pulumi_cli.DEFAULT_FOLDER.expanduser(), plugin=True)


STEPS_BY_EXTENDED_TEST: dict[str, Callable[[], object]] = {
    "tests/automation/retention/test_volume.py": mirrors.build_storage,
    "tests/cluster/test_flux_receivers.py": flux.build_notification_controller,
    "tests/cluster/test_function_roles_on_a_real_api_server.py": build_webhook,
}

STEPS_BY_RUN: dict[str, tuple[Callable[[], object], ...]] = {
    Tier.EXTENDED: (_prepare_api_server, *STEPS_BY_EXTENDED_TEST.values()),
    Tier.PULUMI: (_prepare_api_server, _build_pulumi),
    Tier.NODE: (_prepare_node, _build_pulumi),
    Tier.KNATIVE: (_prepare_node, mirrors.build_programs, mirrors.build_storage),
    Tier.PRODUCTION: (_prepare_node, mirrors.build_programs),
    Tier.ALERTS: (_prepare_node, build_kube_state_metrics),
}


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.support.release_tools", description=__doc__)
    parser.add_argument("run", nargs="?", choices=[*map(str, STEPS_BY_RUN)], help="default: all runs")
    parser.add_argument("--tests", nargs="+", metavar="FILE", help="compile only for these extended tests")
    options = parser.parse_args()
    if options.tests:
        steps = [step for file, step in STEPS_BY_EXTENDED_TEST.items() if file in options.tests]
    else:
        steps = [step for run, steps in STEPS_BY_RUN.items() if options.run in (None, run) for step in steps]
    try:
        for step in steps:
            step()
    except (SetupError, PermissionError) as error:
        sys.exit(f"error: {error}")
    except KeyboardInterrupt:
        sys.exit("interrupted; run the command again to resume")


if __name__ == "__main__":
    main()
