"""Loads the API server address and credentials from a kubeconfig or a service account.

The `kubernetes` package handles KUBECONFIG lists, exec plugins, OIDC and certificates in temporary files. It
is imported on first use, because the import costs 0.2 s and 20 MB. This module returns a `Connection` with
plain values, a TLS context, and a function that returns the Authorization header for the current token.
"""

import hashlib
import json
import os
import ssl
import threading
import time
from collections.abc import Callable, Iterator, Mapping
from dataclasses import dataclass, field, replace
from pathlib import Path
from typing import Any
from urllib.parse import quote

from kn_common.kubernetes_client.proxies import proxy_for
from kn_common.tls import create_client_context

Headers = tuple[tuple[str, str], ...]

SERVICE_ACCOUNT = Path("/var/run/secrets/kubernetes.io/serviceaccount")
"""The folder with a pod's token, its namespace and the cluster's certificate authority."""

_LOADING = threading.Lock()
"""The `kubernetes` package shares a certificate's temporary file with other threads before it writes it."""

TOKEN_CACHE_SECONDS = 60.0
"""Seconds to cache a token before reading it again from its file or the `kubernetes` package.

Both sources provide a new token minutes before the old one expires.
"""


class ConfigError(Exception):
    """The configuration does not specify a usable cluster. The message gives the reason."""


@dataclass(frozen=True)
class Source:
    """The provider's cluster settings: a kubeconfig as path or text, and the context and cluster to use."""

    kubeconfig: str = ""
    context: str = ""
    cluster: str = ""
    timeout_seconds: float | None = None
    """Timeout for one request. If None, the transport's default applies."""

    def read(self) -> str:
        """Read the kubeconfig. If the result is empty, the in-cluster service account is used."""
        if is_content(self.kubeconfig):
            return self.kubeconfig
        documents = [text for text in map(_read_file, self.paths()) if text is not None]
        if self.kubeconfig and not documents:
            raise ConfigError(
                f"kubeconfig {self.kubeconfig!r} is neither a file nor a valid kubeconfig; specify a path "
                "or the contents of a kubeconfig"
            )
        return "\n---\n".join(documents)

    def paths(self) -> list[Path]:
        """Return the kubeconfig paths from the setting, $KUBECONFIG or the default, in that order.

        The default is ~/.kube/config.
        """
        listed = self.kubeconfig or os.environ.get("KUBECONFIG") or "~/.kube/config"
        names = [listed] if self.kubeconfig else listed.split(os.pathsep)
        return [Path(name).expanduser() for name in names if name]

    def key(self) -> str:
        """Return a key for this connection: a digest of the kubeconfig's text and the other settings."""
        parts = json.dumps([self.read(), self.context, self.cluster, self.timeout_seconds])
        return hashlib.sha256(parts.encode()).hexdigest()


@dataclass(kw_only=True)
class Connection:
    """Address and credentials of one API server.

    `authorization` returns the header's value, or None. It may run a plugin.
    """

    url: str
    namespace: str
    tls: ssl.SSLContext | None = None
    server_hostname: str | None = None
    proxy: str | None = None
    impersonation: Headers = ()
    timeout_seconds: float | None = None
    authorization: Callable[[], str | None] = field(default=lambda: None)


def _read_file(path: Path) -> str | None:
    """Return a file's text, or None if there is no such file."""
    try:
        return path.read_text("utf-8")
    except (FileNotFoundError, IsADirectoryError, NotADirectoryError):
        return None
    except UnicodeDecodeError:  # the `kubernetes` package reads only UTF-8, too
        raise ConfigError(f"the kubeconfig {path} is not UTF-8; save it as UTF-8") from None


def is_content(kubeconfig: str) -> bool:
    """Return whether the value is the text of a kubeconfig (YAML or JSON) and not a path."""
    return "\n" in kubeconfig or kubeconfig.lstrip().startswith("{") or "apiVersion:" in kubeconfig


