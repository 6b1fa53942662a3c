"""Converts a container spec to a command with its arguments, environment and folders."""

import shutil
from collections.abc import Mapping
from dataclasses import dataclass
from pathlib import Path
from urllib.parse import urlsplit

from kn_common.loopback import exempt_from_proxy
from local.emulator.addresses import NETWORK_VARIABLES
from local.emulator.apiserver.kinds import Kind
from local.emulator.images import Image
from local.emulator.node.environment_variables import expand, variables
from local.emulator.node.host import Host
from local.emulator.node.paths import PathMap
from local.emulator.node.pod_addresses import PodAddress
from local.emulator.node.processes import Command
from local.emulator.objects import Json, label

_TERMINATION_LOG = "/dev/termination-log"
_WILDCARDS = ("0.0.0.0", "::", "")  # noqa: S104 - compared with, not listened on


@dataclass
class Sandbox:
    """Resources that the containers of one pod share."""

    host: Host
    pod: Json
    """The current pod object, with its address in the status."""
    address: PodAddress
    folder: Path

    def lookup(self, kind: Kind, name: str) -> Json | None:
        """Return an object in the pod's namespace, or None if it does not exist."""
        return self.host.store.find(kind, self.pod["metadata"]["namespace"], name)

    def volume(self, name: str) -> Path:
        """Return the folder of a volume."""
        return self.folder / "volumes" / name

    def container_folder(self, name: str) -> Path:
        """Return the folder of a container: its home, its logs and its termination message."""
        return self.folder / "containers" / name

    def log(self, container: str, start: int) -> Path:
        """Return the log file of the container's n-th start, counted from 0."""
        return self.container_folder(container) / f"{start}.log"


@dataclass(frozen=True, kw_only=True)
class Blueprint:
    """A container that is ready to start."""

    command: Command
    image: Image
    termination_log: Path


def create_blueprint(container: Json, image: Image, sandbox: Sandbox) -> Blueprint:
    """Return the command of a container, and create its folders. Raises ConfigError."""
    folder = sandbox.container_folder(container["name"])
    for subfolder in ("home", "tmp"):  # files written outside of volumes do not survive a restart
        shutil.rmtree(folder / subfolder, ignore_errors=True)
        (folder / subfolder).mkdir(parents=True)
    termination_log = folder / "termination-log"
    termination_log.write_bytes(b"")
    message_path = container.get("terminationMessagePath") or _TERMINATION_LOG
    paths = PathMap({message_path: termination_log} | _mounts(container, sandbox), image.rootfs)
    spec = variables(sandbox.pod, container, sandbox.lookup)
    env = _environment(sandbox, image, paths, spec, folder)
    cwd = paths.locate(container.get("workingDir") or image.config.workdir)
    argv = [expand(part, env) for part in _arguments(container, image, paths)]
    is_read_only = (container.get("securityContext") or {}).get("readOnlyRootFilesystem")
    command = Command(
        argv=argv,
        env=env,
        cwd=cwd if cwd is not None and cwd.is_dir() else folder / "home",
        writable=sandbox.folder if is_read_only else None,
        is_isolated=_is_isolated(container, sandbox.pod),
    )
    return Blueprint(command=command, image=image, termination_log=termination_log)


def _is_isolated(container: Json, pod: Json) -> bool:
    """Return whether a cluster's policies would isolate a container.

    A replay test's caller is not isolated, because it must reach the other containers.
    """
    return bool(label(pod, "app.kubernetes.io/component") == "trial" and container["name"] != "caller")


def _mounts(container: Json, sandbox: Sandbox) -> dict[str, Path]:
    return {
        mount["mountPath"]: sandbox.volume(mount["name"]) / mount.get("subPath", "")
        for mount in container.get("volumeMounts", ())
    }


def _arguments(container: Json, image: Image, paths: PathMap) -> list[str]:
    """Return the command line, following the entrypoint and cmd rules, with host paths."""
    args = [paths.translate(part) for part in container.get("args") or ()]
    if container.get("command"):
        return [*(paths.translate(part) for part in container["command"]), *args]
    default_args = [paths.translate_image(part) for part in image.config.cmd]
    return [*(paths.translate_image(part) for part in image.config.entrypoint), *(args or default_args)]


def _environment(
    sandbox: Sandbox, image: Image, paths: PathMap, spec: Mapping[str, str], folder: Path
) -> dict[str, str]:
    """Return the full environment. The spec overrides the image, which overrides the sandbox."""
    host, ip = sandbox.host, sandbox.address.ip
    search_path = f"{host.programs}:/usr/local/bin:/usr/bin:/bin"
    api = urlsplit(host.api_url)
    env = {
        "PATH": search_path,
        "HOME": str(folder / "home"),
        "TMPDIR": str(paths.locate("/tmp") or folder / "tmp"),  # noqa: S108 - a path inside the container
        "HOSTNAME": sandbox.pod["metadata"]["name"],
        "KNATIVE_LAMBDA_POD": sandbox.pod["metadata"]["name"],  # on a cluster, this is the host name
        "KUBERNETES_SERVICE_HOST": api.hostname or "",
        "KUBERNETES_SERVICE_PORT": str(api.port or ""),
        "KUBERNETES_API_URL": host.api_url,
        "LANG": "C.UTF-8",
        **NETWORK_VARIABLES,
    }
    image_env = {name: paths.translate_image(value) for name, value in image.config.env.items()}
    if "PATH" in image_env:
        image_env["PATH"] += f":{search_path}"
    env |= image_env | {name: paths.translate(value) for name, value in spec.items()}
    return exempt_from_proxy(env) | _listen_variables(env, ip, sandbox.address.ports)


def _listen_variables(env: Mapping[str, str], ip: str, ports: Mapping[int, int]) -> dict[str, str]:
    """Return HOST, and PORT if it is mapped. HOST is the pod's address unless the spec sets one."""
    result = {"HOST": ip if env.get("HOST", "") in _WILDCARDS else env["HOST"]}
    requested = env.get("PORT") or next((str(port) for port in ports), "")
    if requested.isdigit() and int(requested) in ports:
        result["PORT"] = str(ports[int(requested)])
    return result
