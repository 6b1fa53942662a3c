"""Lets Pulumi's CLI run Python programs on a machine that lacks Pulumi's Python language host."""

import os
import shutil
import sys
from collections.abc import Mapping
from pathlib import Path

HOST = "pulumi-language-python"


def environment_with_host(base: Mapping[str, str]) -> dict[str, str]:
    """Return `base` with the test double on its PATH, unless that PATH already has a language host."""
    path = base.get("PATH", os.defpath)
    if shutil.which(HOST, path=path):
        return dict(base)
    # The double starts with the first `python3` on the PATH, which must have the test dependencies.
    folders = (str(Path(__file__).parent), str(Path(sys.executable).parent), path)
    return {**base, "PATH": os.pathsep.join(folders)}
