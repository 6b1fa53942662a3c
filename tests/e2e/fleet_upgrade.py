"""A fleet on the local platform that is upgraded under load. A test and `make bench-upgrade` run it."""

import asyncio
import contextlib
import itertools
import json
import os
import signal
import sys
import uuid
from collections import Counter
from pathlib import Path

import aiohttp

from local.api_tokens import tokens_file
from local.processes import ROOT, Session
from tests.kn_lambda.cli_helpers import write_files
from tests.support.waiting import eventually_async

OLD, NEW = "python3.11", "python3.14"
GROUP_SIZE = 20
TENANT = "fleet"

_PLAIN = "def handler(event):\n    return {'count': len(event['prices'])}\n"
# Python 3.12 made sum() of floats more accurate, and Python 3.13 removed cgi.
_SUMS = "def handler(event):\n    return {'paid': sum(event['prices']) >= 1}\n"
_IMPORTS_CGI = "import cgi\ndef handler(event):\n    return cgi.parse_header('text/plain; a=b')[1]\n"
_KINDS = {2: "sums", 5: "cgi", 8: "pinned", 13: "sums", 19: "owned"}
"""The functions of each group of 20 that must not be upgraded, by position. All others are plain."""
_CODE = {"sums": _SUMS, "cgi": _IMPORTS_CGI}
_EVENT = {"prices": [0.1] * 10}
_PAUSE_SECONDS = 0.1
_UPGRADE = ("upgrade", "--to", NEW, "--all-tenants", "--yes", "-o", "json")


class Fleet:
    """Groups of 20 functions. Their names end with their kind."""

    def __init__(self, session: Session, http: aiohttp.ClientSession, folder: Path, groups: int) -> None:
        self._session, self._http, self._folder = session, http, folder
        self._token = tokens_file(session.addresses).read_text().split()[0]
        self._headers = {"Authorization": f"Bearer {self._token}"}
        kinds = [_KINDS.get(number % GROUP_SIZE, "plain") for number in range(groups * GROUP_SIZE)]
        kinds.sort(key=lambda kind: kind == "owned")  # Their owners deploy before the command reaches them.
        self.names = [f"f{number:03}-{kind}" for number, kind in enumerate(kinds)]
        self.responses: Counter[str] = Counter()
        """The invocations under load: `same` as the function's first response, or what went wrong."""
        self._first_responses: dict[str, str] = {}

    def of_kind(self, kind: str) -> list[str]:
        return [name for name in self.names if name.endswith(kind)]

    async def deploy(self) -> None:
        """Deploy all functions on the old runtime, and wait until each has a recorded invocation."""
        for name in self.names:
            code = _CODE.get(name.partition("-")[2], _PLAIN)
            pin = {".python-version": OLD.removeprefix("python")} if name in self.of_kind("pinned") else {}
            write_files(self._folder / name, {"handler.py": f"# {name}\n{code}", **pin})
        for start in range(0, len(self.names), GROUP_SIZE):
            await self._run("deploy", *self.names[start : start + GROUP_SIZE], "--runtime", OLD)
        for name in self.names:
            self._first_responses[name] = await self._invoke(name)

        async def count_untestable() -> int:
            return (await self._run(*_UPGRADE, "--dry-run")).count("no recorded invocations")

        await eventually_async(count_untestable, until=lambda count: count == 0)

    @contextlib.asynccontextmanager
    async def load(self):
        """Invoke the functions in turn until the block ends."""
        is_over = False

        async def invoke_all() -> None:
            for name in itertools.takewhile(lambda _: not is_over, itertools.cycle(self.names)):
                response = await self._invoke(name)
                self.responses[
                    "same" if response == self._first_responses[name] else f"{name}: {response}"
                ] += 1
                await asyncio.sleep(_PAUSE_SECONDS)

        task = asyncio.create_task(invoke_all())
        try:
            yield
        finally:
            is_over = True
            await task

    async def upgrade_half(self) -> None:
        """Start the command, and kill it once half of the functions have an outcome."""
        async with self._start(*_UPGRADE) as command:
            outcomes, printed = 0, b""
            while outcomes < len(self.names) // 2:
                line = await command.stderr.readline()
                printed += line
                assert line, f"the command has ended before it was killed: {printed.decode()}"
                outcomes += line.startswith(f"{TENANT}/".encode())

    async def upgrade_rest(self) -> dict:
        """Run the command again, and return its report. Owners deploy after it has made its plan."""
        async with self._start(*_UPGRADE) as command:
            line = await command.stderr.readline()
            assert line.startswith(b"target:"), line
            command.send_signal(signal.SIGSTOP)
            for name in self.of_kind("owned"):
                write_files(self._folder / name, {"handler.py": f"# {name}, edited\n{_PLAIN}"})
            await self._run("deploy", *self.of_kind("owned"), "--no-wait")
            command.send_signal(signal.SIGCONT)
            out, _ = await command.communicate()
        return json.loads(out)

    async def count_builds(self) -> dict[str, int]:
        path = f"/builds?third_party_id={TENANT}&parser_id="
        return {name: len((await self.get(path + name))["builds"]) for name in self.names}

    async def get(self, path: str) -> dict:
        async with self._http.get(self._session.addresses.service + path, headers=self._headers) as response:
            response.raise_for_status()
            return await response.json()

    async def _invoke(self, name: str) -> str:
        attributes = {"specversion": "1.0", "id": str(uuid.uuid4()), "source": "load"}
        attributes |= {"type": "io.knative.lambda.invoke.sync", "subject": f"{TENANT}/{name}"}
        headers = {**self._headers, **{f"ce-{key}": value for key, value in attributes.items()}}
        url = f"{self._session.addresses.service}/events"
        async with self._http.post(url, json={"payload": _EVENT}, headers=headers) as response:
            body = await response.json()
        assert response.status == 200 or name in self._first_responses, body
        return json.dumps(body["result"] if response.status == 200 else body)

    async def _run(self, *arguments: str) -> str:
        async with self._start(*arguments) as command:
            out, err = await command.communicate()
        assert command.returncode == 0, err.decode()
        return out.decode()

    @contextlib.asynccontextmanager
    async def _start(self, *arguments: str):
        """Start `kn-lambda`, and kill it if it outlives the block."""
        variables = {
            "KN_LAMBDA_SERVER": self._session.addresses.service,
            "KN_LAMBDA_TOKEN": self._token,
            "KN_LAMBDA_TENANT": TENANT,
            "HOME": str(self._folder),
            "PATH": os.environ["PATH"],
            "PYTHONPATH": str(ROOT),
        }
        pipe = asyncio.subprocess.PIPE
        command = await asyncio.create_subprocess_exec(
            sys.executable,
            "-m",
            "kn_lambda",
            *arguments,
            cwd=self._folder,
            env=variables,
            stdout=pipe,
            stderr=pipe,
        )
        try:
            yield command
        finally:
            if command.returncode is None:
                command.kill()
            await command.communicate()
