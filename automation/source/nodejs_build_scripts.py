"""Finds the files that the build scripts of a JavaScript project have yet to generate."""

import posixpath
import re
from collections.abc import Mapping
from graphlib import CycleError, TopologicalSorter
from typing import Any, Final

from automation.source.code import Code, as_code
from automation.source.handler_files import (
    DEFAULT_HANDLER,
    SCRIPTS,
    TYPESCRIPT,
    defines,
    package_main,
    resolve_script,
)
from automation.source.manifest_files import read_package_json
from automation.source.nodejs_project import DEPENDENCY_GROUPS, FOLDER, LOCKS
from automation.source.typescript import IMPORT
from kn_common.uploads.build_scripts import find_build_script, find_server_build_script

_MAX_FOLLOWED_FILES: Final = 100
_PLAIN_TSC: Final = re.compile(r"(?:(?:rm|rimraf)\s[^&;|]*&&\s*)?tsc\s*")
_OUTPUT: Final = re.compile(r'"outDir"\s*:\s*"([^"]+)"')


def generated_entry(code: Mapping[str, bytes], handler: str = "") -> str:
    """Return the handler file that the project's build script generates, or "" if there is none.

    That is `main` of package.json, or a configured handler's module in a folder without scripts.
    """
    if not has_build(code):
        return ""
    module = handler.rpartition(".")[0]
    path = (module if "/" in module else module.replace(".", "/")) or package_main(code)
    # Among other scripts, a missing handler is mistyped, unless the project names it as output.
    is_wrong = (
        module
        and _has_scripts(as_code(code), posixpath.dirname(path))
        and posixpath.splitext(package_main(code))[0] != path
        and f"{path}." not in _build_script(code)
    )
    if (
        not path
        or is_wrong
        or path.startswith("../")
        or resolve_script(code, path)
        or _tsc_writes_elsewhere(code, path)
    ):
        return ""
    return path if path.endswith(SCRIPTS) else f"{path}.js"


def is_unwritten_main(code: Code, path: str) -> bool:
    """Return whether a missing main file is only the default of `npm init`, which no script names."""
    is_default = path == "index.js" and path not in code
    return (
        is_default
        and not re.search(r"[\s=>](?:\./)?index\.js\b", _build_script(code))
        and not any(
            re.search(r"""["'](?:\./)?index\.js["']|"outDir"\s*:\s*"\./?\"""", code.text(name))
            for name in code
            if "/" not in name and ("config." in name or name.startswith(("build.", "esbuild.")))
        )
    )


def is_library(code: Code, path: str, entry: str) -> bool:
    """Return whether the generated main file has no handler, according to its source.

    It neither defines one nor re-exports the entry file's.
    """
    stem = posixpath.splitext(path.partition("/")[2])[0]
    sources = [
        path for candidate in (stem, f"src/{stem}") if stem and (path := resolve_script(code, candidate))
    ]
    reexport = re.compile(
        rf"""/{re.escape(posixpath.splitext(posixpath.basename(entry))[0])}(?:\.\w+)?['"]"""
    )
    return bool(sources) and not any(
        defines(code, candidate, DEFAULT_HANDLER) or reexport.search(code.text(candidate))
        for candidate in sources
    )


def imports_build_output(code: Mapping[str, bytes], entry: str) -> bool:
    """Return whether a JavaScript entry file imports the output of the build script, directly or not.

    That is the project's main file, or a missing file in a folder without scripts.
    """
    if entry.endswith(TYPESCRIPT) or not has_build(code):
        return False
    source, generated, reached = as_code(code), generated_entry(code), [entry]
    main_names = (".", generated.partition("/")[0]) if generated else ()
    for file in reached:
        names = (match[3] for match in IMPORT.finditer(source.text(file)) if match[3].startswith("."))
        for path in {posixpath.normpath(posixpath.join(posixpath.dirname(file), name)) for name in names}:
            if script := resolve_script(code, path):
                reached += [script] if len(reached) < _MAX_FOLLOWED_FILES and script not in reached else []
            elif not (path in code or f"{path}.json" in code or path.startswith("..")) and (
                path in main_names or not _has_scripts(source, posixpath.dirname(path))
            ):
                return True
    return False


