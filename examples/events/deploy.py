"""Deploys, runs and deletes a parser on the local platform, with boto3 and the CloudEvents SDK."""

import argparse
import json
import sys
import time
import urllib.error
import urllib.request
import uuid
from collections.abc import Iterator
from pathlib import Path
from typing import Any

import boto3
from botocore.config import Config
from botocore.exceptions import BotoCoreError
from cloudevents.core.bindings.http import to_binary_event
from cloudevents.core.v1.event import CloudEvent

HERE = Path(__file__).resolve().parent
TENANT = "demo"
BUCKET = "knative-lambda-local-fusion-modules-tmp"
BROKER = "knative-lambda-local/knative-lambda-broker-local"
TIMEOUT_SECONDS = 300


class Platform:
    """The platform's storage, control plane and Broker."""

    def __init__(self, folder: Path) -> None:
        addresses = json.loads((folder / "addresses.json").read_text())
        if not addresses["service"]:
            raise ConnectionError("it is still starting")
        self.api_url = addresses["service"]
        self.broker_url = f"{addresses['eventing']}/{BROKER}"
        self.authorization = {"Authorization": f"Bearer {(folder / 'api-token').read_text().strip()}"}
        # A proxy from the environment could not reach these loopback addresses.
        self.http = urllib.request.build_opener(urllib.request.ProxyHandler({}))
        self.s3 = boto3.client(
            "s3",
            endpoint_url=addresses["storage"],
            region_name="us-west-2",
            aws_access_key_id="local",
            aws_secret_access_key=(folder / "storage-key").read_text().strip(),
            config=Config(proxies={}, retries={"max_attempts": 1}),
        )

    def send(self, event: CloudEvent) -> Any:
        """Send an event to the control plane, which responds after it has recorded the change."""
        message = to_binary_event(event)
        return self._request(f"{self.api_url}/events", message.headers | self.authorization, message.body)

    def publish(self, event: CloudEvent) -> None:
        """Send an event to the Broker, which queues it for its subscriber."""
        message = to_binary_event(event)
        self._request(self.broker_url, message.headers, message.body)

    def get(self, path: str) -> Any:
        return self._request(self.api_url + path, self.authorization)

    def _request(self, url: str, headers: dict[str, str], body: bytes | None = None) -> Any:
        request = urllib.request.Request(url, body, headers)
        for _ in poll(f"{url} to accept a request"):
            try:
                with self.http.open(request, timeout=60) as response:
                    return json.loads(response.read() or "null")
            except urllib.error.HTTPError as error:
                if "Retry-After" not in error.headers:
                    sys.exit(f"error: {url} returned {error.code}: {error.read().decode()}")
                # The event keeps its ID, so the control plane applies it only once.
                time.sleep(int(error.headers["Retry-After"]))
        return None


def deploy_run_and_delete(platform: Platform, parser_id: str) -> None:
    function = {"third_party_id": TENANT, "parser_id": parser_id}
    key = f"global/parser/{parser_id}/parser.py"

    platform.s3.put_object(Bucket=BUCKET, Key=key, Body=(HERE / "parser.py").read_bytes())
    report("upload", f"s3://{BUCKET}/{key}")
    try:
        report("build.start", platform.send(create_event("build.start", parser_id, function))["message"])
        report("rollout", f"revision {wait_for_rollout(platform, parser_id)} is ready")

        event = create_event("parser.start", parser_id, {"block": 7, "transfers": [12, 30]})
        platform.publish(event)
        report("parser.start", json.dumps(event.get_data()))
        report("result", json.dumps(wait_for_result(platform, parser_id, event)))
    finally:
        reply = platform.send(create_event("service.delete", parser_id, function))
        # The deletion leaves the code in global/, which belongs to the sender.
        platform.s3.delete_object(Bucket=BUCKET, Key=key)
        report("service.delete", reply["message"])


def create_event(name: str, parser_id: str, data: dict[str, Any]) -> CloudEvent:
    """Return an event for a parser. The SDK adds a unique ID and the time."""
    attributes = {
        "type": f"network.notifi.lambda.{name}",
        "source": f"network.notifi.{TENANT}",
        "subject": parser_id,
        "datacontenttype": "application/json",
    }
    return CloudEvent(attributes, data)


def wait_for_rollout(platform: Platform, parser_id: str) -> int:
    """Return the revision once it receives events. Until then, the Broker would drop them."""
    for _ in poll("the rollout"):
        function = platform.get(f"/functions/{TENANT}/{parser_id}")
        if function["status"]["state"] == "ready":
            break
        for condition in function["status"]["conditions"]:
            if condition["level"] != "waits":
                sys.exit(f"error: {condition['line']}")
    return function["revision"]


def wait_for_result(platform: Platform, parser_id: str, event: CloudEvent) -> Any:
    """Return the parser's response to an event, from the invocation history."""
    query = f"third_party_id={TENANT}&parser_id={parser_id}&correlation_id={event.get_id()}&all=true"
    for _ in poll("the parser's result"):
        if runs := platform.get(f"/runs?{query}")["runs"]:
            break
    run = platform.get(f"/runs/{runs[0]['id']}")
    if run["state"] != "succeeded":
        sys.exit(f"error: the parser failed: {run['error']['code']}: {run['error']['message']}")
    return run["result"]


def poll(awaited: str) -> Iterator[None]:
    """Yield twice a second, and exit after the timeout."""
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while time.monotonic() < deadline:
        yield
        time.sleep(0.5)
    sys.exit(f"error: timed out after waiting {TIMEOUT_SECONDS} s for {awaited}")


def report(step: str, outcome: str) -> None:
    print(f"{step:<15} {outcome}", flush=True)  # noqa: T201


def main() -> None:
    arguments = argparse.ArgumentParser(description=__doc__)
    arguments.add_argument(
        "folder",
        nargs="?",
        type=Path,
        default=HERE.parents[1] / ".local" / "run",
        help="the folder with the platform's logs and state (default: that of `make run`)",
    )
    folder = arguments.parse_args().folder
    try:
        # With a new name, the example cannot replace or delete one of your functions.
        deploy_run_and_delete(Platform(folder), f"transfers-{uuid.uuid4().hex[:6]}")
    except (OSError, BotoCoreError) as error:
        sys.exit(
            f"error: cannot reach the local platform in {folder}: {error}\n"
            "Start it with `make run` in another terminal, and wait until it prints its addresses."
        )
    except KeyboardInterrupt:
        sys.exit(130)


if __name__ == "__main__":
    main()
