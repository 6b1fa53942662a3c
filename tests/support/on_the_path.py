"""A marker that skips tests whose external programs are not installed."""

import functools
import os
import re
import shlex
import shutil
import subprocess
import sys
from importlib.metadata import version

import pytest
from packaging.version import Version

PYTHON_SHEBANG = f"#!/bin/sh\n'''exec' {shlex.quote(sys.executable)} \"$0\" \"$@\"\n' '''"
"""Starts a script with this interpreter. A plain shebang cannot have a space in its path."""


def needs(*programs: str) -> pytest.MarkDecorator:
    """Skip a test where one of these programs is missing or too old, and say which."""
    reason = explain_unusable(*programs)
    return pytest.mark.skipif(bool(reason), reason=reason, programs=programs)


def list_needed_programs(item: pytest.Item) -> set[str]:
    """Return the programs that a test names with `needs`, whether or not they are installed."""
    return {name for marker in item.iter_markers("skipif") for name in marker.kwargs.get("programs", ())}


def explain_unusable(*programs: str) -> str:
    """Return why tests cannot use these programs, or an empty string if they can."""
    if missing := [name for name in programs if shutil.which(name) is None]:
        return f"not on the PATH: {', '.join(missing)}"
    if "pulumi" in programs and not _is_as_new_as_sdk(shutil.which("pulumi")):
        return "needs a `pulumi` that is as new as the SDK; upgrade it, or run `make pulumi-cli`"
    return ""


@functools.cache
def _is_as_new_as_sdk(pulumi: str) -> bool:
    variables = os.environ | {"PULUMI_SKIP_UPDATE_CHECK": "true"}
    try:
        output = subprocess.run([pulumi, "version"], env=variables, capture_output=True, text=True).stdout
    except OSError:
        return False
    found = re.match(r"v?(\d+\.\d+\.\d+)", output)
    return found is not None and Version(found[1]) >= Version(version("pulumi"))
