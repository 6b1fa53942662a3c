"""A client for the local platform that uploads code, sends events and reads objects.

It uses only public protocols: S3, CloudEvents over HTTP and the Kubernetes REST API.
"""

import asyncio
import base64
import contextlib
import datetime
import html
import json
import re
import uuid
from collections.abc import Mapping
from pathlib import Path
from types import TracebackType
from typing import Any, Self
from urllib.parse import quote

import aiohttp

from components import naming
from kn_lambda.api.client import Service
from kn_lambda.config.local_platforms import TOKEN
from kn_lambda.config.settings import Settings
from kn_lambda.project.project_files import list_files
from local import stack_configuration
from local.emulator.addresses import ACCESS_KEY, NAMESPACE, SOURCE_BUCKET, Addresses, provide_storage_key

TENANT = "demo"
"""The tenant of the examples."""
TENANT_LABEL = "build.notifi.network/third-party-id"
FUNCTION_LABEL = "build.notifi.network/parser-id"
JOBS = f"/apis/batch/v1/namespaces/{NAMESPACE}/jobs"
SERVICES = f"/apis/serving.knative.dev/v1/namespaces/{NAMESPACE}/services"
TRIGGERS = f"/apis/eventing.knative.dev/v1/namespaces/{NAMESPACE}/triggers"
_BUILDS = "app.kubernetes.io/component=build"


class ClientError(Exception):
    """An error response from the platform. The message includes the response body."""


def presign(addresses: Addresses, method: str, path: str) -> str:
    """Return a signed URL for a request to a path in the source bucket."""
    from botocore.auth import S3SigV4QueryAuth
    from botocore.awsrequest import AWSRequest
    from botocore.credentials import Credentials

    request = AWSRequest(method, f"{addresses.storage}/{SOURCE_BUCKET}{path}")
    credentials = Credentials(ACCESS_KEY, provide_storage_key(Path(addresses.data)))
    S3SigV4QueryAuth(credentials, "s3", "us-west-2").add_auth(request)
    return str(request.url)


