"""`deploy --try` on the local platform, as somebody types it."""

import asyncio
import json
import os
import re
import shlex
from pathlib import Path
from unittest import mock
from urllib.request import Request, urlopen

import pytest

from emulator.node import confinement
from kn_lambda.errors import Exit
from tests.cluster.server import eventually
from tests.trials import shop
from tests.trials.effects import try_effects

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


def at_the_terminal(terminal, addresses, folder):
    def kn(*words, token=""):
        with mock.patch.dict(os.environ, KN_LAMBDA_TOKEN=token):
            status, out, err = terminal.enters(shlex.join(words))
        return status, out or err

    file, reader = folder / "mine.txt", "reader-of-trials-0123456789"
    file.write_text("mine")
    with Path(addresses.data, "api-tokens").open("a") as tokens:
        tokens.write(f"{reader} rights=read\n")

    with shop.bank() as bank:
        try_effects(kn, folder / "tried", bank.server_address, str(file), eventually)
        assert (bank.asked, file.read_text()) == ([], "mine")

    (call,) = kn("trial", "tried", "-o", "name")[1].split()
    assert 'data {"price": 7}\nresult {"total": 14, "effects": []}' in kn("runs", "show", call[:8])[1]
    for words in (
        ("trial", "tried"),
        ("runs", "show", call),
        ("runs", "ls", "tried", "--all"),
        ("logs", "tried"),
    ):
        status, said = eventually(
            lambda words=words: (one := kn(*words, "-o", "json", token=reader))[0] != 3 and one
        )
        assert (status, re.findall(r'price|instead|"calls":"', said)) == (Exit.DONE, [])

    for token, sees_data in ((reader, False), (Path(addresses.data, "api-token").read_text().strip(), True)):
        for page in PAGES:
            address = f"{addresses.service}/console{page.format(call=call)}"
            with urlopen(Request(address, headers={"Authorization": f"Bearer {token}"})) as answer:
                assert bool(re.search(b"price|instead", answer.read())) == sees_data, page

    trial = json.loads(kn("trial", "tried", "-o", "json")[1])["id"]
    assert kn("promote", "tried", "--trial", trial)[0] == Exit.DONE
    assert json.loads(kn("get", "tried", "-o", "json")[1])["revision"] == 2


@pytest.mark.long
async def test_new_code_is_tried_without_effects_and_waits_for_a_word(kn, session, tmp_path):
    await asyncio.to_thread(at_the_terminal, kn, session.addresses, tmp_path)
