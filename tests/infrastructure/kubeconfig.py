"""Finds the cluster for tests and benchmarks: the current context of KUBECONFIG, or else the test cluster."""

import contextlib
import hashlib
import json
import os
import socket
import tempfile
from pathlib import Path
from typing import Any
from urllib.parse import urlsplit

import yaml

from tests.infrastructure.commands import SetupError
from tests.infrastructure.layout import Layout

NO_CLUSTER = "no cluster: run `make cluster-up`, or set KUBECONFIG"
_SECTIONS = ("context", "cluster", "user")
_PATH_FIELDS = ("certificate-authority", "client-certificate", "client-key", "tokenFile")


def find_kubeconfig() -> str | None:
    """Return the path of a kubeconfig with exactly one context, cluster and user.

    Returns None if KUBECONFIG is not set and the test cluster is not running. Raises SetupError if KUBECONFIG
    is set but unusable, because skipping the tests would hide that.
    """
    layout = Layout.from_environment()
    if not (variable := os.environ.get("KUBECONFIG")):
        if layout.kubeconfig.exists() and _is_reachable(_select_current_context([layout.kubeconfig])):
            return str(layout.kubeconfig)
        return None
    paths = [Path(name).expanduser().absolute() for name in variable.split(os.pathsep) if name]
    files = [path for path in paths if path.is_file()]
    try:
        if not files:
            raise ValueError("there is no such file")
        config = _select_current_context(files)
        if not _is_reachable(config):
            raise ValueError(f"the API server {config['clusters'][0]['cluster']['server']} is not reachable")
    except (ValueError, OSError, yaml.YAMLError) as error:
        raise SetupError(f"KUBECONFIG is {variable!r}, but {error}") from None
    original = yaml.safe_load(files[0].read_text()) or {}
    if all(original.get(key) == value for key, value in config.items()):
        return str(files[0])
    return str(_save(config, layout.home / "contexts"))


def _select_current_context(files: list[Path]) -> dict[str, Any]:
    """Merge the files as kubectl does, where the first definition wins, and keep only the current context."""
    current = ""
    entries: dict[tuple[str, str | None], dict[str, Any]] = {}
    for file in files:
        document = yaml.safe_load(file.read_text()) or {}
        if not isinstance(document, dict):
            raise ValueError(f"{file} is not a kubeconfig")
        current = current or document.get("current-context") or ""
        for section in _SECTIONS:
            for entry in document.get(f"{section}s") or []:
                fields = entry.get(section) or {}
                # Relative paths refer to the folder of the file that defines them.
                fields |= {key: str(file.parent / fields[key]) for key in _PATH_FIELDS if fields.get(key)}
                entries.setdefault((section, entry.get("name")), fields)
    if not current:
        raise ValueError("it has no current-context")
    config: dict[str, Any] = {"apiVersion": "v1", "kind": "Config", "current-context": current}
    for section in _SECTIONS:
        name = current if section == "context" else entries["context", current].get(section)
        if (section, name) not in entries:
            raise ValueError(f"it has no {section} named {name!r}")
        config[f"{section}s"] = [{"name": name, section: entries[section, name]}]
    return config


def _is_reachable(config: dict[str, Any]) -> bool:
    cluster = config["clusters"][0]["cluster"]
    url = urlsplit(cluster.get("proxy-url") or cluster.get("server") or "")
    if not url.hostname:
        raise ValueError("its cluster has no server URL")
    try:
        socket.create_connection((url.hostname, url.port or (80 if url.scheme == "http" else 443)), 5).close()
    except OSError:
        return False
    return True


def _save(config: dict[str, Any], folder: Path) -> Path:
    """Save the kubeconfig once for all test processes, because they use the file as a lock."""
    text = json.dumps(config, default=str)
    file = folder / hashlib.sha256(text.encode()).hexdigest()[:16]
    folder.mkdir(mode=0o700, parents=True, exist_ok=True)
    with tempfile.NamedTemporaryFile("w", dir=folder) as partial:
        partial.write(text)
        partial.flush()
        with contextlib.suppress(FileExistsError):
            os.link(partial.name, file)
    return file
