"""Tests the runbook's kubectl commands against a running control plane."""

import os
import re
import shutil
from pathlib import Path

import pytest

from tests.alerts import runbook
from tests.node.environment import Environment

pytestmark = [
    pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is not installed"),
]


@pytest.mark.parametrize("command", [one for one in runbook.commands() if one.startswith("kubectl")])
def test_runbook_command_succeeds(
    environment: Environment, real_kubeconfig: str, tmp_path: Path, command: str
) -> None:
    pod = environment.pods("service")[0]["metadata"]["name"]
    adapted = re.sub(r"-n \S+-dev", f"-n {environment.namespace}", command).replace("POD", pod)

    status, output = runbook.run_in_shell(
        adapted, tmp_path, {"PATH": os.environ["PATH"], "KUBECONFIG": real_kubeconfig}
    )

    assert status == 0, output
    assert "component=service" not in command or "No resources found" not in output
