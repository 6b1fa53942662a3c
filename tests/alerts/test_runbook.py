"""What can be said of the runbook's commands without an environment; tests/e2e and tests/node run them."""

import re

import pytest

from tests.alerts import runbook
from tests.docs.test_log_messages import phrases

COMMANDS = runbook.commands()


@pytest.mark.parametrize("command", [one for one in COMMANDS if one.startswith("kubectl")])
def test_a_command_names_its_namespace_and_changes_nothing(command):
    looks = r"kubectl (-n (knative-lambda|rabbitmq)-dev (get|describe|logs) |get \w+ --all-namespaces)"

    assert re.match(looks, command)


def test_lines_that_commands_look_for_are_written():
    written = "\n".join(
        text for folder in ("service", "automation", "state_storage") for text in phrases(folder)
    )
    sought = {text for one in COMMANDS for text in re.findall(r"grep '(\w+ [\w ]+)'", one)}

    assert len(sought) >= 8
    assert {text for text in sought if text not in written} == set()
