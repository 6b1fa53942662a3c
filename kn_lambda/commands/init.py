"""`init`: creates a function folder from a template."""

import shlex
from argparse import Namespace
from pathlib import Path

from kn_lambda import function_names
from kn_lambda.errors import CommandError, Exit
from kn_lambda.output import Output
from service.console.starter_code import load_starter


def init(args: Namespace, output: Output) -> None:
    """Write a starter function to a new folder."""
    folder = Path(args.folder)
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise CommandError(
            f"{folder} exists and is not empty", Exit.USAGE_ERROR, "choose another folder name"
        )
    function_names.name_from_folder(folder)
    try:
        template = load_starter(args.template, args.language)
        if not args.plan:
            folder.mkdir(parents=True, exist_ok=True)
    except LookupError as error:
        raise CommandError(str(error), Exit.USAGE_ERROR) from None
    except OSError as error:
        raise CommandError(f"cannot create {folder}: {error.strerror}", Exit.USAGE_ERROR) from None
    # An empty requirements.txt shows the user where to list dependencies.
    files = {"requirements.txt": ""} if args.language == "python" else {}
    files |= template.files
    if args.plan:
        from kn_lambda.dry_runs import print_dry_run

        message = f"{folder} would be created with {', '.join(sorted(files))}"
        print_dry_run(output, message, str(folder), folder=str(folder))
        return
    for name, text in files.items():
        (folder / name).write_text(text, "utf-8")
    output.result({"folder": str(folder)}, str(folder), [str(folder)])
    quoted_folder, event = shlex.quote(str(folder)), shlex.quote(f"@{folder}/event.json")
    output.info(f"  next: kn-lambda deploy {quoted_folder}")
    if "durable" not in template.spec:  # Durable runs need a platform.
        output.info(f"  or run it without a platform: kn-lambda dev {quoted_folder} --event {event}")
