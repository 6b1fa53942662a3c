"""Tests how `make run` deploys the examples and restarts processes that exit."""

import asyncio
import base64
import shutil
import signal
from dataclasses import replace
from pathlib import Path
from types import SimpleNamespace
from unittest import mock

import pytest
from rich.console import Console

from local import commands
from local.client import Client
from local.deploy import DeployFailed, Example
from local.emulator.addresses import BROKER, SOURCE_BUCKET
from local.emulator.apiserver.kinds import TRIGGER
from local.emulator.apiserver.server import ApiServer
from local.emulator.apiserver.tokens import Tokens
from local.event_recorder import EventRecorder
from local.examples import ExampleTracker, Step
from local.restarts import Backoff, PlatformEnded, supervise
from tests.emulator.eventing.conftest import binary, world  # noqa: F401 (a fixture)

GO, PYTHON = {"hello-go", "block-size-go"}, {"hello", "block-summary"}


@pytest.mark.parametrize(
    "story",
    [
        "DEPLOY LEAVE change DEPLOY LEAVE",
        "DEPLOY edit LEAVE change REPORT_CONFLICT LEAVE",
        "DEPLOY deploy LEAVE change REPORT_CONFLICT LEAVE",
        "DEPLOY delete change LEAVE",
        "deploy LEAVE delete change LEAVE",  # an earlier version of the platform has deployed it
        "deploy building LEAVE deploy LEAVE change DEPLOY",
    ],
)
async def test_example_redeploy_respects_user_changes(here, story):
    """Uppercase words are the expected step at a start. The others happen between starts."""
    folder, bucket = Path(here.data, "hello"), here.buckets / SOURCE_BUCKET / "global/parser/hello"
    folder.mkdir()
    (folder / "parser.py").write_text("as it was")
    function = {"revision": None}
    client = SimpleNamespace(addresses=here, function=mock.AsyncMock(return_value=function))
    for number, word in enumerate(story.split(), 1):
        known = ExampleTracker(client, folder.with_name("examples.json"))
        if word.isupper():
            assert await known.steps([folder]) == {folder: Step[word]}, number
        if word in ("change", "edit"):
            ((folder if word == "change" else bucket) / "parser.py").write_text(word)
        elif word in ("delete", "building"):
            function.update(revision=None, phase=word)
        elif word.lower() == "deploy":
            shutil.copytree(folder, bucket, dirs_exist_ok=True)
            function.update(revision=number, phase="ready")
        if word == "DEPLOY":
            await known.record_deployed("hello")


def test_missing_folder_error_has_remedy(tmp_path):
    with pytest.raises(DeployFailed, match=r"nowhere is not a folder.*function folder"):
        Example.load(tmp_path / "nowhere")


async def test_compiled_examples_deploy_one_at_a_time(monkeypatch):
    running, seen = set(), []

    async def deploy(self):
        running.add(self.example.parser_id)
        await asyncio.sleep(0)  # let the other deployments start
        seen.append(set(running))
        running.remove(self.example.parser_id)

    monkeypatch.setattr(commands.Deployment, "deploy", deploy)
    monkeypatch.setattr(commands.Deployment, "call", mock.AsyncMock())
    examples = [Example.load(commands.EXAMPLES / name) for name in sorted(GO | PYTHON)]
    await commands._deploy_all(None, None, examples, Console(quiet=True))
    assert (len(seen), max(len(GO & snapshot) for snapshot in seen), seen[0] > PYTHON) == (4, 1, True)


@pytest.mark.virtual_clock
@pytest.mark.parametrize(("folder", "polls"), [("block-summary", 2), ("hello", 0)])
async def test_later_examples_wait_for_other_builds(folder, polls):
    example, platform = Example.load(commands.EXAMPLES / folder), mock.AsyncMock()
    platform.is_building.side_effect = [True, False]
    platform.steps.return_value = {example.folder: Step.LEAVE}
    await commands._sync_example(example, platform, platform, Console(quiet=True))
    assert [name for name, _, _ in platform.mock_calls] == ["is_building"] * polls + ["steps"]


@pytest.fixture
async def client(world, here):  # noqa: F811
    world.broker(BROKER)
    await (api := ApiServer(world.store, Tokens())).start()
    addresses = replace(here, api=api.url, eventing=world.eventing.ingress_url)
    async with Client(addresses, api.tokens.admin_token) as platform_client:
        yield platform_client
    await api.stop()


async def test_recorder_finds_events_and_deletes_trigger(world, client):  # noqa: F811
    async with EventRecorder(client) as recorder:
        sent = await client.send("early", third_party_id="demo", parser_id="hello", data={"a": 1})
        late = asyncio.create_task(recorder.wait_for(lambda seen: seen.type == "late"))
        await world.post(broker=BROKER, type="late", body=b"no JSON")
        assert (await late).data == "no JSON"
        early = await recorder.wait_for(lambda seen: seen.type == "early")
    assert (early.data, early.attributes["id"], world.store.list(TRIGGER)) == ({"a": 1}, sent, [])


async def test_dead_letter_includes_response_message(world, client):  # noqa: F811
    reasons = {'{"error": "a\\nb", "more": 1}': "a\nb", '{"message": "cut': '{"message": "cut', "": ""}
    for subject, response in [("other", ""), *(("hello", response) for response in reasons)]:
        error_attributes = {
            "knativeerrorcode": "422",
            "knativeerrordata": base64.b64encode(response.encode()).decode(),
        }
        await world.send("/dead-letters", binary(subject=subject, **error_attributes))
    assert await client.dead_letters("hello") == [
        f"test failed with 422: {reason}" for reason in reasons.values()
    ]
    assert await client.dead_letters("hello", "another event") == []


@pytest.mark.parametrize(
    ("name", "label", "starts"), [("service", "control plane", 2), ("platform", "local platform", 0)]
)
@pytest.mark.virtual_clock
async def test_exited_process_is_reported_and_restarted(name, label, starts):
    session, messages = (
        mock.AsyncMock(log=lambda name: "/a.log", log_tail=lambda name, lines: "last words"),
        [],
    )
    session.ended.side_effect = [-signal.SIGKILL, 3, EOFError]
    with pytest.raises(EOFError if starts else PlatformEnded):
        await supervise(session, name, messages.append, Backoff())
    assert messages[0] == f"the {label} exited (signal SIGKILL); the last lines of /a.log:\nlast words"
    assert session.restart.mock_calls == [mock.call(name)] * starts
    assert messages[1::3] == [f"restarting the {label} in {wait} s" for wait in (1, 2)][:starts]
    assert not starts or "(exit status 3)" in messages[3]