class Client:
    """A connection to a platform; an async context manager."""

    def __init__(self, addresses: Addresses, token: str) -> None:
        self.addresses = addresses
        self._token = token
        self._http: aiohttp.ClientSession | None = None

    async def __aenter__(self) -> Self:
        """Open the connection pool."""
        self._http = aiohttp.ClientSession(timeout=aiohttp.ClientTimeout(total=None, connect=5))
        return self

    async def __aexit__(
        self, kind: type[BaseException] | None, error: BaseException | None, trace: TracebackType | None
    ) -> None:
        """Close the connection pool."""
        assert self._http is not None
        await self._http.close()

    async def _request(self, method: str, url: str, **options: Any) -> bytes:
        assert self._http is not None, "use the client as an async context manager"
        async with self._http.request(method, url, **options) as response:
            body = await response.read()
        if response.status >= 300:
            raise ClientError(
                f"{method} {url} returned {response.status}: {body[:500].decode(errors='replace')}"
            )
        return body

    def connect_service(self) -> Service:
        """Return the CLI's client for this platform, whatever the user's contexts and variables select."""
        cluster = {"api": self.addresses.api, "kubeconfig": str(self.addresses.kubeconfig)}
        return Service(Settings(server=self.addresses.service, token=self._read_api_token(), cluster=cluster))

    def _read_api_token(self) -> str:
        return Path(self.addresses.data, TOKEN).read_text().strip()

    async def put_code(self, folder: Path, parser_id: str) -> int:
        """Mirror a folder to the function's default location, where `build.start` looks for its code.

        Returns the number of files. Raises CommandError if the folder is not a function.
        """
        prefix = source_prefix(parser_id)
        keys = {prefix + path: file for path, file in list_files(folder).items()}
        for stale in await self._list_keys(prefix) - keys.keys():
            await self._request("DELETE", presign(self.addresses, "DELETE", f"/{quote(stale)}"))
        for key, file in keys.items():
            await self._request(
                "PUT", presign(self.addresses, "PUT", f"/{quote(key)}"), data=file.read_bytes()
            )
        return len(keys)

    async def _list_keys(self, prefix: str) -> set[str]:
        body = await self._request(
            "GET", presign(self.addresses, "GET", f"?list-type=2&prefix={quote(prefix)}")
        )
        return {html.unescape(key) for key in re.findall("<Key>(.*?)</Key>", body.decode())}

    async def send(
        self,
        type: str,
        *,
        third_party_id: str,
        parser_id: str,
        data: Mapping[str, Any],
        correlation_id: str | None = None,
    ) -> str:
        """Send an event to the Broker and return its ID. The event is stored when this returns."""
        event_id = str(uuid.uuid4())
        headers = {
            "Ce-Specversion": "1.0",
            "Ce-Id": event_id,
            "Ce-Type": type,
            "Ce-Source": f"network.notifi.{third_party_id}",
            "Ce-Subject": parser_id,
            "Ce-Time": datetime.datetime.now(datetime.UTC).isoformat().replace("+00:00", "Z"),
            "Ce-Correlationid": correlation_id or event_id,
            "Content-Type": "application/json",
        }
        await self._request("POST", self.addresses.broker, data=json.dumps(data), headers=headers)
        return event_id

    async def api(self, method: str, path: str, body: Mapping[str, Any] | None = None) -> dict[str, Any]:
        """Call the Kubernetes API. `path` is everything after the host."""
        headers = {"Authorization": f"Bearer {self._token}"}
        content = await self._request(method, self.addresses.api + path, json=body, headers=headers)
        parsed: dict[str, Any] = json.loads(content)
        return parsed

    async def function(self, third_party_id: str, parser_id: str) -> dict[str, Any]:
        """Return a function's record from the control plane, or an empty dict if it does not exist."""
        assert self._http is not None
        url = f"{self.addresses.service}/functions/{third_party_id}/{parser_id}"
        headers = {"Authorization": f"Bearer {self._read_api_token()}"}
        async with self._http.get(url, headers=headers) as response:
            body: dict[str, Any] = await response.json()
        if response.status not in (200, 404):
            raise ClientError(f"GET {url} returned {response.status}: {body}")
        return body if response.status == 200 else {}

    async def is_building(self) -> bool:
        """Return whether any build is running or pending."""
        jobs = (await self.api("GET", f"{JOBS}?labelSelector={quote(_BUILDS)}"))["items"]
        condition_types = (
            {condition["type"] for condition in job.get("status", {}).get("conditions", ())} for job in jobs
        )
        return any(types.isdisjoint({"Complete", "Failed"}) for types in condition_types)

    async def dead_letters(self, parser_id: str, event_id: str = "") -> list[str]:
        """Return the reasons for a function's dead letters, oldest first."""
        letters = json.loads(await self._request("GET", f"{self.addresses.eventing}/dead-letters"))
        events = [letter["event"] for letter in letters]
        return [
            _dead_letter_reason(event)
            for event in events
            if event.get("subject") == parser_id and event_id in ("", event["id"])
        ]

    async def wait_until_deleted(self, path: str, labels: str) -> None:
        """Wait until the collection has no objects with these labels."""
        while (await self.api("GET", f"{path}?labelSelector={quote(labels)}"))["items"]:
            await asyncio.sleep(0.02)


def source_prefix(parser_id: str) -> str:
    """Return the folder from which the platform builds a function of the default tenant."""
    if stack_configuration.load().builds_shared_code:
        return naming.source_prefix(parser_id)
    return naming.own_source_prefix(TENANT, parser_id)


def selector(third_party_id: str, parser_id: str) -> str:
    """Return the label selector for all objects of a function."""
    return f"{TENANT_LABEL}={third_party_id},{FUNCTION_LABEL}={parser_id}"


def _dead_letter_reason(event: Mapping[str, Any]) -> str:
    """Return the reason for a dead letter, taken from the subscriber's response."""
    message = base64.b64decode(event.get("knativeerrordata", "")).decode(errors="replace")
    # The message of the JSON response. It may be truncated or missing.
    match = re.search(r'"(?:error|message)": ?("(?:[^"\\]|\\.)*")', message)
    with contextlib.suppress(ValueError):
        message = json.loads(match[1], strict=False) if match else message
    return f"{event['type']} failed with {event.get('knativeerrorcode', 'no response')}: {message}"
