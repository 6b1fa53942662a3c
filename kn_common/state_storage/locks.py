"""Stack locks: one file per holder in the stack's lock folder, as in Pulumi's DIY backend.

Locks do not expire. After a hard kill they stay until they are cancelled. Our lock files have a lease
(`lock_leases`), so that abandoned ones can be recognized. Those of Pulumi's CLI have none.

There is no compare-and-swap, so two contenders may both fail. Waiters retry after random delays. The CLI
treats every file in the folder as a lock, so no other files may be written there.
"""

import contextlib
import datetime
import functools
import getpass
import json
import math
import os
import socket
from collections.abc import Callable, Iterator, Mapping
from pathlib import Path
from typing import Any, Final

from kn_common.state_storage.backend import Backend
from kn_common.state_storage.errors import BackendError, ConcurrentUpdateError, WaitCanceled
from kn_common.state_storage.folder import ATTRS_SUFFIX
from kn_common.state_storage.lock_leases import LEASE_SECONDS, Lease
from kn_common.state_storage.stack_names import ORGANIZATION, StackRef
from kn_common.system import REAL, System

_OWN_LOCKS: Final = set[str]()
"""File names of the locks that this process holds or is about to acquire, in any backend."""
os.register_at_fork(after_in_child=_OWN_LOCKS.clear)

_LEASE_FIELD: Final = "leaseSeconds"
"""Lock file field that contains the lease duration in seconds. The Pulumi CLI ignores it."""

_PROCESS_IDENTITY_FIELD: Final = "processBirth"
"""Lock file field that distinguishes the holder from other processes with the same PID."""

_INITIAL_DELAY_SECONDS: Final = 0.05
_MAX_DELAY_SECONDS: Final = 2.0
"""Maximum seconds between two checks of a held lock. Each check is one listing."""


HolderCheck = Callable[[Mapping[str, Any]], bool]
"""Returns whether the holder that a lock file describes is known to have ended."""


def _never() -> bool:
    return False


class StackMutexes:
    """Per-stack mutexes for the threads of this process. Thread-safe.

    Lock files alone would also work, but two contenders for a lock file may both fail.
    """

    def __init__(self, system: System = REAL) -> None:
        self._system = system
        self._busy: set[StackRef] = set()
        self._changed = system.condition()

    @contextlib.contextmanager
    def acquire(
        self, stack: StackRef, timeout: float = 0.0, is_canceled: Callable[[], bool] = _never
    ) -> Iterator[None]:
        """Hold the stack's mutex. Waits at most `timeout` seconds, then raises ConcurrentUpdateError.

        Raises WaitCanceled as soon as `is_canceled` returns True while waiting.
        """
        deadline = self._system.monotonic() + timeout
        with self._changed:
            while stack in self._busy:
                if is_canceled():
                    raise _canceled_error(stack)
                remaining = deadline - self._system.monotonic()
                if remaining <= 0:
                    raise ConcurrentUpdateError(
                        f"the stack is currently locked by 1 lock(s): another operation on {stack} is "
                        "running in this process. Wait for it to finish"
                    )
                self._changed.wait(min(remaining, _MAX_DELAY_SECONDS))
            self._busy.add(stack)
        try:
            yield
        finally:
            with self._changed:
                self._busy.discard(stack)
                self._changed.notify_all()


@contextlib.contextmanager
def acquire_lock(
    backend: Backend,
    stack: StackRef,
    timeout: float = 0.0,
    is_canceled: Callable[[], bool] = _never,
    system: System = REAL,
) -> Iterator[Lease]:
    """Hold the stack's lock. The holder must confirm the lease before each write.

    Waits at most `timeout` seconds, then raises ConcurrentUpdateError with the owners. Raises WaitCanceled as
    soon as `is_canceled` returns True while waiting.
    """
    name = f"{system.uuid()}.json"
    key = f"{stack.locks_folder}/{name}"
    lease = Lease(backend, key, system)
    _OWN_LOCKS.add(name)
    try:
        _acquire_with_retries(backend, stack, name, system.monotonic() + timeout, is_canceled, system)
        lease.begin()
        try:
            yield lease
        except BaseException:
            lease.end()
            with contextlib.suppress(BackendError):  # Do not mask the operation's error.
                backend.delete(key)
            raise
        lease.end()
        backend.delete(key)
    finally:
        _OWN_LOCKS.discard(name)


