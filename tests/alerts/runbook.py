"""The commands in alerts and runbooks, and a shell that runs them."""

import re
import shlex
import subprocess
import sys
from collections.abc import Mapping
from pathlib import Path

from components.manifests.observability.alert import GET
from components.manifests.observability.prometheus_rules import alerts
from tests.components.examples import SCOPE
from tests.docs.pages import ROOT, section

_LABELS = {"component": "dead-letters", "event_type": "network.notifi.lambda.build.complete", "pod": "POD"}


def commands() -> list[str]:
    """Returns each command once, for `dev`. NAME stands for a function, POD for a control plane pod."""
    runbooks = section((ROOT / "docs" / "operations.md").read_text(), "## Alerts")
    written = re.findall(r"`((?:kubectl|kn-lambda) [^`]+)`", " ".join(runbooks.split()))
    alert_commands = [alert.command.replace(GET, "kn-lambda describe NAME") for alert in alerts(SCOPE)]
    filled = [
        re.sub(r"{{ \$labels\.(\w+) }}", lambda match: _LABELS[match[1]], command)
        for command in alert_commands
    ]
    return sorted({*written, *filled})


def run_in_shell(command: str, folder: Path, variables: Mapping[str, str]) -> tuple[int, str]:
    """Returns a command's exit status, ignoring any `grep` after it, and its output."""
    shell_function = f'kn-lambda() {{ {shlex.quote(sys.executable)} -m kn_lambda "$@"; }}'
    process = subprocess.run(
        ["bash", "-c", f'{shell_function}; {command}; exit "${{PIPESTATUS[0]}}"'],
        env={"HOME": str(folder), "PYTHONPATH": str(ROOT), **variables},
        cwd=folder,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )
    return process.returncode, process.stdout + process.stderr
