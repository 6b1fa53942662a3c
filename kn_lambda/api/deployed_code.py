"""Downloads a function's deployed code from the control plane."""

import io
import posixpath
import tarfile
from collections.abc import Collection

from automation.api_types.functions import FunctionJson
from kn_lambda.api.client import Service
from kn_lambda.api.transport import function_path


def download_archive(service: Service, name: str, revision: int) -> tarfile.TarFile | None:
    """Download a revision's code, or return None if it is no longer stored. Raises CommandError."""
    response = service.request("GET", function_path(name, "revisions", revision, "code"), accept=(404,))
    try:
        return None if response.status == 404 else tarfile.open(fileobj=io.BytesIO(response.body))
    except tarfile.ReadError:
        raise response.unexpected_error("an archive") from None


def list_deployed_files(service: Service, name: str, function: FunctionJson | None) -> Collection[str]:
    """Return the file paths of the newest revision that became ready, relative to its folder."""
    revisions = function.get("revisions", ()) if function else ()
    running = next(
        (revision for revision in revisions if revision.get("ready_at") and not revision.get("failure")), None
    )
    archive = download_archive(service, name, running["revision"]) if running else None
    if archive is None:
        return ()
    from automation.source.monorepos import FOLDER_FILE

    with archive:
        names = archive.getnames()
        marker = archive.extractfile(FOLDER_FILE) if FOLDER_FILE in names else None
        folder = marker.read().decode().strip() if marker else ""
    return {posixpath.relpath(path, folder or ".") for path in names}
