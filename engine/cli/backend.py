"""Resolves a command's state backend URL and storage options."""

import json
from collections.abc import Mapping
from pathlib import Path
from typing import Any

from engine.cli.exit_codes import usage_error
from engine.cli.project import Project
from engine.state.codec import ENGINE_VERSION
from kn_common.state_storage.compression import Compression
from kn_common.state_storage.stack_files import StorageOptions


def home(env: Mapping[str, str]) -> Path:
    """Return the Pulumi home directory."""
    return Path(env.get("PULUMI_HOME") or "~/.pulumi").expanduser()


def named_backend(flag_value: str, env: Mapping[str, str], project: Project | None) -> str:
    """Return the configured backend URL, or an empty string."""
    url = flag_value or env.get("PULUMI_BACKEND_URL") or (project.backend_url if project else "")
    return url or str(read_settings(home(env) / "credentials.json").get("current") or "")


def backend_url(flag_value: str, env: Mapping[str, str], project: Project | None) -> str:
    """Return the backend's address, from the flag, the environment, the project or `pulumi login`."""
    url = named_backend(flag_value, env, project)
    if not url:
        raise usage_error(
            "no backend is configured: set one with --backend, PULUMI_BACKEND_URL or `backend.url` in "
            "Pulumi.yaml; file://<folder> and s3://<bucket>/<prefix> are supported"
        )
    if url.startswith(("https://", "http://")):
        raise usage_error(
            f"the backend {url} (Pulumi Cloud) is not supported; use file://<folder> or "
            "s3://<bucket>/<prefix> with --backend or PULUMI_BACKEND_URL"
        )
    return url


def read_settings(path: Path) -> dict[str, Any]:
    """Return the contents of a Pulumi CLI settings file, or an empty dict if it is unreadable."""
    try:
        settings = json.loads(path.read_text())
    except (OSError, ValueError):
        return {}
    return settings if isinstance(settings, dict) else {}


def storage_options(env: Mapping[str, str]) -> StorageOptions:
    """Return the storage options from Pulumi's PULUMI_DIY_BACKEND_ variables."""
    return StorageOptions(
        compression=_compression(env),
        backups=not _is_set(env, "PULUMI_DIY_BACKEND_DISABLE_CHECKPOINT_BACKUPS"),
        retain_checkpoints=_is_set(env, "PULUMI_DIY_BACKEND_RETAIN_CHECKPOINTS"),
        environment={"exec.kind": "cli", "pulumi.version": ENGINE_VERSION},
    )


def _compression(env: Mapping[str, str]) -> Compression:
    if _is_set(env, "PULUMI_DIY_BACKEND_ZSTD"):
        return "zstd"
    return "gzip" if _is_set(env, "PULUMI_DIY_BACKEND_GZIP") else "none"


def _is_set(env: Mapping[str, str], name: str) -> bool:
    return env.get(name, "").lower() in ("1", "true", "t")
