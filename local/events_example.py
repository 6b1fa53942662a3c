"""Runs examples/events/deploy.py for the demo, in a process of its own, as a user would."""

import asyncio
import os
import signal
import sys
from pathlib import Path
from typing import Final

from rich.console import Console

from kn_lambda.child_processes import with_parent_death_signal
from local.emulator.addresses import NETWORK_VARIABLES
from local.processes import ROOT
from local.progress import literal_text

SCRIPT: Final = "examples/events/deploy.py"


async def run(data: Path, console: Console) -> bool:
    """Run the example against the platform in a data folder, and return False if it fails."""
    console.print(literal_text(f"{SCRIPT} deploys a parser with only S3 and CloudEvents:"))
    # The user's AWS profile must not affect the local storage.
    variables = {name: value for name, value in os.environ.items() if not name.startswith("AWS_")}
    process = await asyncio.create_subprocess_exec(
        *with_parent_death_signal([sys.executable, str(ROOT / SCRIPT), str(data)], signal.SIGKILL),
        env=variables | NETWORK_VARIABLES | {"AWS_CONFIG_FILE": os.devnull},
        stdout=asyncio.subprocess.PIPE,
        stderr=asyncio.subprocess.STDOUT,
    )
    assert process.stdout is not None
    try:
        async for line in process.stdout:
            console.print(literal_text(f"  {line.decode(errors='replace').rstrip()}"), soft_wrap=True)
        return await process.wait() == 0
    finally:
        if process.returncode is None:
            process.kill()
            await process.wait()
