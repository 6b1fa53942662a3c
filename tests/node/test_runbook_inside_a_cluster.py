"""The runbook's commands of kubectl, pasted where the service's pods really run."""

import os
import re
import shutil
from pathlib import Path

import pytest

from tests.alerts import runbook
from tests.node.environment import Environment

pytestmark = [
    pytest.mark.timeout(450),
    pytest.mark.skipif(not shutil.which("kubectl"), reason="kubectl is not installed"),
]


@pytest.mark.parametrize("command", [one for one in runbook.commands() if one.startswith("kubectl")])
def test_a_command_works_and_finds_the_service(
    environment: Environment, real_kubeconfig: str, tmp_path: Path, command: str
) -> None:
    pod = environment.pods("service")[0]["metadata"]["name"]
    here = re.sub(r"-n \S+-dev", f"-n {environment.namespace}", command).replace("POD", pod)

    status, said = runbook.pasted(here, tmp_path, {"PATH": os.environ["PATH"], "KUBECONFIG": real_kubeconfig})

    assert status == 0, said
    assert "component=service" not in command or "No resources found" not in said