def _acquire_with_retries(
    backend: Backend,
    stack: StackRef,
    name: str,
    deadline: float,
    is_canceled: Callable[[], bool],
    system: System,
) -> None:
    delay, check_first = _INITIAL_DELAY_SECONDS, False
    while True:
        try:
            return _try_acquire(backend, stack, name, system, check_first=check_first)
        except ConcurrentUpdateError as error:
            if is_canceled():
                raise _canceled_error(stack) from error
            remaining = deadline - system.monotonic()
            if remaining <= 0:
                raise
        # Add jitter, because contenders with equal delays would collide forever.
        system.sleep(min(remaining, delay * system.random.uniform(0.5, 1.0)))
        delay, check_first = min(2 * delay, _MAX_DELAY_SECONDS), True


def _canceled_error(stack: StackRef) -> WaitCanceled:
    return WaitCanceled(
        f"the operation on {stack} was canceled while it waited for the stack's lock; nothing was changed"
    )


def _try_acquire(backend: Backend, stack: StackRef, name: str, system: System, *, check_first: bool) -> None:
    """Write the lock file, and remove it again if there are others.

    A waiter checks first, so that it does not disturb other contenders. The first attempt skips that request,
    because most locks are free.
    """
    if check_first:
        raise_if_locked(backend, stack, own_name=name)
    key = f"{stack.locks_folder}/{name}"
    try:
        backend.create(key, _lock_file_content(system.now()))
        raise_if_locked(backend, stack, own_name=name)
    except BaseException:
        backend.delete(key)
        raise


def folder_of(project: str) -> str:
    """Return the parent folder of the lock folders of a project's stacks."""
    return f".pulumi/locks/{ORGANIZATION}/{project}"


def break_all(backend: Backend, stack: StackRef) -> int:
    """Delete every lock file of the stack and return their number. Does not stop the holders."""
    names = _names(backend, stack)
    for name in names:
        backend.delete(f"{stack.locks_folder}/{name}")
    return len(names)


def break_abandoned(
    backend: Backend, stack: StackRef, older_than_seconds: float, has_ended: HolderCheck = lambda _: False
) -> int:
    """Delete the locks of holders that are no longer running, and return how many were deleted.

    A lock is abandoned in any of these cases:
    - Its holder was a process on this host that has exited, or `has_ended` returns True for it.
    - It is older than its lease, and its holder is not known to be running.
    - It is older than `older_than_seconds`.

    An empty or corrupt file has a lease of 60 seconds, because its writer was killed or lost power.
    """
    abandoned = [
        name
        for name in _names(backend, stack)
        if _is_abandoned(backend, stack, name, older_than_seconds, has_ended)
    ]
    for name in abandoned:
        backend.delete(f"{stack.locks_folder}/{name}")
    return len(abandoned)


def _names(backend: Backend, stack: StackRef) -> list[str]:
    """Return the names of the lock files, without the attribute files of Pulumi's CLI."""
    return [name for name in backend.list(stack.locks_folder) if not name.endswith(ATTRS_SUFFIX)]


def _is_abandoned(
    backend: Backend, stack: StackRef, name: str, older_than_seconds: float, has_ended: HolderCheck
) -> bool:
    if name in _OWN_LOCKS:
        return False
    key = f"{stack.locks_folder}/{name}"
    lease = _lease_seconds(backend.read(key) or b"", has_ended)
    if not lease:
        return True
    age = backend.age(key)
    return age is not None and age > min(older_than_seconds, lease)


