"""What `make run` does beside starting processes: it deploys the examples, and notes whose platform it is."""

import asyncio
import io
import os

from rich.console import Console

from emulator.addresses import Addresses
from kn_lambda.settings import find
from local import commands
from local.commands import EXAMPLES
from local.deploy import Example
from local.examples import Step
from local.progress import Timeline

GO, PYTHON = {"hello-go", "block-size-go"}, {"hello", "block-summary"}


async def test_compiled_examples_are_deployed_one_at_a_time_beside_the_others(monkeypatch):
    running, seen = set(), []

    class Deployment:
        """Goes on when every other one has had the chance to begin."""

        def __init__(self, example, client, recorder, show):
            self.example, self.timeline = example, Timeline(example.parser_id)

        async def deploy(self):
            running.add(self.example.parser_id)
            for _ in range(10):
                await asyncio.sleep(0)
            seen.append(set(running))
            running.remove(self.example.parser_id)

        async def call(self, phase=None):
            pass

    monkeypatch.setattr(commands, "Deployment", Deployment)
    examples = [Example.load(EXAMPLES / name) for name in sorted(GO | PYTHON)]

    await commands._deploy_all(None, None, examples, Console(file=io.StringIO()), once=False)

    assert len(seen) == 4
    assert all(len(GO & each) <= 1 for each in seen)
    assert any(each > PYTHON for each in seen), "the others do not wait"


async def test_an_example_waits_until_nobody_else_builds(monkeypatch):
    building, seen = [True, True, False], []

    class Platform:
        async def is_building(self):
            return building.pop(0)

        async def steps(self, folders):
            seen.append(list(building))
            return dict.fromkeys(folders, Step.LEAVE)

    monkeypatch.setattr(commands, "_LOOK_SECONDS", 0)

    await commands._offer(Example.load(EXAMPLES / "hello"), Platform(), Platform(), Console(quiet=True))

    assert seen == [[]], "what it is to become is decided afterwards: its user may have deployed it"


def test_its_user_needs_no_configuration_in_the_folder(tmp_path, monkeypatch):
    data = tmp_path / "checkout" / ".local" / "run"
    data.mkdir(parents=True)
    (data / "api-token").write_text("token")
    for name in [name for name in os.environ if name.startswith(("KN_LAMBDA", "XDG_"))]:
        monkeypatch.delenv(name)
    monkeypatch.setenv("HOME", str(tmp_path))
    url = "http://127.0.0.1:1"
    here = Addresses(api=url, storage="", eventing="", gateway="", service=url, data=str(data))

    commands._note(here)
    here.save()

    assert find({}, os.environ, tmp_path / "checkout").server == url
