"""The functions of `make bench-serving`, and their build contexts."""

import json
import os
import pickle
import subprocess
import sys
import tarfile
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Final

from automation.builds import wrappers
from automation.source import build_context
from automation.source.code import in_memory
from automation.source.dockerfile_parts import Toolchain
from benchmarks.releases import export_release
from benchmarks.runtimes import BARE
from components.manifests.function import FunctionArgs

ROOT: Final = Path(__file__).resolve().parents[1]
FLOOR: Final = "floor"
"""Name of the bare Go server."""
BEFORE: Final = "before-"
"""Prefix of the functions that an earlier release builds."""

_FASTAPI: Final = b"""\
import boto3
from fastapi import FastAPI

s3 = boto3.client("s3", region_name="us-west-2", aws_access_key_id="unused", aws_secret_access_key="unused")
app = FastAPI()

@app.get("/")
def index():
    return {"region": s3.meta.region_name}
"""
_EXPRESS: Final = b"""\
const { S3Client } = require('@aws-sdk/client-s3');
const express = require('express');

const s3 = new S3Client({ region: 'us-west-2' });
const app = express();
app.get('/', async (request, response) => response.json({ region: await s3.config.region() }));
module.exports = app;
"""
_EXPRESS_PACKAGES: Final = {"dependencies": {"express": "5", "@aws-sdk/client-s3": "3"}}
_PROJECTS: Final = {
    "python": ("python", {"parser.py": b"def handler(event):\n    return event\n"}),
    "nodejs": ("nodejs", {"parser.js": b"exports.handler = (event) => event;\n"}),
    "go": ("go", {"parser.go": b"package parser\n\nfunc Handler(event any) any { return event }\n"}),
    "fastapi": ("python", {"main.py": _FASTAPI, "requirements.txt": b"boto3\nfastapi\n"}),
    "express": ("nodejs", {"app.js": _EXPRESS, "package.json": json.dumps(_EXPRESS_PACKAGES).encode()}),
}
"""The language and the files of each function."""
_BARE_DOCKERFILE: Final = 'FROM scratch\nCOPY server /server\nUSER 1000:1000\nENTRYPOINT ["/server"]\n'
_WRITE_EARLIER_CONTEXTS: Final = """\
import json, pickle, sys
from benchmarks.serving import write_context
from components.manifests.function import FunctionArgs

for arguments in pickle.load(sys.stdin.buffer):
    write_context(*arguments)
print(json.dumps(FunctionArgs.limits))
"""


@dataclass(frozen=True)
class Variant:
    """One measured Knative Service."""

    context: Path
    handler: str
    limits: tuple[str, str]


def write_variants(folder: Path, earlier_commit: str = "") -> dict[str, Variant]:
    """Write the build contexts of the bare server and of the functions, and return the variants by name."""
    limits = FunctionArgs.limits
    variants = {FLOOR: Variant(_write_bare_server(folder / FLOOR), "server", limits)}
    for name, (language, files) in _PROJECTS.items():
        context = _assemble(language, files)
        variants[name] = Variant(_extract(context, folder / name), context.handler, limits)
    if earlier_commit:
        earlier_limits = _write_earlier_contexts(folder, earlier_commit)
        for name, (language, _) in _PROJECTS.items():
            earlier_context = folder / f"{BEFORE}{name}" / language
            variants[f"{BEFORE}{name}"] = Variant(earlier_context, variants[name].handler, earlier_limits)
    return variants


def write_context(folder: Path, language: str, files: Mapping[str, bytes]) -> Path:
    """Write a function's build context as the control plane does, and return its folder."""
    return _extract(_assemble(language, files), folder / language)


def _assemble(language: str, files: Mapping[str, bytes]) -> build_context.BuildContext:
    code = in_memory(files)
    tools = Toolchain(
        base_image=f"localhost/tests/{language}", run_image="localhost/tests/python", runtime=language
    )
    wrapper = wrappers.read_wrapper(ROOT / "runtimes" / language / "wrapper")
    runtime = build_context.Runtime(wrapper=wrapper, tools=tools)
    return build_context.assemble(code, runtime, build_context.detect(code))


def _extract(context: build_context.BuildContext, folder: Path) -> Path:
    with context.archive as archive, tarfile.open(fileobj=archive) as tar:
        tar.extractall(folder, filter="data")
    return folder


def _write_bare_server(folder: Path) -> Path:
    folder.mkdir(parents=True)
    (folder / "Dockerfile").write_text(_BARE_DOCKERFILE)
    command = ["go", "build", "-ldflags=-s -w", "-o", str(folder / "server"), str(BARE / "server.go")]
    subprocess.run(command, check=True, env={**os.environ, "CGO_ENABLED": "0"})
    return folder


def _write_earlier_contexts(folder: Path, commit: str) -> tuple[str, str]:
    """Write the functions' contexts with the source of another commit, and return its default limits."""
    source = export_release(commit, folder / "source")
    calls = [(folder / f"{BEFORE}{name}", *project) for name, project in _PROJECTS.items()]
    command = [sys.executable, "-c", _WRITE_EARLIER_CONTEXTS]
    cpu, memory = json.loads(subprocess.check_output(command, cwd=source, input=pickle.dumps(calls)))
    return cpu, memory
