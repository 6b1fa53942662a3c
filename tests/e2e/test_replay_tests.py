"""Tests `deploy --replay-test` on the local platform."""

import asyncio
import json
import os
import re
import shlex
from pathlib import Path
from unittest import mock
from urllib.request import Request, urlopen

import pytest

from kn_lambda.errors import Exit
from local.emulator.node import confinement
from tests.support.waiting import eventually
from tests.trials import shop
from tests.trials.side_effects import replay_code_with_side_effects

pytestmark = [
    pytest.mark.asyncio(loop_scope="session"),
    pytest.mark.skipif(not confinement.is_supported(), reason="needs Landlock of Linux 5.19 or newer"),
]

PAGES = (
    "/functions/demo/tried/trial",
    "/functions/demo/tried/runs?all=true",
    "/functions/demo/tried/runs?slowest=true",
    "/functions/demo/tried/runs?text=total",
    "/runs/{call}",
)


def run_scenario(terminal, addresses, folder):
    def kn(*words, token=""):
        with mock.patch.dict(os.environ, {"KN_LAMBDA_TOKEN": token} if token else {}):
            status, out, err = terminal.run_blocking(shlex.join(words))
        return status, out or err

    file, reader = folder / "mine.txt", "reader-of-trials-0123456789"
    file.write_text("mine")
    with Path(addresses.data, "api-tokens").open("a") as tokens:
        tokens.write(f"{reader} rights=read\n")

    with shop.bank() as bank:
        replay_code_with_side_effects(kn, folder / "tried", bank.server_address, str(file), eventually)
        assert (bank.asked, file.read_text()) == ([], "mine")

    (call,) = kn("replay-test", "tried", "-o", "name")[1].split()
    assert 'data {"price": 7}\nresult {"total": 14, "effects": []}' in kn("runs", "show", call[:8])[1]
    for words in (
        ("replay-test", "tried"),
        ("runs", "show", call),
        ("runs", "ls", "tried", "--all"),
        ("logs", "tried"),
    ):
        status, output = eventually(
            lambda words=words: (one := kn(*words, "-o", "json", token=reader))[0] != 3 and one
        )
        assert (status, re.findall(r'price|instead|"calls":"', output)) == (Exit.DONE, [])

    for token, sees_data in ((reader, False), (Path(addresses.data, "api-token").read_text().strip(), True)):
        for page in PAGES:
            address = f"{addresses.service}/console{page.format(call=call)}"
            with urlopen(Request(address, headers={"Authorization": f"Bearer {token}"})) as response:
                assert bool(re.search(b"price|instead", response.read())) == sees_data, page

    replay_test = json.loads(kn("replay-test", "tried", "-o", "json")[1])["id"]
    assert kn("promote", "tried", "--replay-test", replay_test)[0] == Exit.DONE
    assert json.loads(kn("describe", "tried", "-o", "json")[1])["revision"] == 2


@pytest.mark.long
async def test_replay_has_no_effects_and_awaits_promotion(kn, session, tmp_path):
    await asyncio.to_thread(run_scenario, kn, session.addresses, tmp_path)
