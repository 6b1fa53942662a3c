"""The provider's configuration, and its client of the control plane."""

import os
import threading
from dataclasses import replace
from pathlib import Path
from typing import Any, Final
from urllib.parse import urlsplit

from engine.provider import CheckFailure, CheckResult, Properties
from engine.values.model import contains_unknown, secret, unwrap
from kn_common.kubernetes_client import progress
from kn_lambda.api.client import Service
from kn_lambda.api.proxies import normalize_url
from kn_lambda.api.responses import Response
from kn_lambda.config.settings import resolve_settings
from kn_lambda.errors import CommandError, Exit

CONFIG_KEYS: Final = ("context", "kubeContext", "server", "tenant", "token")


def check_config(config: Properties) -> CheckResult:
    """Validate the configuration, and mark the token as secret.

    No defaults are added, so that nothing from a context or the environment is stored in the state.
    """
    failures = tuple(
        CheckFailure(key, problem) for key, value in config.items() if (problem := _find_problem(key, value))
    )
    inputs = {key: secret(value) if key == "token" else value for key, value in config.items()}
    return CheckResult(inputs=inputs, failures=failures)


def _find_problem(key: str, value: Any) -> str:
    if key not in CONFIG_KEYS:
        return f"unknown configuration key {key}; allowed: {', '.join(CONFIG_KEYS)}"
    if contains_unknown(value):
        return ""
    if not isinstance(text := unwrap(value), str):
        return f"{key} must be a string, not {type(text).__name__}"
    if key != "token" and not text.strip():
        return f"{key} is empty; set or omit it"
    if key == "server":
        try:
            normalize_url(text)
        except CommandError as error:
            return error.message
        if "@" in urlsplit(text).netloc:
            return "server must not contain credentials, because it is stored in plain text; use token"
    return ""


class Connection(Service):
    """A client whose requests fail after the operation is canceled."""

    def __init__(self, config: Properties, canceled: threading.Event) -> None:
        """`config` takes the place of the CLI's flags. Raises CommandError."""
        values = unwrap(config)
        flags = {key: values.get(key) for key in ("server", "context", "token")}
        settings = resolve_settings({**flags, "third_party": values.get("tenant")}, os.environ, Path.cwd())
        # Only a resource's input selects a stage. Otherwise a changed context would replace its function.
        origins = {key: origin for key, origin in settings.origins.items() if key != "stage"}
        super().__init__(replace(settings, stage="", origins=origins), progress.report)
        self.canceled = canceled
        self.configured_tenant: str = values.get("tenant") or ""
        """The tenant in the provider's configuration. `settings` falls back to the shell and the context."""
        self.kube_context: str = values.get("kubeContext", "")

    def request(self, *args: Any, **kwargs: Any) -> Response:
        """Send a request, unless the operation is canceled. Raises CommandError."""
        if self.canceled.is_set():
            raise CommandError("the operation was canceled", Exit.INTERRUPTED)
        return super().request(*args, **kwargs)

    def fetch_namespace(self) -> str:
        """Return the Kubernetes namespace of the control plane's functions. Raises CommandError."""
        return str(self.get("/whoami").get("namespace") or "")
