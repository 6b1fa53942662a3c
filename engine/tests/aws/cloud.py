"""An emulated AWS account (moto's server) that records the provider's requests."""

import functools
import json
import urllib.request
from collections.abc import Callable, Iterator
from contextlib import contextmanager
from pathlib import Path
from typing import Any

import boto3
import pulumi
from botocore.client import BaseClient

from engine import Engine, FileBackend, StackRef
from engine.aws import AwsProviders
from engine.aws.config import SERVICES
from engine.tests.aws import stubs
from engine.tests.aws.stubs import client_error
from tests.support import salts

REGION = "eu-west-1"
READS = ("get_", "list_", "head_", "describe_", "batch_get_")
STACK = StackRef("proj", "dev")

Program = Callable[[], None]


class Cloud:
    """The emulated AWS, empty at first, and an engine whose stacks live in it."""

    def __init__(self, address: str, providers: AwsProviders, folder: Path, monkeypatch: Any) -> None:
        self.address = address
        self.requests: list[tuple[str, dict[str, Any]]] = []
        """Operation and parameters of every request of the provider, in order."""
        self.faults: dict[str, Callable[[dict[str, Any]], None]] = {}
        """By operation: called with the parameters before a request; what it raises fails the call."""
        self.answers: dict[str, Callable[[dict[str, Any]], dict[str, Any]]] = stubs.handlers()
        """Stubbed responses by operation, for features that moto lacks."""
        self._watched = True
        self.providers = providers
        self.engine = Engine(
            FileBackend(folder / "state"), {"aws": self.providers}, passphrase="x", salt=salts.record("x")
        )
        self._watch(monkeypatch)
        reset = urllib.request.Request(f"{address}/moto-api/reset", method="POST")
        urllib.request.urlopen(reset).close()

    @property
    def config(self) -> dict[str, str]:
        """The stack configuration that points to the emulator."""
        endpoints = [dict.fromkeys(SERVICES, self.address)]
        return {
            "aws:region": REGION,
            "aws:accessKey": "key-of-the-tests",
            "aws:secretKey": "secret-of-the-tests",
            "aws:s3UsePathStyle": "true",
            "aws:skipCredentialsValidation": "true",
            "aws:endpoints": json.dumps(endpoints),
        }

    def client(self, service: str) -> Any:
        """A client of the test's own, whose requests are not recorded and never fail."""
        return _client(service, self.address)

    def call(self, service: str, operation: str, **parameters: Any) -> Any:
        """Calls the emulated AWS directly, without recording the request."""
        with self.unwatched():
            return getattr(self.client(service), operation)(**parameters)

    def up(self, program: Program, **config: str) -> Any:
        """Clears the recorded requests and updates the stack.

        Pass configuration as `aws_region="..."`.
        """
        self.requests.clear()
        extra = {key.replace("_", ":", 1): value for key, value in config.items()}
        return self.engine.up(STACK, program, config={**self.config, **extra})

    def preview(self, program: Program) -> Any:
        self.requests.clear()
        return self.engine.preview(STACK, program, config=self.config)

    def refresh(self) -> Any:
        self.requests.clear()
        return self.engine.refresh(STACK)

    def destroy(self) -> Any:
        self.requests.clear()
        return self.engine.destroy(STACK)

    @property
    def writes(self) -> list[str]:
        """The operations that change something, in order."""
        return [name for name, _ in self.requests if not name.startswith(READS)]

    def state(self, name: str) -> dict[str, Any]:
        """The state record of the resource of that name."""
        deployment = self.engine.export(STACK)["deployment"]
        matches = [item for item in deployment.get("resources", ()) if item["urn"].endswith(f"::{name}")]
        assert len(matches) == 1, f"{name}: {[item['urn'] for item in deployment.get('resources', ())]}"
        return matches[0]

    @contextmanager
    def unwatched(self) -> Iterator[None]:
        self._watched = False
        try:
            yield
        finally:
            self._watched = True

    def _watch(self, monkeypatch: Any) -> None:
        real = BaseClient._make_api_call
        cloud = self

        def call(client: BaseClient, operation: str, parameters: dict[str, Any]) -> Any:
            name = {api: method for method, api in client.meta.method_to_api_mapping.items()}[operation]
            if cloud._watched:
                cloud.requests.append((name, parameters))
                cloud.faults.get(name, bool)(parameters)
            if name in cloud.answers:
                return cloud.answers[name](parameters)
            return real(client, operation, parameters)

        monkeypatch.setattr(BaseClient, "_make_api_call", call)


@functools.cache
def _client(service: str, address: str) -> Any:
    return boto3.client(
        service,
        region_name=REGION,
        endpoint_url=address,
        aws_access_key_id="x",
        aws_secret_access_key="x",
    )


class Resource(pulumi.CustomResource):
    """Any resource by its type token; `outputs` names what the program wants to read of it."""

    def __init__(
        self,
        token: str,
        name: str,
        props: dict[str, Any],
        opts: pulumi.ResourceOptions | None = None,
        outputs: tuple[str, ...] = ("arn",),
    ) -> None:
        super().__init__(token, name, {**dict.fromkeys(outputs), **props}, opts)

    def __getitem__(self, output: str) -> pulumi.Output[Any]:
        return self.__dict__[output]


def document(*statements: dict[str, Any]) -> str:
    """An IAM policy document."""
    return json.dumps({"Version": "2012-10-17", "Statement": list(statements)})


def bucket(**props: Any) -> Any:
    def program() -> None:
        Resource("aws:s3/bucket:Bucket", "it", props)

    return program


def reject_requests(cloud: Cloud, operation: str, count: int, code: str, message: str = "no") -> None:
    """Rejects the first `count` requests of an operation."""
    errors = [client_error(code, operation, message=message)] * count

    def fault(_: dict[str, Any]) -> None:
        if errors:
            raise errors.pop()

    cloud.faults[operation] = fault
