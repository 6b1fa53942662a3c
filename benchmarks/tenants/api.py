"""The requests that both tenants send."""

import hashlib
import io
import json
import tarfile
import uuid
from collections.abc import AsyncIterator, Mapping
from dataclasses import dataclass
from typing import Any, Final

import aiohttp

DEPLOY: Final = "io.knative.lambda.command.function.deploy"
INVOKE: Final = "io.knative.lambda.invoke.sync"
INVOKE_ASYNC: Final = "io.knative.lambda.invoke.async"
CUSTOM_EVENT: Final = "order.paid"


@dataclass(frozen=True)
class Request:
    """One request to the control plane."""

    method: str
    path: str
    body: bytes | AsyncIterator[bytes] | None = None
    headers: Mapping[str, str] | None = None


def connect(url: str, token: str, timeout_seconds: float | None) -> aiohttp.ClientSession:
    """Return a client that sends a token, and opens as many connections as it needs."""
    return aiohttp.ClientSession(
        url,
        headers={"Authorization": f"Bearer {token}"},
        connector=aiohttp.TCPConnector(limit=0),
        timeout=aiohttp.ClientTimeout(total=timeout_seconds),
    )


async def send(http: aiohttp.ClientSession, request: Request) -> tuple[int, bytes]:
    """Return the status and body of the response. The status is 0 if the request failed or timed out."""
    try:
        async with http.request(
            request.method, request.path, data=request.body, headers=request.headers
        ) as response:
            return response.status, await response.read()
    except (aiohttp.ClientError, TimeoutError) as error:
        return 0, repr(error).encode()


def event(event_type: str, subject: str, data: bytes = b'{"payload": {}}') -> Request:
    """Return the request for an event with a new ID."""
    attributes = {"specversion": "1.0", "id": str(uuid.uuid4()), "source": "bench"}
    attributes |= {"type": event_type, "subject": subject}
    headers = {f"ce-{name}": value for name, value in attributes.items()}
    return Request("POST", "/events", data, headers | {"content-type": "application/json"})


def deployment(function: str, spec: Mapping[str, Any]) -> Request:
    """Return the request that deploys a function."""
    tenant, name = function.split("/")
    data = {"metadata": {"namespace": tenant, "name": name}, "spec": spec}
    return event(DEPLOY, function, json.dumps(data).encode())


def upload(function: str) -> Request:
    """Return the request that uploads a small archive with new content."""
    buffer, code = io.BytesIO(), f"# {uuid.uuid4()}\n".encode()
    with tarfile.open(fileobj=buffer, mode="w:gz") as archive:
        member = tarfile.TarInfo("parser.py")
        member.size = len(code)
        archive.addfile(member, io.BytesIO(code))
    body = buffer.getvalue()
    return Request("PUT", f"/functions/{function}/code/{hashlib.sha256(body).hexdigest()}", body)
