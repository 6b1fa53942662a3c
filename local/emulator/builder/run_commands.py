"""Runs the commands of RUN as processes of this machine."""

import contextlib
import ctypes
import functools
import os
import signal
import subprocess
import sys
from collections.abc import Callable, Mapping, Sequence
from pathlib import Path

from local.emulator.builder.errors import StageError

_PASSTHROUGH_PREFIXES = ("PIP_", "UV_", "NPM_CONFIG_", "npm_config_")
_PASSTHROUGH_NAMES = frozenset(
    (
        "ALL_PROXY",
        "AWS_EC2_METADATA_DISABLED",
        "CURL_CA_BUNDLE",
        "FTP_PROXY",
        "GOCACHE",
        "GOFLAGS",
        "GOMODCACHE",
        "GOPATH",
        "GOPROXY",
        "GOSUMDB",
        "HTTPS_PROXY",
        "HTTP_PROXY",
        "NODE_EXTRA_CA_CERTS",
        "NO_PROXY",
        "REQUESTS_CA_BUNDLE",
        "SSL_CERT_DIR",
        "SSL_CERT_FILE",
        "XDG_CACHE_HOME",
        "XDG_CONFIG_HOME",
    )
)
_PR_SET_PDEATHSIG = 1


def passthrough_variables(environ: Mapping[str, str]) -> dict[str, str]:
    """Return the variables that a package manager needs to reach its index: settings, proxies, certificates.

    HOME is one of them, for pip.conf and pip's cache. RUN gets no other variables of this environment.
    """
    return {
        name: value
        for name, value in environ.items()
        if name == "HOME" or name.upper() in _PASSTHROUGH_NAMES or name.startswith(_PASSTHROUGH_PREFIXES)
    }


def run(command: Sequence[str], *, cwd: Path, env: Mapping[str, str]) -> None:
    """Run the command to completion, with its output on standard error. Raises StageError.

    All processes in the command's group are always killed afterwards.
    """
    # Block signals until there is a process to kill, because their handlers raise.
    mask = signal.pthread_sigmask(signal.SIG_BLOCK, (signal.SIGTERM, signal.SIGINT))
    unblock = functools.partial(signal.pthread_sigmask, signal.SIG_SETMASK, mask)
    try:
        # Use a separate process group, so that a shell's children can be killed with it.
        process = subprocess.Popen(
            command,
            cwd=cwd,
            env=env,
            stdin=subprocess.DEVNULL,
            stdout=sys.stderr.fileno(),
            stderr=sys.stderr.fileno(),
            process_group=0,
            preexec_fn=functools.partial(_prepare, unblock),
        )
    except OSError as error:
        unblock()
        raise StageError(
            f"failed to execute command: starting command: fork/exec {command[0]}: {error.strerror}"
        ) from error
    try:
        unblock()
        status = process.wait()
    finally:
        _kill_group(process)
    if status != 0:
        outcome = f"exit status {status}" if status > 0 else f"signal: {signal.strsignal(-status)}".lower()
        raise StageError(f"failed to execute command: waiting for process to exit: {outcome}")


def _kill_group(process: subprocess.Popen[bytes]) -> None:
    # macOS raises PermissionError for a group of zombies.
    with contextlib.suppress(ProcessLookupError, PermissionError):
        os.killpg(process.pid, signal.SIGKILL)
    process.wait()


_LIBC = ctypes.CDLL(None) if sys.platform == "linux" else None


def _prepare(unblock: Callable[[], object]) -> None:
    """Run in the command's process, before the command."""
    unblock()
    if _LIBC:  # a builder that receives SIGKILL cannot kill its command, so the kernel does it
        _LIBC.prctl(_PR_SET_PDEATHSIG, signal.SIGKILL)
