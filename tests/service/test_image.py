"""The image holds what the service and the monitor import: packages in the tested versions, all our rooms."""

import functools
import re
import subprocess
import sys
from importlib.metadata import packages_distributions

import pytest

from tests.service.served import LEAST, ROOT

ROOMS = set(re.findall(r"(?m)^COPY (\w+) /app/\1$", (ROOT / "Dockerfile").read_text()))
"""Our folders that the image has."""
STARTED = (
    "service.__main__, monitor.__main__, automation.adapters.function_stacks, automation.adapters.s3, "
    "state_storage.s3, engine.kubernetes"
)
LEFT_OUT = {
    "kubernetes": "for kubeconfigs; a pod has its account",
    "pip": "for builds of functions, whose base images have it",
    "pulumi_aws": "for an environment's own program, which runs elsewhere",
    "rich": "for the command line, python -m engine",
    "zstandard": "for states that are packed with it; the service packs none",
}


@functools.cache
def imported(room):
    """Return the names of the modules at the top of all that a room imports, inside functions as well."""
    never_run = {ROOT / "engine" / "tests", ROOT / "console" / "starters"}
    texts = (path.read_text() for path in (ROOT / room).rglob("*.py") if never_run.isdisjoint(path.parents))
    return {name for text in texts for name in re.findall(r"^ *(?:from|import) (\w+)", text, re.MULTILINE)}


def pinned(name):
    """Lines of a set of requirements, `package==version` with all hashes, by the package."""
    text = (ROOT / "requirements" / f"{name}.txt").read_text().replace("\\\n", "")
    return {line.partition("==")[0]: " ".join(line.split()) for line in text.splitlines() if "==" in line}


def test_imported_packages_are_in_the_image():
    known = packages_distributions()
    modules = {module for room in ROOMS for module in imported(room)} - LEFT_OUT.keys()
    packages = {re.sub(r"[-_.]+", "-", known[module][0]).lower() for module in modules & known.keys()}

    assert packages >= {"pulumi", "boto3", "starlette"}
    assert packages - pinned("service").keys() == set()


@pytest.mark.long
def test_service_and_monitor_start_without_what_the_image_lacks_and_without_unused_exporters():
    """Whatever they need of themselves: what only some environments ask for may be missed later."""
    disabled = {"OTEL_EXPORTER_OTLP_ENDPOINT": "http://collector.test", "OTEL_SDK_DISABLED": "true"}
    program = f"""if True:
        import runpy, sys
        sys.modules.update(dict.fromkeys({list(LEFT_OUT)}))
        import {STARTED}
        for more in ({{}}, {disabled}):
            service.__main__.tracer_of(service.settings.read({LEAST} | more).tracing)
        assert not any(one.startswith(("service.tracing", "opentelemetry.exporter")) for one in sys.modules)
        del sys.modules["service.__main__"]
        runpy.run_module("service", run_name="__main__")
    """

    ended = subprocess.run([sys.executable, "-c", program], cwd=ROOT, env={}, capture_output=True, text=True)

    assert ended.stderr.startswith("invalid settings:"), ended.stderr
    assert (ended.returncode, ended.stdout, "ECR_REGISTRY: not set" in ended.stderr) == (2, "", True)


def test_packages_of_the_image_have_the_tested_versions():
    tested = pinned("main")

    assert {name: line for name, line in pinned("service").items() if tested.get(name) != line} == {}


def test_the_image_has_the_folders_that_service_and_monitor_need_and_no_others():
    ours = {path.name for path in ROOT.iterdir() if (path / "__init__.py").exists()}
    needed = {"service", "monitor", "runtimes"}
    while more := {module for room in needed for module in imported(room)} & ours - needed:
        needed |= more

    assert needed == ROOMS
    ignored = (ROOT / ".dockerignore").read_text().splitlines()
    assert {f"!{room}" for room in ROOMS} | {"engine/tests"} <= set(ignored)
