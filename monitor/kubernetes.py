"""Requests to the Kubernetes API: the monitor's own pod, the log of a container, and a Job's annotations."""

import contextlib
import http.client
import json
from pathlib import Path
from typing import Any
from urllib.parse import urlencode, urlsplit

from kn_common.tls import create_client_context
from monitor.build_log import READ_BYTES, READ_LINES, search_window

TIMEOUT_SECONDS = 10.0
MAX_POD_BYTES = 4 * 1024 * 1024
_CHUNK_BYTES = 16 * 1024


class ApiUnavailable(Exception):
    """The API server did not respond correctly. The request can be retried."""


class PodGone(Exception):
    """The pod does not exist."""


class PodReader:
    """Reads a pod over one persistent connection."""

    def __init__(self, api_url: str, *, namespace: str, name: str, token_file: str, ca_file: str) -> None:
        self._path = f"/api/v1/namespaces/{namespace}/pods/{name}"
        self._token_file = token_file
        self._connection = _connection(api_url, ca_file)

    def pod(self) -> dict[str, Any]:
        """Return the pod. Raises PodGone or ApiUnavailable."""
        response = self._get(self._path)
        try:
            pod = json.loads(response.read(MAX_POD_BYTES))
        except (OSError, http.client.HTTPException, ValueError) as error:
            self._connection.close()
            raise ApiUnavailable(f"the response cannot be read: {error}") from error
        if not isinstance(pod, dict):
            raise ApiUnavailable("the response is not a pod")
        return pod

    def log(self, container: str) -> str:
        """Return the end of the container's log. Raises PodGone or ApiUnavailable."""
        query = urlencode({"container": container, "tailLines": READ_LINES})
        response = self._get(f"{self._path}/log?{query}")
        buffer = b""
        try:
            while chunk := response.read(_CHUNK_BYTES):
                buffer += chunk
                if len(buffer) > 2 * READ_BYTES:
                    buffer = search_window(buffer)
        except (OSError, http.client.HTTPException) as error:
            self._connection.close()
            raise ApiUnavailable(f"the log cannot be read: {error}") from error
        return search_window(buffer).decode("utf-8", "replace")

    def log_head(self, container: str, limit: int) -> str:
        """Return the first `limit` bytes of the container's log. Raises PodGone or ApiUnavailable."""
        query = urlencode({"container": container, "limitBytes": limit})
        response = self._get(f"{self._path}/log?{query}")
        try:
            return response.read(limit).decode("utf-8", "replace")
        except (OSError, http.client.HTTPException) as error:
            raise ApiUnavailable(f"the log cannot be read: {error}") from error
        finally:
            self._connection.close()  # A server may send more than the limit; the rest is not read.

    def close(self) -> None:
        """Close the connection."""
        self._connection.close()

    def _get(self, target: str) -> http.client.HTTPResponse:
        try:
            self._connection.request("GET", target, headers=_authorization(self._token_file))
            response = self._connection.getresponse()
        except (OSError, http.client.HTTPException) as error:
            self._connection.close()
            raise ApiUnavailable(f"{type(error).__name__}: {error}") from error
        if response.status == 200:
            return response
        self._connection.close()
        if response.status == 404:
            raise PodGone
        raise ApiUnavailable(f"the API server returned {response.status} {response.reason}")


def annotate_job(
    api_url: str, annotations: dict[str, str], *, namespace: str, name: str, token_file: str, ca_file: str
) -> None:
    """Add annotations to a Job. Raises ApiUnavailable."""
    path = f"/apis/batch/v1/namespaces/{namespace}/jobs/{name}"
    headers = {**_authorization(token_file), "Content-Type": "application/merge-patch+json"}
    with contextlib.closing(_connection(api_url, ca_file)) as connection:
        try:
            connection.request("PATCH", path, json.dumps({"metadata": {"annotations": annotations}}), headers)
            response = connection.getresponse()
        except (OSError, http.client.HTTPException) as error:
            raise ApiUnavailable(f"{type(error).__name__}: {error}") from error
        if response.status != 200:
            raise ApiUnavailable(f"the API server returned {response.status} {response.reason}")


def _authorization(token_file: str) -> dict[str, str]:
    return {"Authorization": f"Bearer {Path(token_file).read_text().strip()}"} if token_file else {}


def _connection(url: str, ca_file: str) -> http.client.HTTPConnection:
    parts = urlsplit(url)
    host = parts.hostname or ""
    if parts.scheme == "http":
        return http.client.HTTPConnection(host, parts.port, timeout=TIMEOUT_SECONDS)
    context = create_client_context(ca_file or None)
    return http.client.HTTPSConnection(host, parts.port, timeout=TIMEOUT_SECONDS, context=context)
