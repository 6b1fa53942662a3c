"""Downloads a function's deployed code from the control plane."""

import io
import tarfile

from kn_lambda.api.client import Service
from kn_lambda.api.transport import function_path


def download_archive(service: Service, name: str, revision: int) -> tarfile.TarFile | None:
    """Download a revision's code, or return None if it is no longer stored. Raises CommandError."""
    response = service.request("GET", function_path(name, "revisions", revision, "code"), accept=(404,))
    try:
        return None if response.status == 404 else tarfile.open(fileobj=io.BytesIO(response.body))
    except tarfile.ReadError:
        raise response.unexpected_error("an archive") from None
