"""Fixtures for real builds, which run real commands and install locally made wheels.

The executor runs in the test process, except in tests of signals and concurrency.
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

from local.emulator.builder.__main__ import main
from local.emulator.builder.base_images import register_builder_images
from local.emulator.images import ImageStore
from tests.runtimes.toolchains import GO_SETTINGS

REPO = Path(__file__).parents[3]
BASE, EXECUTOR, DESTINATION = "python:3.11-slim", "kaniko/executor:local", "registry.local:5000/functions:p1"


@functools.cache
def shared_python_folder():
    """Return the folder for the base image's Python, which builds share and do not change."""
    folder = tempfile.mkdtemp(prefix="python-of-builds-")
    atexit.register(shutil.rmtree, folder, ignore_errors=True)
    return folder


class Builder:
    """A data folder with its image store, cache and wheels. `log` is that of the last build."""

    def __init__(self, root):
        self.root, self.images, self.cache = root, ImageStore(root / "images"), root / "cache"
        make_wheel(root, "greeting", "1.0.0", "WORD = 'hello'\n")
        self.cache.mkdir()
        (self.cache / "python").symlink_to(shared_python_folder())
        locations = {"repo_root": REPO, "cache_dir": self.cache}
        register_builder_images(self.images, kaniko_image=EXECUTOR, base_images=[BASE], **locations)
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

    def build_image(self, *arguments, to=DESTINATION, **variables):
        """Run a build that must succeed, and return its image."""
        assert self.run(*arguments, to=to, **variables) == 0, self.log
        return self.images.resolve(to)

    def expect_build_failure(self, *arguments, **more):
        """Run a build that must fail and leave nothing behind, and return its last log line."""
        images = self.images.list()
        assert self.run(*arguments, **more) == 1, self.log
        assert (self.images.list(), list(self.cache.glob("work/*"))) == (images, [])
        return self.log.splitlines()[-1]


@pytest.fixture
def builder(tmp_path):
    return Builder(tmp_path)


@pytest.fixture(scope="session")
def shared_builder(tmp_path_factory):
    """A builder for tests that need no empty cache. Only its first build compiles a wrapper."""
    return Builder(tmp_path_factory.mktemp("builder"))


def make_wheel(folder, name, version, source):
    """Write a minimal pure-Python wheel."""
    info = f"{name}-{version}.dist-info"
    with zipfile.ZipFile(folder / f"{name}-{version}-py3-none-any.whl", "w") as wheel:
        wheel.writestr(f"{name}/__init__.py", source)
        wheel.writestr(f"{info}/METADATA", f"Metadata-Version: 2.1\nName: {name}\nVersion: {version}\n")
        wheel.writestr(f"{info}/WHEEL", "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any\n")
        paths = [*wheel.namelist(), f"{info}/RECORD"]
        wheel.writestr(paths[-1], "".join(f"{path},,\n" for path in paths))
