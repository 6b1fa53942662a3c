"""A client for one function of the test environment."""

from dataclasses import dataclass
from typing import Any
from urllib.error import HTTPError

from tests.node.environment import DEPLOYER, IDS, Environment
from tests.support.waiting import eventually

DOMAIN = "fn.example.com"
API_HOST = "lambda.example.org"
TENANT = "tp"
"""The tenant of the events and CLI commands that `Environment` sends."""
SECONDS = 420
"""The time for a build and a rollout on a busy machine."""


@dataclass(frozen=True)
class Function:
    environment: Environment
    name: str
    tenant: str = TENANT

    def submit(self, code: str, requirements: str = "", **sections: Any) -> None:
        """Start a deployment of Python code, with more sections of the specification."""
        inline = {"code": code, **({"dependencies": requirements} if requirements else {})}
        spec = {"source": {"type": "inline", "inline": inline}, "runtime": {"language": "python"}, **sections}
        self.send("command.function.deploy", spec=spec)

    def deploy(self, code: str, requirements: str = "", **sections: Any) -> None:
        """Deploy the first revision, and wait until it has all traffic."""
        self.submit(code, requirements, **sections)
        self.wait_for_revision(1)

    def send(self, event_type: str, **data: Any) -> dict[str, Any]:
        """Send an `io.knative.lambda` event about the function, and return the response."""
        url, subject = self.environment.relay.target, f"{self.tenant}/{self.name}"
        try:
            return self.environment.post(url, event_type, subject, data, prefix="io.knative.lambda")
        except HTTPError as error:
            with error:
                raise AssertionError(f"{event_type} got {error.code}: {error.read().decode()}") from None

    def invoke(self, **payload: Any) -> Any:
        """Invoke the function synchronously, and return the handler's result."""
        return self.send("invoke.sync", payload=payload)["result"]["body"]

    def describe(self) -> dict[str, Any]:
        return self.environment.read(f"/functions/{self.tenant}/{self.name}")

    def wait_for_revision(self, revision: int) -> None:
        """Wait until a revision has all traffic."""

        def has_all_traffic() -> bool:
            status = self.describe()
            return (status["revision"], status["phase"], status["rollout"]) == (revision, "ready", None)

        try:
            eventually(has_all_traffic, SECONDS)
        except AssertionError:
            raise AssertionError(f"revision {revision} did not become ready: {self.describe()}") from None

    def list_runs(self) -> list[dict[str, Any]]:
        """Return the function's runs, including its recent successful invocations, with their results."""
        runs = self.environment.read(f"/runs?third_party_id={self.tenant}&parser_id={self.name}&all=true")[
            "runs"
        ]
        return [self.environment.read(f"/runs/{run['id']}", token=DEPLOYER) for run in runs]

    def list_objects(self, api: str, plural: str) -> list[dict[str, Any]]:
        """Return the Kubernetes objects of a kind that have the function's label."""
        return self.environment.get(f"{api}/namespaces/{{}}/{plural}?labelSelector={IDS}%3D{self.name}")[
            "items"
        ]

    def delete(self) -> None:
        """Delete the function, and wait until Knative has removed its Service."""
        self.send("command.service.delete")
        eventually(lambda: not self.list_objects("/apis/serving.knative.dev/v1", "services"), SECONDS)
