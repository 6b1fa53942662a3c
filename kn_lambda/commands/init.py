"""`init`: creates a function folder from a template, with a unit test and files for editors."""

import json
from argparse import Namespace
from collections.abc import Mapping
from pathlib import Path
from typing import Final

from automation.source.handler_files import SCRIPTS
from automation.specs.manifest import MANIFESTS
from automation.specs.schema import build_schema
from kn_common.atomic_files import write_atomically
from kn_lambda.errors import CommandError, Exit
from kn_lambda.project import function_names
from kn_lambda.scaffolding.starters import PROJECT_FILES, create_project
from kn_lambda.terminal.output import Output
from service.console.starter_code import FOLDER

_SCHEMA_FILE: Final = ".function.schema.json"
"""A copy in the project, because no URL serves the schema to every editor."""
_SCHEMA_COMMENT: Final = f"# yaml-language-server: $schema={_SCHEMA_FILE}\n"
_SUPPORT_FILES: Final = {
    "package.json": ("kn-lambda.cjs", "kn-lambda.d.cts", "tests/context.mjs", "tests/context.d.mts"),
    "go.mod": ("knlambda/knlambda.go",),
}
"""The runtime's API by dependency file. It is copied into the project, because no registry has a package."""


def init(args: Namespace, output: Output) -> None:
    """Write a starter function to a new folder, or update the generated files of an existing one."""
    folder = Path(args.folder)
    if args.update:
        _update(folder, args, output)
        return
    if folder.exists() and (not folder.is_dir() or any(folder.iterdir())):
        raise CommandError(
            f"{folder} exists and is not empty", Exit.USAGE_ERROR, "choose another folder name"
        )
    name = function_names.name_from_folder(folder)
    project = create_project(args.template, args.language, folder, name)
    manifest = {MANIFESTS[0]: _SCHEMA_COMMENT + project.files.get(MANIFESTS[0], "spec:\n")}
    files = {**project.files, **manifest, **_generated_files(project.dependency_file)}
    if _write(folder, files, "created", args, output):
        output.info("\n".join(f"  {step}" for step in project.next_steps))


def _generated_files(dependency_file: str) -> dict[str, str]:
    """Return the files that depend on this release, and that the user does not edit."""
    names = _SUPPORT_FILES.get(dependency_file, ())
    return {
        _SCHEMA_FILE: json.dumps(build_schema(), ensure_ascii=False) + "\n",
        **{name: (FOLDER / PROJECT_FILES / name).read_text("utf-8") for name in names},
    }


def _update(folder: Path, args: Namespace, output: Output) -> None:
    if not folder.is_dir():
        raise CommandError(f"{folder} is not a folder; --update needs an existing function", Exit.USAGE_ERROR)
    files = _generated_files(_detect_dependency_file(folder))
    for name in files.keys() - {_SCHEMA_FILE}:
        if (folder / name).exists() and b"kn-lambda" not in (folder / name).read_bytes():
            output.warn(f"{folder / name} is not updated, because `init` did not write it")
            del files[name]
    if _write(folder, files, "updated", args, output):
        manifests = [(folder / name).read_bytes() for name in MANIFESTS if (folder / name).exists()]
        if not any(_SCHEMA_FILE.encode() in content for content in manifests):
            output.info(f"  add this line to the top of {MANIFESTS[0]}: {_SCHEMA_COMMENT.strip()}")


def _detect_dependency_file(folder: Path) -> str:
    """Return the key in _SUPPORT_FILES for a folder's language, or "" if it needs no such files."""
    if (folder / "go.mod").exists() or any(folder.glob("*.go")):
        return "go.mod"
    has_scripts = any(path.suffix in SCRIPTS for path in folder.iterdir())
    return "package.json" if has_scripts or (folder / "package.json").exists() else ""


def _write(folder: Path, files: Mapping[str, str], action: str, args: Namespace, output: Output) -> bool:
    """Write the files, or list them for a dry run. Return whether they were written."""
    if args.plan:
        from kn_lambda.deployments.dry_runs import print_dry_run

        message = f"{folder} would be {action} with {', '.join(sorted(files))}"
        print_dry_run(output, message, str(folder), folder=str(folder))
        return False
    try:
        for name, text in files.items():
            (folder / name).parent.mkdir(parents=True, exist_ok=True)
            write_atomically(folder / name, text)
    except OSError as error:
        raise CommandError(f"cannot {action[:-1]} {folder}: {error.strerror}", Exit.USAGE_ERROR) from None
    output.result({"folder": str(folder)}, str(folder), [str(folder)])
    return True
