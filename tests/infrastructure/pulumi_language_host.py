"""Installs Pulumi's Python language host from conda-forge, beside the CLI that `pulumi_cli` builds."""

import sys
from pathlib import Path

from tests.infrastructure.commands import SetupError, report, require_program, run
from tests.infrastructure.pulumi_cli import DEFAULT_FOLDER

PACKAGE, VERSION = "pulumi-sdk-python", "3.125.0"
PROGRAMS = ("pulumi-language-python", "pulumi-language-python-exec")


def install(folder: Path) -> None:
    """Link the pinned language host into the folder's `bin`, and download it first if necessary."""
    prefix = folder / f"{PACKAGE}-{VERSION}"
    if not all((prefix / "bin" / name).exists() for name in PROGRAMS):
        require_program("micromamba", "install Pulumi's language host")
        report(f"downloading {PACKAGE}={VERSION} from conda-forge (cached for later runs)")
        # The package depends on a CLI that is too old for the program, and on a Python of its own.
        options = ("--no-deps", "--always-copy", "--override-channels", "--channel=conda-forge")
        run("micromamba", "create", "-yq", "-p", prefix, *options, f"{PACKAGE}={VERSION}")
    (folder / "bin").mkdir(exist_ok=True)
    for name in PROGRAMS:
        link, target = folder / "bin" / name, Path("..", prefix.name, "bin", name)
        if not link.is_symlink() or link.readlink() != target:
            link.unlink(missing_ok=True)
            link.symlink_to(target)


if __name__ == "__main__":
    try:
        install(DEFAULT_FOLDER.expanduser())
    except SetupError as error:
        sys.exit(f"error: {error}")
