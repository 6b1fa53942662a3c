"""Checks the Automation API engine against the model, with a sample that covers every command."""

from functools import partial

import pytest

from kn_common.state_storage.folder import FileBackend
from tests.automation.pulumi_stacks import run_pulumi
from tests.lifecycle.applications import FIRST_COMMAND
from tests.lifecycle.checker import play
from tests.lifecycle.commands import parse, show
from tests.lifecycle.test_sequences import SEQUENCES
from tests.lifecycle.world import World
from tests.support.on_the_path import needs

SAMPLE = (
    "deploy v1 file:secret=1; deploy v2 --canary; rotate; promote 30; rollback; resend; rebuild",
    "deploy v1; deploy v2 --B=1 --no-wait; cancel; restart; retry; configure --A=3",
    "deploy v1; deploy wrong --try; discard; deploy wrong --release --try; promote-trial; rollback --release",
    "deploy v1 file:http=public file:cron=1; deploy errors; traffic; delete; restore",
    "deploy v1 --image; placement --no-wait; wait; isolation; quota functions=1; deploy v1 @other",
    "deploy v1 @staging; gate changes; deploy v1 --from-stage; approve; deploy v2; reject",
    "deploy v1; deploy v2 --canary; pause; resume; suspend; unsuspend",
)


class PulumiWorld(World):
    """A World whose state is in a folder, because the CLI cannot use the simulated bucket."""

    def __init__(self, pulumi, folder, *arguments):
        self._pulumi, self._folder = pulumi, folder
        super().__init__(*arguments)

    def create_stacks(self, storage, api, process):
        return self._pulumi.create(self._folder, api, self.settings.project)

    def read_checkpoint(self, stack):
        return FileBackend(self._folder).read(stack.checkpoint_key)

    def read_storage(self):
        return {path: path.read_bytes() for path in self._folder.rglob("*.json")}, dict(self.store.objects)


def test_sample_has_every_recorded_command():
    # The sequences of applications test the CLI, and have their own world.
    texts = (text for group in SEQUENCES.values() for text in group if not text.startswith(FIRST_COMMAND))
    recorded = {command.name for text in texts for command in parse(text)}
    assert recorded <= {command.name for text in SAMPLE for command in parse(text)}


@needs("pulumi")
@pytest.mark.parametrize("text", SAMPLE, ids=range(len(SAMPLE)))
def test_sequence_breaks_no_property(text, tmp_path):
    with run_pulumi() as pulumi:
        played, violation = play(parse(text), create_world=partial(PulumiWorld, pulumi, tmp_path))
    assert violation is None, f"after {show(played)}"
    assert show(played) == text, "a command was skipped"