def connect(source: Source) -> Connection:
    """Return the connection that the source describes.

    Reads files, and runs the exec plugin if there is one. Raises ConfigError if the configuration is
    unusable.
    """
    if source.read():
        return replace(_from_kubeconfig(source), timeout_seconds=source.timeout_seconds)
    if "KUBERNETES_SERVICE_HOST" in os.environ:
        return replace(_in_cluster(), timeout_seconds=source.timeout_seconds)
    raise ConfigError(
        "no Kubernetes cluster is configured: no kubeconfig was found in the provider configuration, "
        "$KUBECONFIG or ~/.kube/config, and this process is not running in a pod; set "
        "kubernetes:kubeconfig"
    )


def active_context(source: Source) -> str:
    """Return the name of the selected context. It is empty without a kubeconfig, as in a pod."""
    return source.context or str(_merge(source.read() or "").get("current-context") or "")


def active_cluster(source: Source) -> dict[str, Any] | None:
    """Return the selected `cluster` entry (server, certificate authority, ...), or None."""
    text = source.read()
    if not text:
        return None
    merged = _merge(text)
    context = _find_entry(merged, "contexts", source.context or merged.get("current-context")) or {}
    return _find_entry(merged, "clusters", source.cluster or context.get("context", {}).get("cluster"))


def _merge(text: str) -> dict[str, Any]:
    """Merge the YAML documents of a kubeconfig: lists are joined, the first scalar wins."""
    merged: dict[str, Any] = {}
    for document in _documents(text):
        for key, value in (document or {}).items():
            if isinstance(value, list):
                merged[key] = merged.get(key, []) + value
            elif value:
                merged.setdefault(key, value)
    return merged


def _documents(text: str) -> list[dict[str, Any] | None]:
    """Parse kubeconfig text. JSON is tried first, because it is faster than YAML."""
    import yaml

    try:
        return [json.loads(text)]
    except ValueError:
        pass
    try:
        return list(yaml.safe_load_all(text))
    except yaml.YAMLError as error:
        raise ConfigError(f"the kubeconfig is neither YAML nor JSON: {error}") from error


def _find_entry(config: dict[str, Any], section: str, name: str | None) -> dict[str, Any] | None:
    """Return an entry of a section by name: a whole context, or the `cluster` part of a cluster."""
    for entry in config.get(section, []):
        if entry.get("name") == name:
            return entry["cluster"] if section == "clusters" else entry  # type: ignore[no-any-return]
    return None


def _from_kubeconfig(source: Source) -> Connection:
    from kubernetes.client import Configuration
    from kubernetes.config import ConfigException, kube_config
    from yaml import YAMLError

    package: Any = kube_config
    try:
        if is_content(source.kubeconfig):
            merged_config = _merge(source.read())
            loader = package.KubeConfigLoader(
                merged_config, source.context or None, config_base_path=os.getcwd()
            )
        else:
            files = package.KubeConfigMerger(os.pathsep.join(map(str, source.paths())))
            loader = package.KubeConfigLoader(files.config, source.context or None)
        namespace = loader.current_context["context"].get("namespace") or "default"
        if source.cluster:
            # The package has a parameter for the context, but none for the cluster.
            loader._cluster = loader._config["clusters"].get_with_name(source.cluster)["cluster"]
        user = loader._user.value if loader._user else {}
        _require_supported_auth(user)
        configuration = Configuration()
        with _LOADING:
            loader.load_and_set(configuration)
        proxy = proxy_for(configuration.host, loader._cluster.safe_get("proxy-url"))
        impersonation_headers = impersonation(user)
    # The package reads the files itself, in the system's encoding.
    except (ConfigException, YAMLError, ValueError) as error:
        raise ConfigError(f"invalid kubeconfig: {error}") from error
    return replace(_connection(configuration, namespace), proxy=proxy, impersonation=impersonation_headers)


