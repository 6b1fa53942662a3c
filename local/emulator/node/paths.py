"""Translates paths in a container's command and environment, in place of a mount namespace.

Containers here are processes that see the machine's own files. Each path in a command, an argument or a
variable that is in a volume or in the image is therefore replaced by the real one. Paths that are written in
a program's code cannot be translated. Pure, except for checks whether a file exists.
"""

import os
import re
from collections.abc import Mapping
from pathlib import Path

_PATH = re.compile(r"(?:(?<![A-Za-z0-9._~/-])|(?<=://))/(?!/)[^\s:;,=\"'<>|&()]*")
"""An absolute path inside a longer text: after `=`, `:`, a quote or `://`, but not inside a word."""


class PathMap:
    """Maps a container's paths to those of this machine.

    `mounts` are absolute paths in the container and the real ones; `rootfs` is the image's `/`.
    """

    def __init__(self, mounts: Mapping[str, Path], rootfs: Path) -> None:
        trimmed = {path.rstrip("/"): real for path, real in mounts.items()}
        self._mounts = sorted(trimmed.items(), key=lambda mount: len(mount[0]), reverse=True)
        self._rootfs = rootfs

    def translate(self, text: str) -> str:
        """Return a text of the pod spec with every known path replaced; all else stays as it is."""
        if "/" not in text:
            return text
        return _PATH.sub(lambda match: _keep_trailing_slash(match[0], self.locate(match[0])), text)

    def translate_image(self, text: str) -> str:
        """Return a text of the image's configuration with every known path replaced.

        Images that stand for programs of this machine name real paths, which may look like ones of a volume.
        """
        if "/" not in text:
            return text
        return _PATH.sub(lambda match: self._locate_image(match[0]), text)

    def locate(self, path: str) -> Path | None:
        """Return the real path of an absolute one; None if it is in no volume and not in the image."""
        return self._in_volume(path) or self._in_image(path)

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
    """Return the real path as text, with the slash at its end that the original has."""
    if real is None:
        return path
    return f"{real}/" if path.endswith("/") else str(real)
