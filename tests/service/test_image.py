"""Tests that the image has the packages and folders that the control plane and monitor import."""

import functools
import re
import subprocess
import sys
from importlib.metadata import packages_distributions

import pytest

from components.constants.engines import EMBEDDED, ENGINES
from tests.service.server_process import REQUIRED_VARIABLES, ROOT

IMAGE_FOLDERS = set(re.findall(r"(?m)^COPY (\w+) /app/\1$", (ROOT / "Dockerfile").read_text()))
"""Our folders that the image has."""
STARTED = (
    "service.__main__, monitor.__main__, automation.adapters.engine_factory, automation.adapters.s3, "
    "kn_common.state_storage.s3, engine.kubernetes"
)
EXCLUDED_PACKAGES = {
    "bcrypt": "for the in-cluster registry of an environment's own program, which runs elsewhere",
    "kubernetes": "for kubeconfigs; a pod has its account",
    "pip": "for builds of functions, whose base images have it",
    "pulumi_aws": "for an environment's own program, which runs elsewhere",
    "rich": "for the command line, python -m engine",
    "zstandard": "for states that are packed with it; the service packs none",
}


@functools.cache
def imported(folder):
    """Return the top-level modules that a folder imports, including imports inside functions."""
    never_run = {ROOT / "engine" / "tests", ROOT / "runtimes" / "starters"}
    texts = (path.read_text() for path in (ROOT / folder).rglob("*.py") if never_run.isdisjoint(path.parents))
    return {name for text in texts for name in re.findall(r"^ *(?:from|import) (\w+)", text, re.MULTILINE)}


def pinned(name):
    """Lines of a set of requirements, `package==version` with all hashes, by the package."""
    text = (ROOT / "requirements" / f"{name}.txt").read_text().replace("\\\n", "")
    return {line.partition("==")[0]: " ".join(line.split()) for line in text.splitlines() if "==" in line}


def test_imported_packages_are_in_the_image():
    known = packages_distributions()
    modules = {module for folder in IMAGE_FOLDERS for module in imported(folder)} - EXCLUDED_PACKAGES.keys()
    packages = {re.sub(r"[-_.]+", "-", known[module][0]).lower() for module in modules & known.keys()}

    assert packages >= {"pulumi", "boto3", "starlette"}
    assert packages - pinned("service").keys() == set()


@pytest.mark.long
def test_starts_without_excluded_packages():
    """This covers the default imports. Imports that only some environments need are not checked."""
    disabled = {"OTEL_EXPORTER_OTLP_ENDPOINT": "http://collector.test", "OTEL_SDK_DISABLED": "true"}
    program = f"""if True:
        import runpy, sys
        sys.modules.update(dict.fromkeys({list(EXCLUDED_PACKAGES)}))
        import {STARTED}
        for more in ({{}}, {disabled}):
            service.__main__.create_tracer(service.config.settings.read({REQUIRED_VARIABLES} | more).tracing)
        tracing = ("service.observability.tracing", "opentelemetry.exporter")
        assert not any(one.startswith(tracing) for one in sys.modules)
        del sys.modules["service.__main__"]
        runpy.run_module("service", run_name="__main__")
    """

    result = subprocess.run([sys.executable, "-c", program], cwd=ROOT, env={}, capture_output=True, text=True)

    assert result.stderr.startswith("invalid settings:"), result.stderr
    assert (result.returncode, result.stdout, "ECR_REGISTRY: not set" in result.stderr) == (2, "", True)


def test_each_engine_has_a_target_and_the_default_is_last():
    targets = re.findall(r"(?m)^FROM \S+ AS (\S+)$", (ROOT / "Dockerfile").read_text())

    assert set(ENGINES) <= set(targets)
    assert targets[-1] == EMBEDDED


def test_image_pins_tested_versions():
    tested = pinned("main")

    assert {name: line for name, line in pinned("service").items() if tested.get(name) != line} == {}


def test_image_has_exactly_required_folders():
    ours = {path.name for path in ROOT.iterdir() if (path / "__init__.py").exists()}
    needed = {"service", "monitor", "runtimes"}
    while more := {module for folder in needed for module in imported(folder)} & ours - needed:
        needed |= more

    assert needed == IMAGE_FOLDERS
    ignored = (ROOT / ".dockerignore").read_text().splitlines()
    assert {f"!{folder}" for folder in IMAGE_FOLDERS} | {"engine/tests"} <= set(ignored)