def _require_supported_auth(user: Mapping[str, Any]) -> None:
    """Raise ValueError for an auth provider that the package would silently ignore."""
    provider = (user.get("auth-provider") or {}).get("name")
    if provider not in (None, "gcp", "oidc"):
        raise ValueError(
            f"auth-provider {provider!r} is not supported; use the exec plugin that replaces it in kubectl"
        )


def _connection(configuration: Any, namespace: str) -> Connection:
    """Convert the package's Configuration. Its hook renews tokens five minutes before they expire."""
    # Cached, because the package reads the whole environment on every call. That takes a sixth of the request
    # time.
    header = RotatingHeader(lambda: configuration.get_api_key_with_prefix("BearerToken"))
    return Connection(
        url=configuration.host,
        namespace=namespace,
        tls=_tls(configuration) if configuration.host.startswith("https") else None,
        server_hostname=getattr(configuration, "tls_server_name", None),
        authorization=header,
    )


def _tls(configuration: Any) -> ssl.SSLContext:
    if configuration.verify_ssl:
        context = create_client_context(configuration.ssl_ca_cert)
    else:
        # The default context would load all of the system's root certificates, which is slow.
        context = ssl.SSLContext(ssl.PROTOCOL_TLS_CLIENT)
        context.check_hostname, context.verify_mode = False, ssl.CERT_NONE
    if configuration.cert_file:
        context.load_cert_chain(configuration.cert_file, configuration.key_file)
    return context


def _in_cluster(folder: Path | None = None) -> Connection:
    """Return the connection of a pod's service account."""
    folder = folder or SERVICE_ACCOUNT
    host, port = os.environ["KUBERNETES_SERVICE_HOST"], os.environ.get("KUBERNETES_SERVICE_PORT", "443")
    try:
        tls = create_client_context(folder / "ca.crt")
        namespace = (folder / "namespace").read_text().strip()
    except OSError as error:
        raise ConfigError(
            f"this pod has no service account files ({error}); see automountServiceAccountToken"
        ) from error
    return Connection(
        url=f"https://{f'[{host}]' if ':' in host else host}:{port}",
        namespace=namespace,
        tls=tls,
        authorization=RotatingHeader(lambda: f"Bearer {(folder / 'token').read_text().strip()}"),
    )


class RotatingHeader:
    """An Authorization header that changes over time.

    `fetch` returns the current header, or None. Only one thread calls it at a time.
    """

    def __init__(self, fetch: Callable[[], str | None], life_seconds: float = TOKEN_CACHE_SECONDS) -> None:
        self._fetch = fetch
        self._ttl = life_seconds
        self._lock = threading.Lock()
        self._value: str | None = None
        self._fetched_at = float("-inf")

    def __call__(self) -> str | None:
        """Return the header. It is read again once the cached one has expired."""
        with self._lock:
            if time.monotonic() - self._fetched_at > self._ttl:
                self._value, self._fetched_at = self._fetch(), time.monotonic()
            return self._value


def impersonation(user: Mapping[str, Any]) -> Headers:
    """Return the headers for `as`, `as-uid`, `as-groups` and `as-user-extra` of a kubeconfig's user.

    Raises ValueError if uid, groups or extra are set without `as`.
    """
    headers = tuple(_headers(user))
    if headers and not user.get("as"):
        raise ValueError("impersonating a uid, groups or extra fields also requires `as`")
    return headers


def _headers(user: Mapping[str, Any]) -> Iterator[tuple[str, str]]:
    for key, header in (("as", "Impersonate-User"), ("as-uid", "Impersonate-Uid")):
        if value := user.get(key):
            yield header, str(value)
    for group in user.get("as-groups") or ():
        yield "Impersonate-Group", str(group)
    for key, values in (user.get("as-user-extra") or {}).items():
        for value in values:
            yield f"Impersonate-Extra-{quote(key, safe='')}", str(value)
