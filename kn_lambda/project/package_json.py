"""Reads package.json and the workspaces of npm, Yarn and pnpm."""

import json
from collections.abc import Iterable
from pathlib import Path
from typing import Any, Final

from automation.source.nodejs_project import LOCKS
from kn_common.textfiles import encoding

MANIFEST: Final = "package.json"
PACKAGE_MANAGER_FILES: Final = (
    *(MANIFEST, *LOCKS, ".npmrc", ".yarnrc.yml", "pnpm-workspace.yaml"),
    *(".yarn/patches/*", ".yarn/plugins/**/*", ".yarn/releases/*"),
)
"""Patterns for the files that package managers read in a project's root folder."""
_GROUPS: Final = ("dependencies", "optionalDependencies", "peerDependencies")


def read_package(folder: Path) -> dict[str, Any]:
    """Parse a folder's package.json, or return an empty dict if it has none. Raises ValueError."""
    path = folder / MANIFEST
    document = json.loads(encoding.read(path)) if path.is_file() else {}
    return document if isinstance(document, dict) else {}


def dependencies_of(folder: Path) -> dict[str, Any]:
    """Return a package's runtime dependencies: versions or paths by name. Raises ValueError."""
    tables = [read_package(folder).get(group) for group in _GROUPS]
    return {name: version for table in tables if isinstance(table, dict) for name, version in table.items()}


def workspace_patterns(folder: Path) -> list[str]:
    """Return a workspace's member patterns, or an empty list if the folder is not a workspace root.

    Raises ValueError.
    """
    config = read_package(folder).get("workspaces")
    if (pnpm := folder / "pnpm-workspace.yaml").is_file():
        import yaml

        try:
            config = yaml.safe_load(encoding.read(pnpm))
        except yaml.YAMLError as error:
            raise ValueError(str(error)) from error
    patterns = config.get("packages") if isinstance(config, dict) else config
    return [str(pattern) for pattern in patterns] if isinstance(patterns, list) else []


def workspace_members(folder: Path) -> list[Path]:
    """Return the folders of a workspace's packages. Raises ValueError."""
    patterns = workspace_patterns(folder)
    excluded = [pattern.removeprefix("!") for pattern in patterns if pattern.startswith("!")]
    return match_members(
        folder, [pattern for pattern in patterns if not pattern.startswith("!")], excluded, MANIFEST
    )


def match_members(root: Path, patterns: Iterable[str], excluded: Iterable[str], manifest: str) -> list[Path]:
    """Return the folders that match the patterns and contain a manifest."""

    def expand(globs: Iterable[str]) -> set[Path]:
        return {path for member in globs for path in root.glob(member.removeprefix("./").rstrip("/"))}

    return [member for member in sorted(expand(patterns) - expand(excluded)) if (member / manifest).is_file()]
