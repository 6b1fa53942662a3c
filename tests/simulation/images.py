"""A registry that knows what its images contain, and the builder that fills it."""

import io
import re
import tarfile

from components.manifests.function import WEB
from tests.automation.conftest import Registry
from tests.lifecycle.events import PREBUILT_IMAGES

_VARIABLES = ("A", "B", "STAMP")
"""The environment variables that commands set."""


class Images(Registry):
    def __init__(self):
        super().__init__()
        self._contents = {}
        """Code and runtime by digest."""
        self._flaked = set()
        """Functions whose code `flaky` has failed to build once."""

    def build(self, function, build, archive):
        """Build the context that the control plane has stored, and return whether that succeeded."""
        with tarfile.open(fileobj=io.BytesIO(archive)) as files:
            text = b"".join(files.extractfile(file).read() for file in files if file.isfile()).decode()
        code, runtime = re.search(r"# code: (\w+)", text)[1], re.search(r"FROM \S*python:(\d\.\d+)", text)[1]
        if code == "flaky" and function not in self._flaked:
            self._flaked.add(function)
            return False
        if code == "broken":
            return False
        self.pushed[build.image] = digest = f"sha256:{build.content_hash}"
        self._contents[digest] = {"code": code, "runtime": runtime}
        return True

    def inspect(self, container):
        """Return what a function's container runs, in the terms of the model's `Spec.pod`."""
        variables = {variable["name"]: variable.get("value") for variable in container["env"]}
        repository, _, digest = container["image"].partition("@")
        if repository.startswith(PREBUILT_IMAGES):
            pod = {"code": repository.removeprefix(PREBUILT_IMAGES), "runtime": "prebuilt"}
        else:
            pod = dict(self._contents[digest])
        pod["handler"] = variables["HANDLER"].rpartition(".")[2]
        pod |= {name: variables[name] for name in _VARIABLES if name in variables}
        if "SECRET" in variables:
            pod["secret"] = "1"
        if "FUNCTION_PUBLIC_URL" in variables:
            pod["http"] = "token" if variables.get("FUNCTION_TOKEN_FROM") else "public"
        elif variables["HANDLER"].startswith(WEB):
            pod["http"] = "internal"
        return pod
