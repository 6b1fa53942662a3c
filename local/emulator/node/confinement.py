"""Runs a program in a sandbox: `confinement.py [--offline] FOLDER... -- PROGRAM ARGUMENT...`.

The program may write only under these folders, which emulates a read-only root file system. Unlike mounts,
Linux's Landlock needs no privileges for that. The error is EACCES instead of EROFS.

`--offline` emulates network policies that allow nothing: the program may listen, but seccomp blocks its
connections. A network namespace would leave Unix sockets open, and Ubuntu denies it to unprivileged users.
Systems without Landlock run the program unrestricted.
"""

import contextlib
import ctypes
import errno
import os
import struct
import sys
from collections.abc import Sequence
from typing import Any

_CREATE_RULESET, _ADD_RULE, _RESTRICT_SELF = 444, 445, 446
"""System call numbers. Landlock's are the same on all architectures."""
_QUERY_VERSION = 1
_REFER_VERSION = 2
"""The first version that lets files be renamed from one allowed folder to another."""
_RULE_PATH_BENEATH = 1
_NO_NEW_PRIVILEGES = 38
_WRITE_ACCESS = 1 << 1 | sum(1 << bit for bit in range(4, 14))
"""Permissions to open files for writing, and to create, rename and remove files of all kinds."""
_TRUNCATE_ACCESS, _TRUNCATE_VERSION = 1 << 14, 3
"""The permission to truncate a file by name, and the first version that has it."""

_ARCHITECTURES = {
    "x86_64": (0xC000003E, 41, 42, 44, 46, 307),
    "aarch64": (0xC00000B7, 198, 203, 206, 211, 269),
}
"""The seccomp architecture id, and the numbers of socket, connect, sendto, sendmsg and sendmmsg."""
_IO_URING, _OTHER_CALLS = 425, 0x40000000
_SECCOMP, _FILTER = 22, 2
_LOAD, _AND, _IF_EQUAL, _IF_ANY, _RETURN = 0x20, 0x54, 0x15, 0x45, 0x06
_ALLOWED, _DENIED = 0x7FFF0000, 0x00050000
_NETLINK, _STREAM, _FAST_OPEN = 16, 1, 0x20000000


def _syscall(*arguments: Any) -> int:
    return int(ctypes.CDLL(None).syscall(*arguments))


def _get_landlock_version() -> int:
    return _syscall(_CREATE_RULESET, None, ctypes.c_size_t(0), _QUERY_VERSION)


def is_supported() -> bool:
    """Return whether this system can restrict writing."""
    return sys.platform == "linux" and _get_landlock_version() >= _REFER_VERSION


def restrict(folders: Sequence[str]) -> None:
    """Deny this process all writes except under these folders."""
    if sys.platform != "linux":
        raise OSError("Landlock needs Linux")
    write_access = _WRITE_ACCESS | (_TRUNCATE_ACCESS if _get_landlock_version() >= _TRUNCATE_VERSION else 0)
    access = struct.pack("=Q", write_access)
    rules = _syscall(_CREATE_RULESET, access, ctypes.c_size_t(len(access)), 0)
    for folder in folders:
        with contextlib.suppress(FileNotFoundError):
            descriptor = os.open(folder, os.O_PATH | os.O_DIRECTORY | os.O_CLOEXEC)
            _syscall(_ADD_RULE, rules, _RULE_PATH_BENEATH, struct.pack("=Qi", write_access, descriptor), 0)
    ctypes.CDLL(None).prctl(_NO_NEW_PRIVILEGES, 1, 0, 0, 0)
    _syscall(_RESTRICT_SELF, rules, 0)


def block_network() -> None:
    """Deny this process all connections and connectionless sockets. Call it after `restrict`."""
    architecture, socket, connect, sendto, sendmsg, sendmmsg = _ARCHITECTURES[os.uname().machine]

    def step(code: int, value: int, then: int = 0, otherwise: int = 0) -> bytes:
        return struct.pack("=HBBI", code, then, otherwise, value)

    def on_syscall(call: int, *steps: bytes) -> list[bytes]:
        return [step(_IF_EQUAL, call, 0, len(steps)), *steps]

    def argument(number: int) -> bytes:
        return step(_LOAD, 16 + 8 * number)

    allowed, denied = step(_RETURN, _ALLOWED), step(_RETURN, _DENIED | errno.ECONNREFUSED)
    deny_fast_open = step(_IF_ANY, _FAST_OPEN, 0, 1), denied, allowed
    streams_only = argument(1), step(_AND, 0xF), step(_IF_EQUAL, _STREAM, 1), denied, allowed
    steps = [
        *(step(_LOAD, 4), step(_IF_EQUAL, architecture, 1), denied),
        *(step(_LOAD, 0), step(_IF_ANY, _OTHER_CALLS, 0, 1), denied),
        *on_syscall(connect, denied),
        *on_syscall(_IO_URING, step(_RETURN, _DENIED | errno.ENOSYS)),
        *on_syscall(socket, argument(0), step(_IF_EQUAL, _NETLINK, len(streams_only) - 1), *streams_only),
        *on_syscall(sendto, argument(3), *deny_fast_open),
        *on_syscall(sendmsg, argument(2), *deny_fast_open),
        *on_syscall(sendmmsg, argument(3), *deny_fast_open),
        allowed,
    ]
    program = ctypes.create_string_buffer(b"".join(steps))
    ctypes.CDLL(None).prctl(_SECCOMP, _FILTER, struct.pack("HP", len(steps), ctypes.addressof(program)), 0, 0)


if __name__ == "__main__":
    end = sys.argv.index("--")
    if is_supported():
        restrict([folder for folder in sys.argv[1:end] if folder != "--offline"])
        if "--offline" in sys.argv[1:end] and os.uname().machine in _ARCHITECTURES:
            block_network()
    os.execv(sys.argv[end + 1], sys.argv[end + 1 :])  # noqa: S606
