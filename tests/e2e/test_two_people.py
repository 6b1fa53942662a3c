"""Vera and Ben at work on one function, each in a terminal, and Ben in a browser as well."""

import asyncio
import json
import os
import re
import shutil
import signal
import sys
from pathlib import Path

import pytest_asyncio
from playwright.async_api import async_playwright

from kn_lambda.errors import Exit
from local.api_tokens import write_token_list
from tests.browser.pages import CHROMIUM, FLAGS, MARKS

pytestmark = MARKS

NAME = "people/refund"
GATES = [{"name": "no-deleting", "when": {"steps": ["delete"], "kinds": ["Service"]}}]


class Person:
    """Somebody with a token, and a copy of the function's folder."""

    def __init__(self, name, addresses, above):
        self.token, self.folder = f"{name}-0123456789abcdef", above / name
        shutil.copytree("examples/refund", self.folder)
        with (self.folder / "parser.py").open("a") as code:
            code.write(f"# by {name}\n")
        with Path(addresses.data, "api-tokens").open("a") as tokens:
            tokens.write(f"{self.token} name={name} rights=deploy,approve\n")
        self._variables = {
            "PATH": os.environ["PATH"],
            "HOME": str(self.folder.parent),
            "PYTHONPATH": os.getcwd(),
            "KN_LAMBDA_SERVER": addresses.service,
            "KN_LAMBDA_TOKEN": self.token,
        }

    async def begins(self, *words):
        return await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "kn_lambda", *words),
            env=self._variables,
            cwd=self.folder,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )

    async def types(self, *words):
        return await ended(await self.begins(*words))

    async def deploys(self, *words):
        return await self.types("deploy", "--name", NAME, *words)


async def ended(process):
    """Return a command's exit status, and what it has said."""
    said, _ = await process.communicate()
    return process.returncode, said.decode()


@pytest_asyncio.fixture(loop_scope="session")
async def gated(session):
    """The addresses of a replica that has a gate, which other tests must not meet."""
    addresses = await session.start_replica("gated", {"GATE_RULES": json.dumps(GATES)})
    yield addresses
    await session.stop_replica("gated")
    write_token_list(addresses)  # without those of Vera and Ben


@pytest_asyncio.fixture(loop_scope="session")
async def page():
    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS)
        yield await browser.new_page()
        await browser.close()


async def test_nobody_takes_the_others_work_for_their_own_or_loses_it_unawares(gated, page, tmp_path):
    vera, ben = Person("Vera", gated, tmp_path), Person("Ben", gated, tmp_path)
    console = f"{gated.service}/console"
    await page.goto(console)
    await page.get_by_label("Token").fill(ben.token)
    await page.get_by_role("button", name="Sign in").click()

    # Ben overtakes Vera. Her terminal stands still meanwhile: it does not matter whose build is quicker.
    hers = await vera.begins("deploy", "--name", NAME)
    async for line in hers.stdout:
        if b"has started" in line:
            break
    hers.send_signal(signal.SIGSTOP)
    try:
        status, said = await ben.deploys()
    finally:
        hers.send_signal(signal.SIGCONT)
    assert status == Exit.DONE, said
    status, said = await ended(hers)
    assert (status, "superseded by a change by Ben" in said) == (Exit.FAILED, True), said
    await page.goto(f"{console}/functions/{NAME}")
    assert "You deployed revision" in await page.locator(".lead").inner_text()

    # Vera pulls; both set a variable at one time.
    shutil.copy(ben.folder / "parser.py", vera.folder)
    await asyncio.gather(
        vera.deploys("--env", "OF_VERA=1", "--no-wait"), ben.deploys("--env", "OF_BEN=2", "--no-wait")
    )
    await page.reload()
    assert re.search(
        "OF_BEN.*OF_VERA", await page.get_by_role("region", name="Configuration").inner_text(), re.S
    )

    # Vera's deletion waits, and Ben has its page open when he deploys.
    status, said = await vera.types("delete", NAME, "--yes")
    plan = re.search(r"approve (plan-\w+)", said)[1]
    await page.goto(f"{console}/plans/{plan}")
    assert (status, await page.locator("h1").inner_text()) == (Exit.WAITS, f"Vera wants to delete {NAME}")
    status, said = await ben.deploys("--env", "OF_BEN=3")
    assert (status, f"a change by Vera that was pending approval ({plan})" in said) == (
        Exit.DONE,
        True,
    ), said
    await page.get_by_role("button", name="Approve").click()
    await page.get_by_text("was superseded by a later one").wait_for()
    status, said = await vera.types("reject", plan)
    assert (status, "was superseded" in said) == (Exit.UNKNOWN, True), said

    # A run asks. Vera answers while Ben looks at the question, and he answers too late.
    await vera.types("invoke", NAME, "--async", '{"order": "18"}')
    await page.goto(console)
    await page.get_by_role("link", name="A run is waiting for a callback").click()
    await page.get_by_role("button", name="Respond yes").wait_for()
    await page.route(page.url, lambda asked: asked.abort())  # his page learns nothing new
    run = page.url.rpartition("/")[2]
    assert (await vera.types("runs", "callback", run, "false"))[0] == Exit.DONE
    await page.get_by_role("button", name="Respond yes").click()
    assert "Vera responded no" in await page.get_by_role("alert").inner_text()
