"""The code that a function runs with, as the service keeps it."""

import io
import posixpath
import tarfile
from collections.abc import Collection, Mapping
from typing import Any

from kn_lambda.client import Service, function_path


def archive_of(service: Service, name: str, revision: int) -> tarfile.TarFile | None:
    """Return the code of a revision; None if it is not kept. Raises CommandError."""
    answer = service.ask("GET", function_path(name, "revisions", revision, "code"), accept=(404,))
    try:
        return None if answer.status == 404 else tarfile.open(fileobj=io.BytesIO(answer.body))
    except tarfile.ReadError:
        raise answer.unexpected("an archive") from None


def files_of(service: Service, name: str, function: Mapping[str, Any]) -> Collection[str]:
    """Return the paths of the files that a function has, relative to its folder.

    They are those of the newest revision that became ready.
    """
    revisions = function.get("revisions", ())
    running = next((one for one in revisions if one.get("ready_at") and not one.get("failure")), None)
    archive = archive_of(service, name, running["revision"]) if running else None
    if archive is None:
        return ()
    from automation.source.monorepos import FOLDER_FILE

    with archive:
        names = archive.getnames()
        place = archive.extractfile(FOLDER_FILE) if FOLDER_FILE in names else None
        folder = place.read().decode().strip() if place else ""
    return {posixpath.relpath(path, folder or ".") for path in names}
