"""Divides the functions among the running replicas, so that each function has at most one owner.

Replicas register in a task's shared position. Each one publishes the list of replicas that it knows, which
determines its claim by rendezvous hashing. A replica takes a function only when no other replica claims it.
The previous owner therefore finishes its work first.
"""

import contextlib
import datetime
import hashlib
import json
from collections.abc import Callable, Mapping
from dataclasses import dataclass, replace
from typing import Final

from automation.errors import DependencyUnavailable
from automation.events.model import FunctionId
from automation.periodic.task_leases import Position, TaskCursor
from kn_common.system import REAL, System

_MAX_WRITE_ATTEMPTS: Final = 5
_NAME_CHARACTERS: Final = 12


@dataclass(frozen=True)
class Member:
    """A registered replica."""

    name: str
    expires: datetime.datetime
    peers: tuple[str, ...]
    """The replicas that it knew when it last registered, including itself."""

    def claims(self, function: FunctionId) -> bool:
        """Return whether the replica considers itself the owner of a function."""
        key = str(function)
        return self.name == max(
            self.peers, key=lambda peer: hashlib.sha256(f"{peer}/{key}".encode()).digest()
        )


@dataclass(frozen=True)
class Shares:
    """The registered replicas, as one replica sees them."""

    own_name: str
    members: Mapping[str, Member]

    def claimants(self, function: FunctionId) -> list[Member]:
        """Return the replicas that claim a function. There are none or several during a handover."""
        return [member for member in self.members.values() if member.claims(function)]

    def owns(self, function: FunctionId) -> bool:
        """Return whether this replica is the only one that claims a function."""
        own = self.members.get(self.own_name)
        return own is not None and own.claims(function) and len(self.claimants(function)) == 1


class ReplicaRegistry:
    """Registers one replica. A replica that does not renew its registration within `duration` is removed."""

    def __init__(
        self,
        cursor: TaskCursor,
        now: Callable[[], datetime.datetime],
        duration: datetime.timedelta,
        system: System = REAL,
    ) -> None:
        self._cursor = cursor
        self._now = now
        self._duration = duration
        self._name = system.uuid().hex[:_NAME_CHARACTERS]
        self._has_registered = False

    def renew(self, release: Callable[[Callable[[FunctionId], bool]], None]) -> Shares:
        """Renew the registration, and return the shares. Raises DependencyUnavailable.

        `release` must finish the work for all functions except those that its argument selects. It is called
        before other replicas can take them.
        """
        for _ in range(_MAX_WRITE_ATTEMPTS):
            position, now = self._cursor.position(), self._now()
            members = _parse_members(position)
            if self._name not in members:
                release(lambda function: False)  # other replicas may have continued its work
            if not members and position.last and position.at and position.at > now:
                holder = Member(position.last, position.at, (position.last,))
                return Shares(self._name, {holder.name: holder})
            members = self._renewed(members, now)
            shares = Shares(self._name, members)
            release(shares.owns)
            if self._write(position, members):
                self._has_registered = True
                return shares
        raise DependencyUnavailable("cannot register this replica: other replicas keep changing the registry")

    def leave(self) -> None:
        """Remove the registration, so that other replicas take over at once. Raises DependencyUnavailable."""
        for _ in range(_MAX_WRITE_ATTEMPTS if self._has_registered else 0):
            position = self._cursor.position()
            members = _parse_members(position)
            if not members.pop(self._name, None) or self._write(position, members):
                return

    def _renewed(self, members: Mapping[str, Member], now: datetime.datetime) -> dict[str, Member]:
        """Return the members that have not expired, with this replica's new registration."""
        expires, own = now + self._duration, members.get(self._name)
        if own and own.expires <= now:
            # No replica has removed this one, so none could register. That was an outage of the API server.
            members = {name: replace(member, expires=expires) for name, member in members.items()}
        live = {name: member for name, member in members.items() if member.expires > now}
        return {**live, self._name: Member(self._name, expires, tuple(sorted({*live, self._name})))}

    def _write(self, position: Position, members: Mapping[str, Member]) -> bool:
        entries = {name: [member.expires.isoformat(), member.peers] for name, member in members.items()}
        expires = max((member.expires for member in members.values()), default=None)
        return self._cursor.advance(replace(position, last=json.dumps(entries), at=expires))


def _parse_members(position: Position) -> dict[str, Member]:
    """Return the registered replicas. There are none in invalid data."""
    with contextlib.suppress(ValueError, TypeError, AttributeError):
        return {
            name: Member(name, datetime.datetime.fromisoformat(expires).astimezone(), (*{*peers, name},))
            for name, (expires, peers) in json.loads(position.last).items()
        }
    return {}
