"""Builds are real: commands are processes, pip is one, packages come from a folder of wheels made here.

The executor itself runs in the tests' process, but for tests of signals and of several at once.
"""

import atexit
import contextlib
import functools
import os
import shutil
import signal
import tempfile
import zipfile
from pathlib import Path
from unittest import mock

import pytest

from emulator.builder.__main__ import main
from emulator.builder.base_images import register_builder_images
from emulator.images import ImageStore
from tests.runtimes.toolchains import GO_SETTINGS

REPO = Path(__file__).parents[3]
BASE, EXECUTOR, DESTINATION = "python:3.11-slim", "kaniko/executor:local", "registry.local:5000/functions:p1"


@functools.cache
def pythons():
    """Return a folder for the base image's Python, which no build changes: it is made once a process."""
    folder = tempfile.mkdtemp(prefix="python-of-builds-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return folder


class Builder:
    """A data folder with its image store, cache and wheels. `log` is that of the last build."""

    def __init__(self, root):
        self.root, self.images, self.cache = root, ImageStore(root / "images"), root / "cache"
        make_wheel(root, "greeting", "1.0.0", "WORD = 'hello'\n")
        self.cache.mkdir()
        (self.cache / "python").symlink_to(pythons())
        places = {"repo_root": REPO, "cache_dir": self.cache}
        register_builder_images(self.images, kaniko_image=EXECUTOR, base_images=[BASE], **places)
        self.executor = self.images.resolve(EXECUTOR).config
        wheels = {"PIP_NO_INDEX": "1", "PIP_FIND_LINKS": str(root)}
        caches = {"NPM_CONFIG_CACHE": f"{root}/npm", "GOMODCACHE": f"{root}/modules"}
        self.environ = {**self.executor.env, **wheels, **caches, "GOCACHE": GO_SETTINGS["GOCACHE"]}

    def context(self, steps, files=None):
        """Return a folder with these files and a Dockerfile, which begins in `/app` unless it has a FROM."""
        folder = Path(tempfile.mkdtemp(dir=self.root))
        dockerfile = steps if "FROM" in steps else f"FROM {BASE}\nWORKDIR /app\n{steps}"
        for path, text in {"Dockerfile": dockerfile, **(files or {})}.items():
            (folder / path).parent.mkdir(parents=True, exist_ok=True)
            (folder / path).write_text(text)
        return folder

    def run(self, context, *flags, to=DESTINATION, **variables):
        """Run the executor and return its exit status. A process takes longer than most of the builds."""
        handlers = {number: signal.getsignal(number) for number in (signal.SIGTERM, signal.SIGINT)}
        mask, environ = os.umask(0o022), mock.patch.dict(os.environ, self.environ | variables, clear=True)
        try:
            with (self.root / "log").open("w") as log, contextlib.redirect_stderr(log), environ:
                return main([f"--context={context}", f"--destination={to}", *flags])
        finally:
            self.log = (self.root / "log").read_text()
            os.umask(mask)
            for number, handler in handlers.items():
                signal.signal(number, handler)

    def built(self, *arguments, to=DESTINATION, **variables):
        """Return the image of a build that has to succeed."""
        assert self.run(*arguments, to=to, **variables) == 0, self.log
        return self.images.resolve(to)

    def failure(self, *arguments, **more):
        """Return the last line of a build that has to fail and leave nothing."""
        images = self.images.list()
        assert self.run(*arguments, **more) == 1, self.log
        assert (self.images.list(), list(self.cache.glob("work/*"))) == (images, [])
        return self.log.splitlines()[-1]


@pytest.fixture
def builder(tmp_path):
    return Builder(tmp_path)


@pytest.fixture(scope="session")
def shared_builder(tmp_path_factory):
    """One for tests that need no empty cache: as on a platform, only its first build compiles a wrapper."""
    return Builder(tmp_path_factory.mktemp("builder"))


def make_wheel(folder, name, version, source):
    """Write a pure wheel, as small as pip takes it."""
    info = f"{name}-{version}.dist-info"
    with zipfile.ZipFile(folder / f"{name}-{version}-py3-none-any.whl", "w") as wheel:
        wheel.writestr(f"{name}/__init__.py", source)
        wheel.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
        wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        paths = [*wheel.namelist(), f"{info}/RECORD"]
        wheel.writestr(paths[-1], "".join(f"{path},,\n" for path in paths))
