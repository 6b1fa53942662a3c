"""Tests two users, Vera and Ben, who work on one function in the CLI and the console."""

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
    """A user with a token and a copy of the function's folder."""

    def __init__(self, name, addresses, parent):
        self.token, self.folder = f"{name}-0123456789abcdef", parent / name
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

    async def start_command(self, *words):
        return await asyncio.create_subprocess_exec(
            *(sys.executable, "-m", "kn_lambda", *words),
            env=self._variables,
            cwd=self.folder,
            stdin=asyncio.subprocess.DEVNULL,
            stdout=asyncio.subprocess.PIPE,
            stderr=asyncio.subprocess.STDOUT,
        )

    async def run_command(self, *words):
        return await wait_for_exit(await self.start_command(*words))

    async def deploy(self, *words):
        return await self.run_command("deploy", "--name", NAME, *words)


async def wait_for_exit(process):
    """Return a command's exit status and output."""
    output, _ = await process.communicate()
    return process.returncode, output.decode()


@pytest_asyncio.fixture(loop_scope="session")
async def gated(session):
    """The addresses of a replica with an approval gate that must not affect other tests."""
    addresses = await session.start_replica("gated", {"GATE_RULES": json.dumps(GATES)})
    yield addresses
    await session.stop_replica("gated")
    write_token_list(addresses)  # removes the tokens of Vera and Ben


@pytest_asyncio.fixture(loop_scope="session")
async def page():
    async with async_playwright() as playwright:
        browser = await playwright.chromium.launch(executable_path=CHROMIUM, args=FLAGS)
        yield await browser.new_page()
        await browser.close()


async def test_concurrent_changes_are_attributed_and_reported(gated, page, tmp_path):
    vera, ben = Person("Vera", gated, tmp_path), Person("Ben", gated, tmp_path)
    console = f"{gated.service}/console"
    await page.goto(console)
    await page.get_by_label("Token").fill(ben.token)
    await page.get_by_role("button", name="Sign in").click()

    # Ben supersedes Vera's deployment. Her process is stopped meanwhile, so build speed does not matter.
    vera_deploy = await vera.start_command("deploy", "--name", NAME)
    async for line in vera_deploy.stdout:
        if b"has started" in line:
            break
    vera_deploy.send_signal(signal.SIGSTOP)
    try:
        status, output = await ben.deploy()
    finally:
        vera_deploy.send_signal(signal.SIGCONT)
    assert status == Exit.DONE, output
    status, output = await wait_for_exit(vera_deploy)
    assert (status, "superseded by a change by Ben" in output) == (Exit.FAILED, True), output
    await page.goto(f"{console}/functions/{NAME}")
    assert "You deployed revision" in await page.locator(".lead").inner_text()

    # Vera pulls; both set a variable at one time.
    shutil.copy(ben.folder / "parser.py", vera.folder)
    await asyncio.gather(
        vera.deploy("--env", "OF_VERA=1", "--no-wait"), ben.deploy("--env", "OF_BEN=2", "--no-wait")
    )
    await page.reload()
    assert re.search(
        "OF_BEN.*OF_VERA", await page.get_by_role("region", name="Configuration").inner_text(), re.S
    )

    # Vera's deletion waits, and Ben has its page open when he deploys.
    status, output = await vera.run_command("delete", NAME, "--yes")
    plan = re.search(r"approve (plan-\w+)", output)[1]
    await page.goto(f"{console}/plans/{plan}")
    assert (status, await page.locator("h1").inner_text()) == (Exit.WAITS, f"Vera wants to delete {NAME}")
    status, output = await ben.deploy("--env", "OF_BEN=3")
    assert (status, f"a change by Vera that was pending approval ({plan})" in output) == (
        Exit.DONE,
        True,
    ), output
    await page.get_by_role("button", name="Approve").click()
    await page.get_by_text("was superseded by a later one").wait_for()
    status, output = await vera.run_command("reject", plan)
    assert (status, "was superseded" in output) == (Exit.UNKNOWN, True), output

    # A run waits for a callback. Vera responds while Ben has the page open, so his response is too late.
    await vera.run_command("invoke", NAME, "--async", '{"order": "18"}')
    await page.goto(console)
    await page.get_by_role("link", name="A run is waiting for a callback").click()
    await page.get_by_role("button", name="Respond yes").wait_for()
    await page.route(page.url, lambda asked: asked.abort())  # stop his page from updating
    run = page.url.partition("?")[0].rpartition("/")[2]
    assert (await vera.run_command("runs", "callback", run, "false"))[0] == Exit.DONE
    await page.get_by_role("button", name="Respond yes").click()
    assert "Vera responded no" in await page.get_by_role("alert").inner_text()