def list_unbuilt_packages(repository: Mapping[str, bytes], folder: str) -> list[tuple[str, str]]:
    """Return the folder and the script of each shared package that lacks its output, dependencies first."""
    source, unbuilt = as_code(repository), dict[str, dict[str, Any]]()
    for place in sorted(
        path.removesuffix("/package.json") for path in source if path.endswith("/package.json")
    ):
        if f"{folder}/".startswith(f"{place}/") or place.startswith(f"{folder}/") or "node_modules" in place:
            continue
        package = read_package_json(source, f"{place}/package.json")
        exported = re.findall(r"'([^'*]+\.[cm]?js)'", str(package.get("exports")))
        outputs = [posixpath.normpath(f"{place}/{path}") for path in (package.get("main"), *exported) if path]
        is_missing = outputs and not any(resolve_script(source, path) for path in outputs)
        # Of the workspace's other members, only the manifests are uploaded.
        if (
            is_missing
            and find_build_script(package)
            and _has_scripts(source, place)
            and FOLDER.fullmatch(place)
        ):
            unbuilt[place] = package
    places = {str(package.get("name")): place for place, package in unbuilt.items()}
    graph = {
        place: [
            places[name]
            for group in map(package.get, DEPENDENCY_GROUPS)
            for name in (group if isinstance(group, dict) else ())
            if name in places
        ]
        for place, package in unbuilt.items()
    }
    try:
        return [
            (place, find_build_script(unbuilt[place])) for place in TopologicalSorter(graph).static_order()
        ]
    except CycleError:
        return [(place, find_build_script(package)) for place, package in unbuilt.items()]


def _has_scripts(code: Code, folder: str) -> bool:
    return not folder or any(path.endswith(SCRIPTS) for path in code.list_under(folder))


def _tsc_writes_elsewhere(code: Mapping[str, bytes], path: str) -> bool:
    """Return whether the build is plain `tsc`, and it writes to another folder.

    That folder is `outDir` of tsconfig.json, or else the folder of each source.
    """
    settings = code.get("tsconfig.json", b"").decode("utf-8", "replace")
    if not _PLAIN_TSC.fullmatch(_build_script(code)) or '"extends"' in settings:
        return False
    out_dir = _OUTPUT.search(settings)
    folder = posixpath.normpath(out_dir[1]) if out_dir else "."
    if folder == ".":
        return "/" not in path and not any(
            f"{posixpath.splitext(path)[0]}{end}" in code for end in TYPESCRIPT
        )
    return not path.startswith(f"{folder}/")


def has_build(code: Mapping[str, bytes]) -> bool:
    """Return whether the project has a build script."""
    return bool(_build_script(code))


def lacks_compiler(code: Mapping[str, bytes], *, locked: bool) -> bool:
    """Return whether the build script runs tsc and certainly no package provides it."""
    package = read_package_json(code)
    if not re.search(r"(?:^|[&;|])\s*tsc\b", _build_script(code)) or not (
        locked or not any(map(package.get, DEPENDENCY_GROUPS))
    ):
        return False
    names = ("package.json", *LOCKS)
    manifests = [path for path in code if path.endswith(names) and "node_modules/" not in path]
    return not any(b"typescript" in code[path] for path in manifests)


def lacks_sources(code: Mapping[str, bytes], repository: Mapping[str, bytes]) -> bool:
    """Return whether the build script only runs tsc, which would find nothing and print its help."""
    return bool(_PLAIN_TSC.fullmatch(_build_script(code))) and not any(
        path.endswith((*TYPESCRIPT, "tsconfig.json")) for path in (*code, *repository)
    )


def is_build_tool(code: Mapping[str, bytes], path: str) -> bool:
    """Return whether the build script runs this file, as in `node build.js`."""
    argument = re.compile(rf"[ /]{re.escape(path)}(?![\w.])")
    return any(map(argument.search, re.findall(r"\bnode\b[^&|;]*", _build_script(code))))


def build_script_name(code: Mapping[str, bytes]) -> str:
    """Return the name of the script that generates the project's main file, or ""."""
    return find_build_script(read_package_json(code))


def server_build_script(code: Mapping[str, bytes]) -> str:
    """Return the name of the script that builds a web application, as buildpacks choose it, or ""."""
    return find_server_build_script(read_package_json(code))


def uses_development_packages(code: Mapping[str, bytes], command: str) -> bool:
    """Return whether a command names a package that is only a development dependency."""
    package = read_package_json(code)
    production, development = (package.get(group) or {} for group in ("dependencies", "devDependencies"))
    if not (isinstance(production, dict) and isinstance(development, dict)):
        return False
    words = {word.partition("/")[0] for word in command.split()}
    return bool(words & (development.keys() - production.keys()))


def _build_script(code: Mapping[str, bytes]) -> str:
    """Return the project's build script, or "" if it has none."""
    name = build_script_name(code)
    return str(read_package_json(code)["scripts"][name]) if name else ""
