"""`env bundle`: writes what an installation downloads, for a site without internet access."""

import os
import sys
from collections.abc import Sequence
from pathlib import Path

from automation.source import language_versions
from components.manifests import service_image, stores
from components.settings import scan
from components.settings.builds import EXECUTOR_IMAGE
from components.sources.operator_files import LOCK_NAME, PROJECT_LOCK, OperatorFileError, write_bundle
from engine.cli import arguments, terminal
from engine.cli.exit_codes import CliError
from engine.cli.main import report_error
from engine.cli.project import find
from installer.project import has_project
from kn_common.atomic_files import write_atomically


def main(argv: Sequence[str]) -> int:
    """Run the command, and return its exit code."""
    console = terminal.connect(os.environ, color="auto", non_interactive=True)
    parser = arguments.Parser(
        prog="kn-lambda env bundle",
        description="Write the operators' release files and the list of images for `env up --bundle`.",
    )
    parser.add_argument("folder", metavar="FOLDER", type=Path, help="the folder to write")
    parser.add_argument(
        "--mirror", metavar="URL", default="", help="read the release files from here, not from GitHub"
    )
    parser.set_defaults(parser=parser)
    try:
        args = parser.parse_args(argv)
        images = _write(args.folder, args.mirror)
    # The top level: every error becomes a message for the user and an exit code.
    except (Exception, KeyboardInterrupt) as error:
        shown = CliError(str(error)) if isinstance(error, OperatorFileError) else error
        return int(report_error(shown, console, verbose=False))
    sys.stdout.write(
        f"Wrote the release files and a list of {len(images)} images to {args.folder}\n"
        f"  next: copy each image of {args.folder / 'images.txt'} to MIRROR/{{image}}\n"
        f"  then: kn-lambda env up --bundle {args.folder} --config imageMirror=MIRROR\n"
    )
    return 0


def _write(folder: Path, mirror: str) -> list[str]:
    """Write the bundle, and return its images. Inside a project, the files must match its lock file."""
    lock = find(Path.cwd()).folder / PROJECT_LOCK if has_project(Path.cwd()) else folder / LOCK_NAME
    images = sorted(
        {
            *write_bundle(folder, mirror=mirror, lock=lock),
            *stores.IMAGES.values(),
            *language_versions.IMAGES.values(),
            service_image.BASE_IMAGE,
            EXECUTOR_IMAGE,
            scan.SCANNER_IMAGE,
            scan.DATABASE,
        }
    )
    write_atomically(folder / "images.txt", "".join(f"{image}\n" for image in images))
    return images
