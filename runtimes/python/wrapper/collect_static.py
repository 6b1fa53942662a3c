"""Runs Django's `collectstatic` during an image build, because a function's files are read-only afterwards.

`collect_static.py required|optional FOLDER manage.py collectstatic [OPTION...]`. Functions do not use it at
run time.
"""

import os
import subprocess
import sys

PLACEHOLDERS = {
    "SECRET_KEY": "placeholder-for-collectstatic",
    "DJANGO_SECRET_KEY": "placeholder-for-collectstatic",
    "DATABASE_URL": "sqlite://:memory:",
}
"""Builds do not get the function's variables, and most settings files cannot be imported without these."""


def main(mode: str, folder: str, *arguments: str) -> int:
    """Collect the files. Return the exit status, which is 0 after a failure if the step is optional."""
    command = [sys.executable, *arguments, "--no-input"]
    status = subprocess.run(command, cwd=folder, env={**PLACEHOLDERS, **os.environ}, check=False).returncode
    if status:
        level = "error" if mode == "required" else "warning"
        sys.stderr.write(
            f"{level}: collectstatic failed, so the image has no static files; builds do not get the "
            "function's environment variables, so give the settings defaults\n"
        )
    return status if mode == "required" else 0


if __name__ == "__main__":
    sys.exit(main(*sys.argv[1:]))
