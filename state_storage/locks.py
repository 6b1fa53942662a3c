"""Stack locks: one file per holder in the stack's lock folder, as in Pulumi's DIY backend.

Locks do not expire: after a hard kill they stay until they are cancelled. Our lock files have a lease
(`lock_leases`), so that abandoned ones can be recognized; those of Pulumi's CLI have none. There is no
compare-and-swap, so that two contenders may both fail. Waiting ones retry after random delays. The CLI takes
every file in the folder for a lock, so that no other files may be written there.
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

from state_storage.backend import Backend
from state_storage.errors import BackendError, ConcurrentUpdateError, WaitCanceled
from state_storage.folder import BESIDE
from state_storage.lock_leases import LEASE_SECONDS, Lease
from state_storage.stack_names import ORGANIZATION, StackRef
from state_storage.system import REAL, System

_OURS: Final = set[str]()
"""File names of the locks that this process holds or is about to take, in any backend."""
os.register_at_fork(after_in_child=_OURS.clear)

_LEASE: Final = "leaseSeconds"
"""Member of a lock file with the lease in seconds. Pulumi's CLI ignores it."""

_BIRTH: Final = "processBirth"
"""Member that distinguishes the holder from other processes with its process id."""

_FIRST_DELAY: Final = 0.05
_LONGEST_DELAY: Final = 2.0
"""Maximum seconds between two checks of a held lock. Each check is one listing."""


def _never() -> bool:
    return False


class StackMutexes:
    """Mutexes for stacks, between the threads of this process. Thread-safe.

    Lock files alone would also work, but with them two contenders may both fail.
    """

    def __init__(self, system: System = REAL) -> None:
        self._system = system
        self._busy: set[StackRef] = set()
        self._changed = system.condition()

    @contextlib.contextmanager
    def taken(
        self, stack: StackRef, timeout: float = 0.0, given_up: Callable[[], bool] = _never
    ) -> Iterator[None]:
        """Hold the stack. Waits at most `timeout` seconds, then raises ConcurrentUpdateError.

        Raises WaitCanceled as soon as `given_up` returns True while waiting.
        """
        deadline = self._system.monotonic() + timeout
        with self._changed:
            while stack in self._busy:
                if given_up():
                    raise _canceled(stack)
                remaining = deadline - self._system.monotonic()
                if remaining <= 0:
                    raise ConcurrentUpdateError(
                        f"the stack is currently locked by 1 lock(s): another operation on {stack} is "
                        "running in this process. Wait for it to finish"
                    )
                self._changed.wait(min(remaining, _LONGEST_DELAY))
            self._busy.add(stack)
        try:
            yield
        finally:
            with self._changed:
                self._busy.discard(stack)
                self._changed.notify_all()


@contextlib.contextmanager
def held(
    backend: Backend,
    stack: StackRef,
    timeout: float = 0.0,
    given_up: Callable[[], bool] = _never,
    system: System = REAL,
) -> Iterator[Lease]:
    """Hold the stack's lock. The holder must confirm the lease before each write.

    Waits at most `timeout` seconds, then raises ConcurrentUpdateError with the owners. Raises WaitCanceled
    as soon as `given_up` returns True while waiting.
    """
    name = f"{system.uuid()}.json"
    key = f"{stack.locks_folder}/{name}"
    lease = Lease(backend, key, system)
    _OURS.add(name)
    try:
        _wait_for(backend, stack, name, system.monotonic() + timeout, given_up, system)
        lease.begin()
        try:
            yield lease
        except BaseException:
            lease.end()
            with contextlib.suppress(BackendError):  # the error of the operation is more important
                backend.delete(key)
            raise
        lease.end()
        backend.delete(key)
    finally:
        _OURS.discard(name)


def _wait_for(
    backend: Backend,
    stack: StackRef,
    name: str,
    deadline: float,
    given_up: Callable[[], bool],
    system: System,
) -> None:
    delay, look_first = _FIRST_DELAY, False
    while True:
        try:
            return _take(backend, stack, name, system, look_first=look_first)
        except ConcurrentUpdateError as error:
            if given_up():
                raise _canceled(stack) from error
            remaining = deadline - system.monotonic()
            if remaining <= 0:
                raise
        # Random delays, because contenders with equal delays would collide for ever.
        system.sleep(min(remaining, delay * system.random.uniform(0.5, 1.0)))
        delay, look_first = min(2 * delay, _LONGEST_DELAY), True


def _canceled(stack: StackRef) -> WaitCanceled:
    return WaitCanceled(
        f"the operation on {stack} was canceled while it waited for the stack's lock; nothing was changed"
    )


def _take(backend: Backend, stack: StackRef, name: str, system: System, *, look_first: bool) -> None:
    """Write the lock file, and remove it again if there are others.

    Who waits looks first, so that it does not get in the way of others. Most locks are free: the first try
    saves that request.
    """
    if look_first:
        refuse_if_locked(backend, stack, own=name)
    key = f"{stack.locks_folder}/{name}"
    try:
        backend.create(key, _content(system.now()))
        refuse_if_locked(backend, stack, own=name)
    except BaseException:
        backend.delete(key)
        raise


