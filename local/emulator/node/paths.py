"""Translates paths in a container's command and environment, in place of a mount namespace.

Local containers are processes that see the host's files. Each path in a command, argument or variable that
refers to a volume or the image is therefore replaced by the host path. Paths in a program's code cannot be
translated. Pure, except for checks that a file exists.
"""

import os
import re
from collections.abc import Mapping
from pathlib import Path

_PATH = re.compile(r"(?:(?<![A-Za-z0-9._~/-])|(?<=://))/(?!/)[^\s:;,=\"'<>|&()]*")
"""An absolute path in a longer string: after `=`, `:`, a quote or `://`, but not inside a word."""
_LIST_SEPARATOR = re.compile(r":(?!//)")


class PathMap:
    """Maps container paths to host paths.

    `mounts` maps absolute container paths to host paths. `rootfs` is the image's `/`.
    """

    def __init__(self, mounts: Mapping[str, Path], rootfs: Path) -> None:
        trimmed = {path.rstrip("/"): real for path, real in mounts.items()}
        self._mounts = sorted(trimmed.items(), key=lambda mount: len(mount[0]), reverse=True)
        self._rootfs = rootfs

    def translate(self, text: str) -> str:
        """Replace every known path in a string from the pod spec. The rest is unchanged."""
        if "/" not in text:
            return text
        return _PATH.sub(lambda match: _keep_trailing_slash(match[0], self.locate(match[0])), text)

    def translate_image(self, text: str) -> str:
        """Replace every known path in a string from the image's configuration.

        Images that represent host programs contain host paths, which may look like volume paths.
        """
        if "/" not in text:
            return text
        return ":".join(map(self._translate_list_entry, _LIST_SEPARATOR.split(text)))

    def locate(self, path: str) -> Path | None:
        """Return the host path of an absolute path, or None if it is not in a volume or the image."""
        return self._in_volume(path) or self._in_image(path)

    def _translate_list_entry(self, entry: str) -> str:
        if os.path.isabs(entry) and os.path.exists(entry):  # `_PATH` would end a host path at a space.
            return self._locate_image(entry)
        return _PATH.sub(lambda match: self._locate_image(match[0]), entry)

    def _locate_image(self, path: str) -> str:
        is_mount = any(path == mount for mount, _ in self._mounts)
        if not is_mount and (image_path := self._in_image(path)) is not None:
            return _keep_trailing_slash(path, image_path)
        return (
            path
            if not is_mount and os.path.exists(path)
            else _keep_trailing_slash(path, self._in_volume(path))
        )

    def _in_volume(self, path: str) -> Path | None:
        for mount, real in self._mounts:
            if path == mount or path.startswith(f"{mount}/"):
                return Path(f"{real}{path[len(mount) :]}")
        return None

    def _in_image(self, path: str) -> Path | None:
        if path.startswith("//") or not path.strip("/"):
            return None
        candidate = self._rootfs / path.lstrip("/")
        return candidate if candidate.exists() else None


def _keep_trailing_slash(path: str, real: Path | None) -> str:
    """Return the host path as a string, and keep the original's trailing slash."""
    if real is None:
        return path
    return f"{real}/" if path.endswith("/") else str(real)
