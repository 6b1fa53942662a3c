"""Builds the cluster tests' images: a Debian base, the platform and an executor."""

import json
import os
import shutil
import ssl
import subprocess
import urllib.error
import urllib.request
import uuid
import zlib
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from typing import Any

from components.resources.declarations import sdk_version
from tests.infrastructure.layout import CACHE
from tests.node import golang

ROOT = Path(__file__).parents[2]
TOOLS = ("buildah", "mmdebstrap")
RUN_PREFIX = f"run-{uuid.uuid4().hex[:8]}"
"""Prefix of this run's repositories. Other runs may use the registry at the same time."""
SUITE = "trixie"
"""Debian 13: the first with a Python that our code runs on, 3.13."""

_PACKAGES = "python3,python3-pip,python-is-python3,libstdc++6,ca-certificates"
_MANIFESTS = (
    "application/vnd.oci.image.manifest.v1+json",
    "application/vnd.docker.distribution.manifest.v2+json",
)
_SCANNER = """\
FROM {base}
USER 1000:1000
COPY executor.py scanner.py /scanner/
COPY --chmod=755 trivy /usr/local/bin/trivy
ENTRYPOINT ["trivy"]
"""
_TRIVY = '#!/bin/sh\nexec python /scanner/scanner.py "$@"\n'
_NODEJS = """\
FROM {base}
COPY --chmod=755 node /usr/local/bin/node
"""
_EXECUTOR = """\
FROM {base}
USER 0:0
COPY executor.py /kaniko/executor.py
ENTRYPOINT ["python", "/kaniko/executor.py"]
"""
_NPM = """\
COPY --chmod=755 node /usr/local/bin/node
COPY npm /usr/local/lib/node_modules/npm
RUN ln -s ../lib/node_modules/npm/bin/npm-cli.js /usr/local/bin/npm
"""
_PULUMI = """\
FROM localhost/tests/python
COPY pulumi /pulumi/bin/
COPY pulumi-resource-kubernetes /opt/pulumi/plugins/resource-kubernetes-v{version}/
ENV PULUMI_SKIP_UPDATE_CHECK=true
"""
"""Replaces `pulumi/pulumi-base`. The CLI looks for the plugin in a folder with the SDK's version."""
_NPM_TRUST = "ENV NODE_EXTRA_CA_CERTS=/etc/ssl/certs/ca-certificates.crt\n"
_WITHOUT_BYTECODE = "RUN find /usr/lib/python3* -name __pycache__ -prune -exec rm -r {} +\n"
"""The official Python images have no bytecode."""


@dataclass(frozen=True)
class Images:
    """References of what was pushed."""

    base: str
    nodejs: str
    """The base with this machine's Node.js; the base itself where there is none."""
    platform: str
    executor: str
    """With this machine's Go, Node.js and npm where they are: it builds in its own file system."""
    scanner: str


def provide_python_archive() -> Path:
    """Return the root file system of Debian with Python, and build it unless it is cached."""
    archive = CACHE / f"python-{SUITE}-{zlib.crc32(_PACKAGES.encode()):x}.tar"
    if not archive.exists():
        CACHE.mkdir(parents=True, exist_ok=True)
        partial = archive.with_suffix(".partial.tar")
        options = ["--quiet", "--variant=essential", f"--include={_PACKAGES}"]
        variables = {**os.environ, "SOURCE_DATE_EPOCH": "0"}
        subprocess.run(["mmdebstrap", *options, SUITE, partial], check=True, env=variables)
        partial.replace(archive)
    return archive


