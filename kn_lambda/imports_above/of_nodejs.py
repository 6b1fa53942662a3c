"""JavaScript and TypeScript in the folders above a function, and the package.json that counts there."""

import functools
from collections.abc import Sequence
from pathlib import Path
from typing import Final

from kn_lambda.imports_above.needed import Needed, nearest, text_of
from kn_lambda.imports_above.typescript_settings import NAME, settings_of
from kn_lambda.package_json import MANIFEST, READ_BY_TOOLS, dependencies_of, members_of, package_of

_SCRIPTS: Final = (".ts", ".tsx", ".mts", ".cts", ".js", ".jsx", ".mjs", ".cjs")
_ENDS: Final = ("", *_SCRIPTS, ".json", *(f"/index{end}" for end in _SCRIPTS), f"/{MANIFEST}")


def add(needed: Needed, folder: Path, sources: Sequence[Path], above: Sequence[Path]) -> None:
    """Add the files that the function's sources import, and those that these do."""
    from automation.source.nodejs_project import IMPORT, TYPES

    queue, read = list(sources), functools.cache(settings_of)
    needed.settings |= dict.fromkeys(read(folder).files)
    for path in queue:
        around = [each for each in path.parents if each.is_relative_to(above[-1])]
        settings = read(nearest(around, NAME) or folder)
        for name in sorted({each[3] for each in IMPORT.finditer(TYPES.sub("", text_of(path)))}):
            targets = [path.parent / name] if name.startswith(".") else settings.targets(name)
            file = next((found for each in targets if (found := _file(each))), None)
            home = nearest(around, MANIFEST)
            if file is None:
                if home and home != folder and not (folder / "node_modules" / name).exists():
                    _add_package(needed, home, name)
            elif file.is_relative_to(above[-1]) and not file.is_relative_to(folder):
                needed.settings |= {} if name.startswith(".") else dict.fromkeys(settings.files)
                queue += [file] if file not in needed.sources else []
                needed.sources[file] = None


def _add_package(needed: Needed, home: Path, name: str) -> None:
    """Add the manifest's folder if it lists the package, or has it in its workspace."""
    if any(f"{name}/".startswith(f"{each}/") for each in dependencies_of(home)):
        needed.homes[home] = READ_BY_TOOLS
    for member in members_of(home):
        if f"{name}/".startswith(f"{package_of(member).get('name')}/"):
            needed.homes[home] = READ_BY_TOOLS
            needed.sources[member] = None


def _file(path: Path) -> Path | None:
    """Return the file that an import loads; TypeScript's have the names of what is made of them."""
    stem = path.with_suffix(path.suffix.replace("js", "ts")) if path.suffix in _SCRIPTS else path
    places = [Path(f"{each}{end}") for each in (path, stem) for end in _ENDS]
    return next((each.resolve() for each in places if each.is_file()), None)
