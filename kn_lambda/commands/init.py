"""`init`: a new project folder."""

import shlex
from argparse import Namespace
from pathlib import Path

from console.starter_code import load_starter
from kn_lambda import function_names
from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import Output


def init(given: Namespace, output: Output) -> None:
    """Write a function to start from into a new folder."""
    folder = Path(given.folder)
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise CommandError(f"{folder} exists and is not empty", Exit.MISUSED, "choose another folder name")
    function_names.of_folder(folder)
    try:
        chosen = load_starter(given.template, given.language)
        if not given.plan:
            folder.mkdir(parents=True, exist_ok=True)
    except LookupError as error:
        raise CommandError(str(error), Exit.MISUSED) from None
    except OSError as error:
        raise CommandError(f"cannot create {folder}: {error.strerror}", Exit.MISUSED) from None
    # An empty requirements.txt shows where packages go.
    files = {"requirements.txt": ""} if given.language == "python" else {}
    files |= chosen.files
    if given.plan:
        from kn_lambda.dry_runs import print_dry_run

        message = f"{folder} would be created with {', '.join(sorted(files))}"
        print_dry_run(output, message, str(folder), folder=str(folder))
        return
    for name, text in files.items():
        (folder / name).write_text(text, "utf-8")
    output.result({"folder": str(folder)}, str(folder), [str(folder)])
    place, event = shlex.quote(str(folder)), shlex.quote(f"@{folder}/event.json")
    output.say(f"  next: kn-lambda deploy {place}")
    if "durable" not in chosen.spec:  # its runs are kept by a platform
        output.say(f"  or run it without a platform: kn-lambda dev {place} --event {event}")