class Builder:
    """buildah, with a store of its own in a folder. The Debian base is cached between runs."""

    def __init__(self, folder: Path, registry: str) -> None:
        self._folder, self._registry = folder, registry
        self._references: list[str] = []

    def build_all(self) -> Images:
        """Build and push all five; the folder may be removed afterwards."""
        try:
            base = self._push("tests/python", self._base())
            platform = self._push("tests/knative-lambda", self._build(ROOT, base="tests/python"))
            executor = self._executor()
            scanner = self._program("scanner", _SCANNER, "executor.py", "scanner.py", trivy=_TRIVY)
            return Images(base, self._nodejs() or base, platform, executor, scanner)
        finally:
            self._clear()

    def build_for_python(self, executor: str) -> Images:
        """Build and push only the images that Python functions need, for another executor and no scanner."""
        try:
            base = self._push("tests/python", self._base())
            platform = self._push("tests/knative-lambda", self._build(ROOT, base="tests/python"))
            return Images(base, base, platform, executor, "none")
        finally:
            self._clear()

    def build_platform(self, name: str, source: Path) -> str:
        """Build and push the platform's image from another source tree, and return its reference."""
        try:
            self._run("tag", self._base(), "localhost/tests/python")
            return self._push(name, self._build(source, base="tests/python"))
        finally:
            self._clear()

    def build_release(self, name: str, source: Path, arguments: Mapping[str, str]) -> Images:
        """Build and push a source tree's images for Python functions, with build arguments."""
        try:
            base = self._push("tests/python", self._base())
            options = (f"--build-arg={key}={value}" for key, value in arguments.items())
            image = self._build(source, *options, base="tests/python")
            self._run("tag", image, "localhost/tests/knative-lambda")
            executor = self._program(f"{name}-executor", _EXECUTOR, "executor.py")
            return Images(base, base, self._push(f"tests/{name}", image), executor, "none")
        finally:
            self._clear()

    def build_automation_api(self, programs: Path) -> str:
        """Build and push the target `automation-api` with the CLI and the plugin from a folder."""
        try:
            self._run("tag", self._base(), "localhost/tests/python")
            (dockerfile := self._folder / "Dockerfile").write_text(_PULUMI.format(version=sdk_version()))
            pulumi = self._build(programs, f"--file={dockerfile}")
            options = "--target=automation-api", f"--build-arg=PULUMI_IMAGE={pulumi}"
            return self._push("tests/automation-api", self._build(ROOT, *options, base="tests/python"))
        finally:
            self._clear()

    def push_base(self, name: str, *tags: str) -> str:
        """Push the base image under a name with several tags, and return its reference."""
        try:
            image = self._base()
            return [self._push(name, image, tag) for tag in tags][-1]
        finally:
            self._clear()

    def build_on(self, system: Path, name: str, instructions: str, context: Path) -> str:
        """Build and push an image from an archive of a root file system, and return its reference."""
        try:
            (context / "Dockerfile").write_text(f"FROM {self._import(system)}\n{instructions}")
            return self._push(f"tests/{name}", self._build(context))
        finally:
            self._clear()

    def functions(self, contexts: Mapping[str, Path]) -> dict[str, str]:
        """Build and push images of build contexts, by name; `localhost/tests/{language}` are their bases."""
        try:
            self._run("tag", self._base(), "localhost/tests/debian")
            self._copy_npm(self._folder / "nodejs")
            golang.copy_toolchain(self._folder / "go")
            bases = {"python": _WITHOUT_BYTECODE, "nodejs": _NPM + _NPM_TRUST, "go": golang.INSTRUCTIONS}
            for language, instructions in bases.items():
                (folder := self._folder / language).mkdir(exist_ok=True)
                (folder / "Dockerfile").write_text(f"FROM localhost/tests/debian\n{instructions}")
                self._run("tag", self._build(folder), f"localhost/tests/{language}")
            # Kaniko keeps the times of files. Resetting them would invalidate the bytecode that pip writes.
            return {
                name: self._push(name, self._run("build", "--isolation", "chroot", folder))
                for name, folder in contexts.items()
            }
        finally:
            self._clear()

    def _clear(self) -> None:
        self._run("rm", "--all")
        self._run("rmi", "--all", "--force")

    def _nodejs(self) -> str:
        """Push an image of functions in JavaScript; return nothing where no Node.js is here."""
        if not shutil.which("node"):
            return ""
        folder = self._folder / "nodejs"
        self._copy_program("node", folder)
        (folder / "Dockerfile").write_text(_NODEJS.format(base="localhost/tests/python"))
        return self._push("tests/nodejs", self._build(folder))

    def _executor(self) -> str:
        dockerfile = _EXECUTOR
        if shutil.which("go"):
            golang.copy_toolchain(self._folder / "executor")
            dockerfile += golang.INSTRUCTIONS
        if shutil.which("npm"):
            self._copy_npm(self._folder / "executor")
            dockerfile += _NPM
        return self._program("executor", dockerfile, "executor.py")

    def _copy_npm(self, folder: Path) -> None:
        """Copy this machine's Node.js and npm into a build context."""
        self._copy_program("node", folder)
        npm = subprocess.check_output(["npm", "root", "--global"], text=True).strip()
        shutil.copytree(f"{npm}/npm", folder / "npm")

    def _copy_program(self, program: str, folder: Path) -> None:
        """Copy a program of this machine into a build context."""
        folder.mkdir(exist_ok=True)
        shutil.copy(Path(shutil.which(program) or "").resolve(), folder / program)

    def _program(self, name: str, dockerfile: str, *copied: str, **written: str) -> str:
        """Push an image with test programs on top of the platform image, which has their imports."""
        folder = self._folder / name
        folder.mkdir(exist_ok=True)
        for file in copied:
            shutil.copy(Path(__file__).with_name(file), folder)
        files = {"Dockerfile": dockerfile.format(base="localhost/tests/knative-lambda"), **written}
        for file, text in files.items():
            (folder / file).write_text(text)
        return self._push(f"tests/{name}", self._build(folder))

    def _base(self) -> str:
        """Return the id of a Debian image with Python."""
        return self._import(provide_python_archive())

    def _import(self, archive: Path) -> str:
        """Return the id of an image with a root file system and this machine's CA certificates."""
        container = self._run("from", "scratch")
        self._run("add", container, archive, "/")
        trusted = os.environ.get("SSL_CERT_FILE") or ssl.get_default_verify_paths().openssl_cafile
        self._run("add", container, trusted, "/etc/ssl/certs/ca-certificates.crt")
        return self._run("commit", "--timestamp", "0", container)

    def _build(self, context: Path, *options: str, base: str = "") -> str:
        build_args = ["--build-arg", f"BASE_IMAGE=localhost/{base}"] if base else []
        return self._run("build", "--timestamp", "0", "--isolation", "chroot", *build_args, *options, context)

    def _push(self, name: str, image: str, tag: str = "1") -> str:
        reference = f"{self._registry}/{RUN_PREFIX}/{name}"
        self._run("tag", image, f"localhost/{name}")
        digest = self._folder / "digest"
        options = ("--tls-verify=false", "--compression-level=1", f"--digestfile={digest}")
        self._run("push", *options, image, f"docker://{reference}:{tag}")
        self._references.append(f"{reference}@{digest.read_text()}")
        return self._references[-1]

    def _run(self, *arguments: str | Path) -> str:
        """Run buildah quietly; return what it prints, an id as a rule."""
        verb, *rest = map(str, arguments)
        quiet = ["--quiet"] if verb in ("add", "build", "commit", "push") else []
        store = [f"--root={self._folder}/store", f"--runroot={self._folder}/run"]
        command = ["buildah", *store, verb, *quiet, *rest]
        done = subprocess.run(command, capture_output=True, text=True, check=False)
        assert done.returncode == 0, f"{' '.join(command)}: {done.stderr[-2000:]}"
        return done.stdout.strip()

    def delete_pushed(self, *more: str) -> None:
        """Delete the pushed images, and everything in the `more` repositories."""
        names = [reference.partition("@")[0].partition("/")[2] for reference in self._references]
        for name in {*names, *more}:
            tags = self._request("GET", f"{name}/tags/list").get("tags") or ()
            # Tags of one image go together.
            for digest in {self._digest(f"{name}/manifests/{tag}") for tag in tags}:
                self._request("DELETE", f"{name}/manifests/{digest}")

    def _digest(self, path: str) -> str:
        url, accept = f"http://{self._registry}/v2/{path}", {"Accept": ", ".join(_MANIFESTS)}
        request = urllib.request.Request(url, method="HEAD", headers=accept)
        with urllib.request.urlopen(request, timeout=10) as response:
            return response.headers["Docker-Content-Digest"]

    def _request(self, method: str, path: str) -> dict[str, Any]:
        """Send a request to the registry. An unknown repository gives an empty result."""
        request = urllib.request.Request(f"http://{self._registry}/v2/{path}", method=method)
        try:
            with urllib.request.urlopen(request, timeout=10) as response:
                return json.loads(response.read() or "{}")
        except urllib.error.HTTPError as error:
            error.close()
            if error.code != 404:
                raise
            return {}
