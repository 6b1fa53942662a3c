"""Lists and writes the keys of an own or shared Secret, in the cluster or through the control plane."""

import base64
import json
from argparse import Namespace
from collections.abc import Callable, Mapping
from typing import Any, Final, NamedTuple, Protocol

from automation.secrets import secret_values
from kn_lambda.api.client import Service
from kn_lambda.api.cluster import Cluster, Conflict
from kn_lambda.api.transport import build_path, function_path
from kn_lambda.errors import CommandError, Exit, UnreachableError

_MAX_ATTEMPTS: Final = 5


class SecretOwner(NamedTuple):
    """A function, or for the shared Secret, all functions of a tenant's stage."""

    tenant: str
    """The tenant ID, which includes the stage."""
    function: str = ""

    @property
    def full_name(self) -> str:
        """The function's full name. Empty for the shared Secret."""
        return f"{self.tenant}/{self.function}" if self.function else ""

    @property
    def secret_name(self) -> str:
        """The name of the Kubernetes Secret."""
        from components import naming

        if self.function:
            return naming.function_secret(self.tenant, self.function)
        return naming.shared_secret(self.tenant)

    @property
    def path(self) -> str:
        """The path of the Secret in the control plane's API."""
        if self.function:
            return function_path(self.full_name, "secrets")
        return build_path("tenants", self.tenant, "secrets")


class FunctionSecret(Protocol):
    """A Secret for functions. Methods raise CommandError. Its string form is for messages."""

    owner: SecretOwner
    name: str
    restored: Mapping[str, str]
    """The keys whose last change was rolled back, each with the time of that."""

    def list_keys(self) -> list[str]:
        """Return the keys, sorted."""

    def change(self, values: Mapping[str, str], *, restart: bool) -> dict[str, Any] | None:
        """Have the control plane store values, and return its record. None means that it cannot."""

    def write(self, values: Mapping[str, bytes | None]) -> None:
        """Set keys, or delete those whose value is None. A dry run only checks the change."""


def open_secret(args: Namespace, service: Service, owner: SecretOwner) -> FunctionSecret:
    """Return a Secret for reading and writing. Raises CommandError.

    The user's cluster account is used only on request.
    """
    if args.kube_context or args.namespace:
        return ClusterSecret(args, service, owner)
    return ServiceSecret(args, service, owner)


def fetch_keys(service: Service, owner: SecretOwner, kube_context: str = "") -> list[str]:
    """Return the keys of a Secret that a deployment may use. Raises CommandError.

    The control plane is asked first, because a user who deploys need not have access to the cluster.
    """
    flags = Namespace(kube_context=kube_context, namespace="")
    try:
        secret = ServiceSecret(flags, service, owner)
        return [key for key in secret.list_keys() if key not in secret.ended]
    except UnreachableError:
        raise
    except CommandError:
        if not (kube_context or service.settings.cluster):
            raise
    return ClusterSecret(flags, service, owner).list_keys()


def function_secret_name(name: str) -> str:
    """Return the name of a function's own Secret."""
    return SecretOwner(*name.split("/")).secret_name


def locate_secrets(args: Namespace, service: Service) -> tuple[Cluster, str, str]:
    """Return the control plane's cluster, namespace and Secrets API path. Raises CommandError."""
    location = {"context": args.kube_context} if args.kube_context else dict(service.settings.cluster)
    if not location:  # kubectl's default cluster may be a different one.
        raise CommandError(
            f"cannot determine the cluster of {service.url}: pass --kube-context NAME to this command or "
            "to `context set`",
            Exit.USAGE_ERROR,
            "to list kubeconfig contexts: kubectl config get-contexts",
        )
    namespace = args.namespace or location.get("namespace") or service.get("/whoami").get("namespace") or ""
    if not namespace:
        raise CommandError(
            "the control plane does not report its namespace; specify --namespace", Exit.USAGE_ERROR
        )
    return Cluster(location), namespace, build_path("api", "v1", "namespaces", namespace, "secrets")


