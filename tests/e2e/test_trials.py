"""`deploy --try` on the local platform, as somebody types it."""

import asyncio
import json
import os
import re
import subprocess
import sys
from functools import partial
from pathlib import Path

import httpx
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
    "/functions/trials/tried/trial",
    "/functions/trials/tried/runs?all=true",
    "/functions/trials/tried/runs?slowest=true",
    "/functions/trials/tried/runs?text=total",
    "/runs/{call}",
)


def typed(addresses, folder, *words, token=""):
    variables = {
        "PATH": os.environ["PATH"],
        "HOME": str(folder),
        "PYTHONPATH": os.getcwd(),
        "KN_LAMBDA_SERVER": addresses.service,
        "KN_LAMBDA_TOKEN": token or Path(addresses.data, "api-token").read_text().strip(),
        "KN_LAMBDA_THIRD_PARTY": "trials",
    }
    command = [sys.executable, "-m", "kn_lambda", *words]
    done = subprocess.run(command, env=variables, cwd=folder, capture_output=True, text=True, check=False)
    return done.returncode, done.stdout or done.stderr


def at_the_terminal(addresses, folder):
    kn, file, reader = partial(typed, addresses, folder), folder / "mine.txt", "reader-of-trials-0123456789"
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
            answer = httpx.get(address, headers={"Authorization": f"Bearer {token}"})
            assert (answer.status_code, bool(re.search("price|instead", answer.text))) == (200, sees_data), (
                page
            )

    trial = json.loads(kn("trial", "tried", "-o", "json")[1])["id"]
    assert kn("promote", "tried", "--trial", trial)[0] == Exit.DONE
    assert json.loads(kn("get", "tried", "-o", "json")[1])["revision"] == 2


async def test_new_code_is_tried_without_effects_and_waits_for_a_word(session, tmp_path):
    await asyncio.to_thread(at_the_terminal, session.addresses, tmp_path)