def folder_of(project: str) -> str:
    """Return the folder with the lock folders of a project's stacks."""
    return f".pulumi/locks/{ORGANIZATION}/{project}"


def break_all(backend: Backend, stack: StackRef) -> int:
    """Delete every lock file of the stack and return their number. Does not stop the holders."""
    names = _names(backend, stack)
    for name in names:
        backend.delete(f"{stack.locks_folder}/{name}")
    return len(names)


def break_abandoned(backend: Backend, stack: StackRef, older_than_seconds: float) -> int:
    """Delete the locks of holders that no longer run, and return their number.

    A lock is abandoned if its holder was a process of this host that has ended, if it is older than its lease
    and the holder is not known to run, or if it is older than `older_than_seconds`. The lease of an empty or
    broken file is 60 seconds: whoever began to write it was killed, or the machine lost power.
    """
    abandoned = [
        name for name in _names(backend, stack) if _is_abandoned(backend, stack, name, older_than_seconds)
    ]
    for name in abandoned:
        backend.delete(f"{stack.locks_folder}/{name}")
    return len(abandoned)


def _names(backend: Backend, stack: StackRef) -> list[str]:
    """Return the names of the lock files, without the attribute files of Pulumi's CLI."""
    return [name for name in backend.list(stack.locks_folder) if not name.endswith(BESIDE)]


def _is_abandoned(backend: Backend, stack: StackRef, name: str, older_than_seconds: float) -> bool:
    if name in _OURS:
        return False
    key = f"{stack.locks_folder}/{name}"
    lease = _lease(backend.read(key) or b"")
    if not lease:
        return True
    age = backend.age(key)
    return age is not None and age > min(older_than_seconds, lease)


def _lease(content: bytes) -> float:
    """Return the seconds for which a lock counts as held after its last touch; 0 if its holder has ended."""
    try:
        lock = json.loads(content)
    except ValueError:
        return LEASE_SECONDS
    try:
        lives = _lives(lock) if lock["hostname"] == socket.gethostname() else None
        if lives is False:
            return 0.0
        # The lease of a running process never counts as expired, because the clock may have been set forward.
        return math.inf if lives else float(lock.get(_LEASE, math.inf))
    except (ValueError, KeyError, TypeError):
        return math.inf  # complete, but written by a program that is not known


def _lives(lock: Mapping[str, Any]) -> bool | None:
    """Return whether a lock holder on this host runs; None if another process may have its process id."""
    pid = int(lock["pid"])
    if pid == os.getpid():
        return False  # left by a process with our id before a restart of this host or container
    found, known = birth(pid), lock.get(_BIRTH)
    if found and known:
        return bool(found == known)
    return None if found is not None else False


def refuse_if_locked(backend: Backend, stack: StackRef, own: str = "") -> None:
    """Raise ConcurrentUpdateError, which names the holders, if there are locks but one's own."""
    others = [name for name in _names(backend, stack) if name != own]
    if others:
        owners = "".join(f"\n  {_owner(backend, f'{stack.locks_folder}/{name}')}" for name in others)
        raise ConcurrentUpdateError(
            f"the stack is currently locked by {len(others)} lock(s). Either wait for the other process(es) "
            f"to end or delete the lock file with the command `cancel`.{owners}"
        )


def _owner(backend: Backend, key: str) -> str:
    try:
        lock = json.loads(backend.read(key) or b"{}")
        return (
            f"{backend.url}/{key}: created by {lock['username']}@{lock['hostname']} (pid {lock['pid']}) "
            f"at {lock['timestamp']}"
        )
    except (ValueError, KeyError, TypeError, BackendError):
        return f"{backend.url}/{key}: cannot read the lock owner"


def _content(now: datetime.datetime) -> bytes:
    times = {"timestamp": f"{now:%Y-%m-%dT%H:%M:%S.%f}000Z", _LEASE: LEASE_SECONDS}
    return json.dumps({**_holder(os.getpid()), **times}, separators=(",", ":")).encode()


@functools.cache
def _holder(pid: int) -> Mapping[str, Any]:
    """Return the description of this process. Keyed by its id, because a forked process has another."""
    return {"pid": pid, "username": _user(), "hostname": socket.gethostname(), _BIRTH: birth(pid)}


def _user() -> str:
    try:
        return getpass.getuser()
    except (KeyError, OSError):  # the user of a container may be missing in the password file
        return str(os.getuid())


UNKNOWN: Final = ""
"""The process runs, but cannot be distinguished from earlier ones with its id."""

_BOOT: Final = Path("/proc/sys/kernel/random/boot_id")
_ENDED: Final = ("Z", "X")
"""States of processes that have ended but were not waited for."""


def birth(pid: int) -> str | None:
    """Return a text that is unique for this run of the process on this host.

    None if no process has the id.
    """
    with contextlib.suppress(OSError):
        # The second field is the program's name in brackets, which may contain anything. See
        # proc_pid_stat(5).
        state, *fields = Path(f"/proc/{pid}/stat").read_text(errors="replace").rpartition(")")[2].split()
        return None if state in _ENDED else f"{_BOOT.read_text().strip()}/{fields[18]}"
    try:
        os.kill(pid, 0)
    except ProcessLookupError:
        return None
    except PermissionError:
        return UNKNOWN
    return UNKNOWN