class ServiceSecret:
    """A Secret that the control plane writes. See FunctionSecret."""

    def __init__(self, args: Namespace, service: Service, owner: SecretOwner) -> None:
        self.owner, self.name = owner, owner.secret_name
        self._service = service
        self._query = {"dry_run": getattr(args, "plan", False) and "true"}
        # Read first, so that a rejected token is reported before any prompt.
        response = service.request("GET", owner.path)
        self._keys: list[str] = response.json()["keys"]
        self.restored: Mapping[str, str] = response.field("restored") or {}
        self.ended: list[str] = response.field("ended") or []

    def __str__(self) -> str:
        return f"the Secret {self.name} at {self._service.url}"

    def list_keys(self) -> list[str]:
        """See FunctionSecret."""
        return self._keys

    def change(self, values: Mapping[str, str], *, restart: bool) -> dict[str, Any] | None:
        """See FunctionSecret."""
        body = json.dumps({"values": values, "restart": restart}, ensure_ascii=False).encode()
        headers = {"Content-Type": "application/json"}
        return self._service.request("POST", self.owner.path, body, query=self._query, headers=headers).json()

    def write(self, values: Mapping[str, bytes | None]) -> None:
        """See FunctionSecret."""
        headers = {"Content-Type": "application/octet-stream"}
        for key, value in values.items():
            method, path = "DELETE" if value is None else "PUT", self.owner.path + build_path(key)
            self._service.request(method, path, value, query=self._query, headers=headers)


class ClusterSecret:
    """A Secret that is written with the user's cluster account. See FunctionSecret."""

    def __init__(self, args: Namespace, service: Service, owner: SecretOwner) -> None:
        self.owner, self.name = owner, owner.secret_name
        self.restored: Mapping[str, str] = {}
        self._cluster, self._namespace, self._path = locate_secrets(args, service)
        # With a server-side dry run, the API server authorizes and validates a write without storing it.
        self._write_options = "?dryRun=All" if getattr(args, "plan", False) else ""

    def __str__(self) -> str:
        return f"the Secret {self._namespace}/{self.name} {self._cluster}"

    def list_keys(self) -> list[str]:
        """See FunctionSecret."""
        return secret_values.user_keys(self.read())

    def read(self) -> dict[str, str]:
        """Return the base64-encoded values by key."""
        return (self._cluster.request("get", f"{self._path}/{self.name}") or {}).get("data") or {}

    def change(self, values: Mapping[str, str], *, restart: bool) -> None:
        """See FunctionSecret."""

    def write(self, values: Mapping[str, bytes | None]) -> None:
        """See FunctionSecret."""
        encoded = {
            key: base64.b64encode(value).decode() for key, value in values.items() if value is not None
        }
        self.update(
            lambda data: {name: data[name] for name in secret_values.select_others(data, values)} | encoded
        )

    def update(self, edit: Callable[[dict[str, str]], dict[str, str]]) -> None:
        """Update the values, retrying on conflicts. A Secret without values is deleted."""
        for _ in range(_MAX_ATTEMPTS):
            existing: dict[str, Any] | None = self._cluster.request("get", f"{self._path}/{self.name}")
            document = existing or {
                "apiVersion": "v1",
                "kind": "Secret",
                "metadata": {"name": self.name, "labels": {"app.kubernetes.io/managed-by": "kn-lambda"}},
            }
            document["data"] = edit(document.get("data") or {})
            try:
                if existing and not document["data"]:
                    self._cluster.request("delete", f"{self._path}/{self.name}{self._write_options}")
                elif existing:
                    self._cluster.request(
                        "replace", f"{self._path}/{self.name}{self._write_options}", document
                    )
                elif document["data"]:
                    self._cluster.request("create", f"{self._path}{self._write_options}", document)
                return
            except Conflict:
                continue
        raise CommandError(f"cannot update {self} because of concurrent changes; try again", Exit.FAILED)
