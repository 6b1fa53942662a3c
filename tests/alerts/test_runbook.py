"""Static checks of the runbook's commands. tests/e2e and tests/node run them."""

import re

import pytest

from tests.alerts import runbook
from tests.docs.test_log_messages import logged_messages

COMMANDS = runbook.commands()


@pytest.mark.parametrize("command", [one for one in COMMANDS if one.startswith("kubectl")])
def test_commands_are_namespaced_and_read_only(command):
    read_only = r"kubectl (-n (knative-lambda|rabbitmq)-dev (get|describe|logs) |get \w+ --all-namespaces)"

    assert re.match(read_only, command)


def test_grepped_log_messages_exist():
    written = "\n".join(
        text for folder in ("service", "automation", "kn_common") for text in logged_messages(folder)
    )
    sought = {text for command in COMMANDS for text in re.findall(r"grep '(\w+ [\w ]+)'", command)}

    assert sought
    assert {text for text in sought if text not in written} == set()
