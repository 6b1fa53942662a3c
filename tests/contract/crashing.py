"""An update in a process of its own, which a test kills in the middle of a provider's call."""

import importlib
import multiprocessing
import subprocess
import sys
from multiprocessing.process import BaseProcess
from pathlib import Path

import psutil

from components.constants.engines import EMBEDDED
from engine import StackRef
from tests.contract.engines import make_engine
from tests.contract.fake_cloud import FakeCloud
from tests.contract.plugin import serving

Process = BaseProcess | subprocess.Popen[bytes]


def crash(kind: str, root: Path, world: FakeCloud, program: str, *, during: tuple[str, str]) -> None:
    """Run the update of stack proj/dev and kill all of it once the call (kind, name) has begun.

    `program` is `module:function`.
    """
    world.hang(*during)
    arguments = kind, str(root), str(world.root), program
    process: Process
    if kind == EMBEDDED:  # starts no subprocess, so it can be forked, which is faster
        process = multiprocessing.get_context("fork").Process(target=_main, args=arguments)
        process.start()
    else:
        process = subprocess.Popen([sys.executable, "-m", __name__, *arguments])
    try:
        world.wait_for(*during)
    finally:
        _kill(process)
        world.heal()


def _kill(process: Process) -> None:
    """Kill the process and everything that it started, at once."""
    children = [*psutil.Process(process.pid).children(recursive=True)]
    process.kill()
    for child in children:
        child.kill()
    process.wait() if isinstance(process, subprocess.Popen) else process.join()
    psutil.wait_procs(children, timeout=10)


def _main(kind: str, root: str, world: str, program: str) -> None:
    module, _, function = program.partition(":")
    engine = make_engine(kind, root, FakeCloud(Path(world)))
    engine.up(StackRef("proj", "dev"), getattr(importlib.import_module(module), function))


if __name__ == "__main__":
    with serving(FakeCloud(Path(sys.argv[3]))):  # which has to end as well
        _main(*sys.argv[1:])