def _lease_seconds(content: bytes, has_ended: HolderCheck) -> float:
    """Return how long a lock stays valid after its last renewal, or 0 if its holder has exited."""
    try:
        lock = json.loads(content)
    except ValueError:
        return LEASE_SECONDS
    try:
        is_alive = _is_holder_alive(lock) if lock["hostname"] == socket.gethostname() else None
        if is_alive is False or (is_alive is None and has_ended(lock)):
            return 0.0
        # The lease of a running process never counts as expired, because the clock may have been set forward.
        return math.inf if is_alive else float(lock.get(_LEASE_FIELD, math.inf))
    except (ValueError, KeyError, TypeError):
        return math.inf  # The file is complete, but was written by an unknown program.


def _is_holder_alive(lock: Mapping[str, Any]) -> bool | None:
    """Return whether a lock holder on this host is running, or None if its PID may be reused."""
    pid = int(lock["pid"])
    if pid == os.getpid():
        return False  # Left by a process with our ID before this host or container restarted.
    current, recorded = process_identity(pid), lock.get(_PROCESS_IDENTITY_FIELD)
    if current and recorded:
        return bool(current == recorded)
    return None if current is not None else False


def raise_if_locked(backend: Backend, stack: StackRef, own_name: str = "") -> None:
    """Raise ConcurrentUpdateError with the holders if any lock other than `own_name` exists."""
    other_locks = [name for name in _names(backend, stack) if name != own_name]
    if other_locks:
        owners = "".join(
            f"\n  {_describe_owner(backend, f'{stack.locks_folder}/{name}')}" for name in other_locks
        )
        raise ConcurrentUpdateError(
            f"the stack is currently locked by {len(other_locks)} lock(s). Either wait for the other "
            f"process(es) "
            f"to end or delete the lock file with the command `cancel`.{owners}"
        )


def _describe_owner(backend: Backend, key: str) -> str:
    try:
        lock = json.loads(backend.read(key) or b"{}")
        return (
            f"{backend.url}/{key}: created by {lock['username']}@{lock['hostname']} (pid {lock['pid']}) "
            f"at {lock['timestamp']}"
        )
    except (ValueError, KeyError, TypeError, BackendError):
        return f"{backend.url}/{key}: cannot read the lock owner"


def _lock_file_content(now: datetime.datetime) -> bytes:
    times = {"timestamp": f"{now:%Y-%m-%dT%H:%M:%S.%f}000Z", _LEASE_FIELD: LEASE_SECONDS}
    return json.dumps({**_holder(os.getpid()), **times}, separators=(",", ":")).encode()


@functools.cache
def _holder(pid: int) -> Mapping[str, Any]:
    """Describe this process. The cache is keyed by PID, because a fork changes it."""
    return {
        "pid": pid,
        "username": _user(),
        "hostname": socket.gethostname(),
        _PROCESS_IDENTITY_FIELD: process_identity(pid),
    }


def _user() -> str:
    try:
        return getpass.getuser()
    except (KeyError, OSError):  # A container's user may be missing from the password file.
        return str(os.getuid())


UNKNOWN: Final = ""
"""The process is running, but cannot be distinguished from earlier processes with the same PID."""

_BOOT_ID_PATH: Final = Path("/proc/sys/kernel/random/boot_id")
_EXITED_STATES: Final = ("Z", "X")
"""States of processes that have exited but have not been reaped."""


def process_identity(pid: int) -> str | None:
    """Return a string that uniquely identifies a process on this host.

    Returns None if no process has the ID.
    """
    with contextlib.suppress(OSError):
        # The second field is the program's name in brackets, which may contain anything. See
        # proc_pid_stat(5).
        state, *fields = Path(f"/proc/{pid}/stat").read_text(errors="replace").rpartition(")")[2].split()
        return None if state in _EXITED_STATES else f"{_BOOT_ID_PATH.read_text().strip()}/{fields[18]}"
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return None
    except PermissionError:
        return UNKNOWN
    return UNKNOWN
