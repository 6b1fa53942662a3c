"""Finds a project inside the folders that downloads and archive programs wrap around it."""

import os
from collections.abc import Collection
from typing import Final

from automation.source import handler_selection, languages, monorepos, python_dependencies
from automation.source.code import Code
from automation.source.entry_points import AmbiguousEntryPoint, UnknownLanguage
from automation.source.handler_files import SCRIPTS
from automation.source.ignored_files import without_installed
from automation.source.limits import display_path, list_paths

_PROJECT_FILE_ENDINGS: Final = (
    *(".py", ".go", *SCRIPTS),
    *("package.json", "go.mod", "go.work", *python_dependencies.MANIFESTS),
    *("Dockerfile", "Procfile", "function.yaml", "function.yml", monorepos.FOLDER_FILE),
)


def list_project_files(paths: Collection[str]) -> list[str]:
    """Return the source files, and the files that configure a build."""
    return [path for path in paths if path.endswith(_PROJECT_FILE_ENDINGS)]


def has_entry_point(code: Code, handler: str) -> bool:
    """Return whether the code can be built where it is. Raises InvalidEvent."""
    try:
        handler_selection.select(code, None, handler)
    except UnknownLanguage as error:
        return isinstance(error, AmbiguousEntryPoint) or (
            not handler and monorepos.with_only_web_member(code, None) is not code
        )
    return True


def find_root(paths: Collection[str]) -> str:
    """Return the deepest folder that has all project files, or "" if that is the top folder."""
    folders = [path.split("/")[:-1] for path in list_project_files(paths)]
    common = os.path.commonprefix(folders)  # noqa: RUF071  # The lists are compared by name.
    return "" if {"", ".", ".."}.intersection(common) else "/".join(common)


def without_packages_in(code: Code, root: str) -> Code:
    """Return the code without the packages that the build of the project in `root` installs itself."""
    project = monorepos.files_under(code, root)
    installed = {f"{root}/{path}" for path in project.keys() - without_installed(project).keys()}
    return code.subset({path: path for path in code if path not in installed})


def unwrap(code: Code, root: str, handler: str) -> Code:
    """Return the project whose files are all in `root`, with a note on the other files that it omits."""
    project = without_installed(monorepos.files_under(code, root))
    parent, _, name = root.rpartition("/")
    with_folder = project.subset({f"{name}/{path}": path for path in project})
    # The last folder may be the project's own, beside its data.
    is_source_folder = name == "src" and all(
        path.endswith((".py", *SCRIPTS)) for path in list_project_files(project)
    )
    if is_source_folder or languages.is_folder_significant(with_folder, f"{name}/", handler):
        root, project = parent, without_installed(monorepos.files_under(code, parent))
    omitted = [path for path in code if root and not path.startswith(f"{root}/")]
    return note_omitted(project, f"{root}/", omitted)


def note_omitted(project: Code, location: str, omitted: list[str]) -> Code:
    """Return the project with a note on the uploaded files that are outside it, if there are any."""
    note = (
        f"the project is in {display_path(location)}, so these files are not deployed: {list_paths(omitted)}"
    )
    return project.with_note(note) if omitted else project
