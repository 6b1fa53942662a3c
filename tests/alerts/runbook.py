"""The commands of the alerts and of their runbooks, and a shell to paste them into."""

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
    """Return each once, for `dev`; NAME stands for a function, POD for a pod of the service."""
    runbooks = section((ROOT / "docs" / "operations.md").read_text(), "## Alerts")
    written = re.findall(r"`((?:kubectl|kn-lambda) [^`]+)`", " ".join(runbooks.split()))
    told = [alert.command.replace(GET, "kn-lambda describe NAME") for alert in alerts(SCOPE)]
    filled = [re.sub(r"{{ \$labels\.(\w+) }}", lambda found: _LABELS[found[1]], one) for one in told]
    return sorted({*written, *filled})


def pasted(command: str, folder: Path, variables: Mapping[str, str]) -> tuple[int, str]:
    """Return the exit status of a command, without that of a `grep` behind it, and all that it says."""
    own = f'kn-lambda() {{ {shlex.quote(sys.executable)} -m kn_lambda "$@"; }}'
    done = subprocess.run(
        ["bash", "-c", f'{own}; {command}; exit "${{PIPESTATUS[0]}}"'],
        env={"HOME": str(folder), "PYTHONPATH": str(ROOT), **variables},
        cwd=folder,
        stdin=subprocess.DEVNULL,
        capture_output=True,
        text=True,
    )
    return done.returncode, done.stdout + done.stderr
