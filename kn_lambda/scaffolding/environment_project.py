"""Writes the Pulumi project of `kn-lambda env new`, and determines where this package was installed from."""

import json
import re
import shutil
from collections.abc import Mapping
from importlib.metadata import Distribution, distribution
from pathlib import Path
from typing import Final

from kn_lambda import platform_code

PROJECT_FILE: Final = "Pulumi.yaml"
DISTRIBUTION: Final = "knative-lambda"
DEFAULT_FOLDER: Final = "platform"
STATE_FOLDER: Final = ".state"
PASSPHRASE_FILE: Final = ".passphrase"  # noqa: S105 - a file's name
"""The state backend and the passphrase that `env up` creates in a project that has none."""

_PIN: Final = re.compile(r"^(\w\S*==[^\\\n]*?) *\\?$", re.MULTILINE)
"""A pinned package with its environment marker, without the hashes on the following lines."""
_REQUIREMENTS_HEADER: Final = """\
# The packages that `pulumi up` and `pulumi install` put into .venv: the platform and its dependencies.
# knative-lambda is not on PyPI. The first requirement must name your own wheel, repository or package index.
"""


def write_project(folder: Path) -> None:
    """Write a project that both `pulumi` and `kn-lambda env` can deploy."""
    ignore = shutil.ignore_patterns("Pulumi.local.yaml")
    shutil.copytree(platform_code.ROOT / "stacks", folder / "stacks", ignore=ignore, dirs_exist_ok=True)
    # In a checkout, these files may also configure existing stacks, so the key is only a comment there.
    for stack in ("dev", "stg", "prd"):
        path = folder / "stacks" / f"Pulumi.{stack}.yaml"
        path.write_text(re.sub("# (?=knative-lambda:rabbitmqImage:)", "", path.read_text()))
    for name in (PROJECT_FILE, "__main__.py"):
        shutil.copy(platform_code.ROOT / name, folder)
    (folder / "requirements.txt").write_text(_render_requirements())
    (folder / ".gitignore").write_text(".venv/\n__pycache__/\n")


def has_passphrase(env: Mapping[str, str]) -> bool:
    """Return whether the environment sets a passphrase or its file."""
    return "PULUMI_CONFIG_PASSPHRASE" in env or "PULUMI_CONFIG_PASSPHRASE_FILE" in env


def find_passphrase_variable(folder: Path, env: Mapping[str, str]) -> dict[str, str]:
    """Return the variable that selects the generated passphrase of a folder's project, if it has one.

    A passphrase in the environment takes precedence.
    """
    project = next((path for path in (folder, *folder.parents) if (path / PROJECT_FILE).is_file()), folder)
    if has_passphrase(env):
        return {}
    path = project / PASSPHRASE_FILE
    return {"PULUMI_CONFIG_PASSPHRASE_FILE": str(path)} if path.is_file() else {}


def read_origin(package: Distribution) -> str:
    """Return ` @ URL` with the URL that the installer recorded (PEP 610), or "" for an index install."""
    recorded = json.loads(package.read_text("direct_url.json") or "{}")
    if not recorded:
        return ""
    url, repository = recorded["url"], recorded.get("vcs_info")
    if not repository:
        return f" @ {url}"
    url = url.replace("file:///", "file://localhost/", 1)  # Older versions of pip require a host here.
    return f" @ {repository['vcs']}+{url}@{repository['commit_id']}"


def _render_requirements() -> str:
    # pip requires a hash for every requirement or for none, and a folder or a Git URL cannot have one.
    pins = _PIN.findall((platform_code.ROOT / "requirements" / "aws.txt").read_text())
    return _REQUIREMENTS_HEADER + "".join(f"{line}\n" for line in (_render_own_requirement(), *pins))


def _render_own_requirement() -> str:
    if platform_code.IS_CHECKOUT:
        # Editable, so that `pulumi` and `kn-lambda env` keep running the same code after a `git pull`.
        return f"-e {platform_code.ROOT.as_uri()}"
    package = distribution(DISTRIBUTION)
    return DISTRIBUTION + (read_origin(package) or f"=={package.version}")
