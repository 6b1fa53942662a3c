"""Builds Pulumi's CLI from its Go module, and prints the folder to add to the PATH.

Programs that are already in the folder are reused.
"""

import argparse
import sys
from pathlib import Path

from tests.infrastructure import go
from tests.infrastructure.commands import SetupError

DEFAULT_FOLDER = Path("~/.cache/pulumi-cli")
CLI_MODULE, CLI_VERSION = "github.com/pulumi/pulumi/pkg/v3", "v3.274.1"
PLUGIN_MODULE = "github.com/pulumi/pulumi-kubernetes/provider/v4"
PLUGIN_VERSION = "v4.0.0-20260115033456-f47bc2d6f199"
PLUGIN_RELEASE = "4.24.0+f47bc2d6f199"
"""The version that the plugin reports: the SDK release that its go.mod requires, and its commit."""

# The module lacks the generated schema that its own main package embeds. The Python SDK does not need it.
_PLUGIN_SOURCE = f"""package main

import "{PLUGIN_MODULE}/pkg/provider"

func main() {{ provider.Serve("kubernetes", "{PLUGIN_RELEASE}", []byte("{{}}"), []byte("{{}}")) }}
"""


def build(folder: Path, *, plugin: bool) -> Path:
    """Build the missing programs, and return the folder that contains them."""
    programs = folder / "bin"
    go.build(
        programs / "pulumi",
        f"{CLI_MODULE}/cmd/pulumi",
        folder / "src-pulumi",
        [f"require {CLI_MODULE} {CLI_VERSION}"],
        f"-X github.com/pulumi/pulumi/sdk/v3/go/common/version.Version={CLI_VERSION}",
    )
    if plugin:
        name, requirement = "pulumi-resource-kubernetes", f"require {PLUGIN_MODULE} {PLUGIN_VERSION}"
        go.build_source(programs / name, _PLUGIN_SOURCE, folder / f"src-{name}", [requirement])
    return programs


def main() -> None:
    parser = argparse.ArgumentParser(prog="python -m tests.infrastructure.pulumi_cli", description=__doc__)
    parser.add_argument("--plugin", action="store_true", help="also build the Kubernetes plugin")
    parser.add_argument("folder", nargs="?", type=Path, default=DEFAULT_FOLDER, help="default: %(default)s")
    arguments = parser.parse_args()
    try:
        sys.stdout.write(f"{build(arguments.folder.expanduser().resolve(), plugin=arguments.plugin)}\n")
    except SetupError as error:
        sys.exit(f"error: {error}")


if __name__ == "__main__":
    main()
