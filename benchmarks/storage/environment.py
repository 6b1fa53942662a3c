"""The local platform with the settings of a new stack, one small tenant, and all data in `S3Server`."""

import asyncio
import contextlib
import json
import os
import sys
import tempfile
from collections.abc import AsyncIterator
from dataclasses import replace
from pathlib import Path
from typing import Final
from unittest.mock import patch

import aiohttp

from automation.events.model import FunctionId
from automation.functions import serialization
from automation.settings import AutomationSettings
from benchmarks.storage.s3_server import S3Server
from local import stack_configuration
from local.api_tokens import tokens_file
from local.emulator.addresses import Addresses
from local.processes import ROOT, Session
from local.settings import service_environment
from service.config.settings import read

TENANT: Final = "acme"
TENANT_SIZE: Final = 10


def name_function(number: int) -> FunctionId:
    """Return a function of the fleet. The first ten belong to TENANT."""
    tenant, index = divmod(number, TENANT_SIZE)
    return FunctionId(f"t{tenant:04}" if tenant else TENANT, f"f{index}")


class Environment:
    """A running platform. `settings` are those of its control plane."""

    def __init__(
        self, folder: Path, s3: S3Server, addresses: Addresses, settings: AutomationSettings
    ) -> None:
        self.s3, self.settings = s3, settings
        self._folder, self._url = folder, addresses.service
        self._token = tokens_file(addresses).read_text().strip()

    async def deploy_tenant(self) -> None:
        """Deploy the tenant's functions in the folder `app`, and use a token of that tenant from now on."""
        for number in range(TENANT_SIZE):
            self.write_function(number, version=1)
        await self.run_cli("deploy", "app")
        flags = ("--tenant", TENANT, "--permissions", "deploy", "-o", "json")
        self._token = json.loads(await self.run_cli("token", "create", "ci", *flags))["token"]

    def write_function(self, number: int, version: int) -> None:
        """Write the folder of one of the tenant's functions."""
        (folder := self._folder / "app" / f"f{number}").mkdir(parents=True, exist_ok=True)
        (folder / "handler.py").write_text(f"def handler(event, context):\n    return {version}\n")
        (folder / "function.yaml").write_text("spec: {}\n")

    def grow_fleet(self, size: int) -> None:
        """Copy a stack and its code for other tenants. The copies have no objects in the cluster."""
        stack = name_function(TENANT_SIZE - 1).stack
        files = {key: stored.data for key, stored in self.s3.objects.items() if f"/code/{stack}/" in key}
        (state_key,) = (
            key for key in self.s3.objects if "/stacks/" in key and key.endswith(f"/{stack}.json")
        )
        checkpoint = json.loads(self.s3.objects[state_key].data)
        resources = checkpoint["checkpoint"]["latest"]["resources"]
        (outputs,) = (each["outputs"] for each in resources if "record" in each.get("outputs", {}))
        state = serialization.loads(outputs["record"])
        for function in map(name_function, range(TENANT_SIZE, size)):
            outputs["record"] = serialization.dumps(replace(state, function=function, outbox=()))
            files[state_key] = json.dumps(checkpoint).replace(stack, function.stack).encode()
            for key, data in files.items():
                self.s3.put(key.replace(stack, function.stack), data)

    def skip_time(self, seconds: int) -> None:
        """Advance the control plane's monotonic clock, which expires its caches."""
        file = self._folder / "skipped"
        os.truncate(file, file.stat().st_size + seconds)

    async def run_cli(self, *arguments: str) -> bytes:
        """Run `kn-lambda`, and return its output. Raises SystemExit if it fails."""
        variables = {
            "KN_LAMBDA_SERVER": self._url,
            "KN_LAMBDA_TOKEN": self._token,
            "KN_LAMBDA_TENANT": TENANT,
        }
        variables |= {"HOME": str(self._folder), "PATH": os.environ["PATH"], "PYTHONPATH": str(ROOT)}
        command, pipe = (sys.executable, "-m", "kn_lambda", *arguments), asyncio.subprocess.PIPE
        process = await asyncio.create_subprocess_exec(
            *command, env=variables, cwd=self._folder, stdout=pipe, stderr=pipe
        )
        output, errors = await process.communicate()
        if process.returncode:
            raise SystemExit(f"kn-lambda {' '.join(arguments)} failed:\n{errors.decode()}")
        return output

    async def get(self, path: str) -> str:
        """Return the body of a successful response of the control plane."""
        headers = {"Authorization": f"Bearer {self._token}"}
        async with aiohttp.request(
            "GET", self._url + path, headers=headers, raise_for_status=True
        ) as response:
            return await response.text()


@contextlib.asynccontextmanager
async def start_environment() -> AsyncIterator[Environment]:
    """Start the platform, and deploy the tenant's functions."""
    async with contextlib.AsyncExitStack() as cleanup:
        folder, s3 = Path(cleanup.enter_context(tempfile.TemporaryDirectory())), S3Server()
        await cleanup.enter_async_context(s3.serve())
        (folder / "skipped").touch()
        cleanup.enter_context(patch.dict(os.environ, s3.aws_variables))
        variables = {
            **s3.service_variables,
            "BUILD_RATE": "0",
            "THIRD_PARTY_BUILD_RATE": "0",
            "SKIPPED_SECONDS_FILE": str(folder / "skipped"),
        }
        stack = stack_configuration.load({"driftChecksPerMinute": "30"})
        session = Session(
            folder / "data",
            folder / "cache",
            service_environment=variables,
            configuration=stack,
            service_module="benchmarks.storage.control_plane",
        )
        cleanup.push_async_callback(session.stop)
        addresses = await session.start()
        defaults = service_environment(addresses, int(addresses.service.rpartition(":")[2]), stack.settings)
        environment = Environment(folder, s3, addresses, read(defaults | variables).automation)
        await environment.deploy_tenant()
        yield environment
