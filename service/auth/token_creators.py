"""Limits each stored token to the access that its creator has now.

Nothing is rewritten when a creator changes. The access is derived for each request, so sessions and streams
follow as well, and a mistake in the token file can be undone.

A creator in the token file is the line with the same value, or else a line with the same name. Its tokens
therefore survive a new value or a new name, but not both.
"""

import hmac
from collections.abc import Mapping, Sequence
from dataclasses import replace
from typing import Final

from automation.secrets.stored_tokens import StoredToken
from components.naming import stages
from components.settings.token_rules import TokenLine, digest_of
from service.auth.holders import Holder

UNNAMED: Final = "unnamed"
"""The issuer of the tokens that a token without `name=` creates."""

_FINGERPRINT_BYTES: Final = 8


def holder_of_line(line: TokenLine) -> Holder:
    """Return the holder of a token in the token file."""
    # The digest itself must not be stored, because it could create sessions.
    fingerprint = hmac.digest(digest_of(line.token), b"creator", "sha256")[:_FINGERPRINT_BYTES]
    return Holder(name=line.name, rights=line.rights, tenant=line.tenant, fingerprint=fingerprint.hex())


class Creators:
    """The tokens of the token file and the stored tokens, at one moment."""

    def __init__(
        self,
        in_file: Sequence[Holder],
        stored: Mapping[str, StoredToken],
        allows_user_tokens: bool = True,
    ) -> None:
        self._allows_user_tokens = allows_user_tokens
        self._in_file = in_file
        self._stored = stored
        self._resolved: dict[str, Holder | None] = {}

    def resolve(self, token: StoredToken) -> Holder | None:
        """Return a token's holder with its current access, or None if its creator leaves it none."""
        if token.user_names:
            return self.recorded_holder(token) if self._allows_user_tokens else None
        # A chain can be longer than Python's recursion limit.
        chain: list[StoredToken] = []
        ancestor: StoredToken | None = token
        while ancestor and ancestor.id not in self._resolved:
            self._resolved[ancestor.id] = None
            chain.append(ancestor)
            ancestor = self._stored.get(ancestor.creator)
        for link in reversed(chain):
            holder = self.recorded_holder(link)
            self._resolved[link.id] = _limit(holder, self._find_creators(link)) if link.creator else holder
        return self._resolved[token.id]

    def recorded_holder(self, token: StoredToken) -> Holder:
        """Return a token's holder with the access that it was created with.

        Its issuer has seen it, so approvals treat both as one person.
        """
        return Holder(
            name=token.full_name,
            also=tuple(token.user_names) or (token.issuer,),
            rights=frozenset(token.rights),
            tenant=token.tenant,
            temporary_only=token.temporary_only,
            stored=token,
        )

    def find_problem(self, token: StoredToken) -> str:
        """Return why a token has no valid creator, or an empty string if it has one.

        A token from an earlier release is valid in either case.
        """
        creator = f"its creator {token.created_by}"
        if token.user_names:
            return "" if self.resolve(token) else f"{creator} is an SSO user, and identityTokens is off"
        if token.creator:
            if self.resolve(token):
                return ""
            if self._find_creators(token):
                return f"{creator} can no longer access {token.tenant}"
            return f"{creator} is no longer valid"
        if token.has_stored_creator or token.created_by == UNNAMED:
            return f"an earlier release recorded only the name of {creator}, which is not unique"
        holder, creators = self.recorded_holder(token), self._find_creators(token)
        if not creators:
            return f"{creator} is no longer valid"
        if not any(holder.rights <= other.granted and other.may_access(holder.tenant) for other in creators):
            return f"it has more access than {creator}"
        return ""

    def _find_creators(self, token: StoredToken) -> list[Holder]:
        """Return the valid holders that count as a token's creator. Lines share a name during a rotation."""
        if token.has_stored_creator:
            creator = self._resolved.get(token.creator)
            return [creator] if creator else []
        same_value = [holder for holder in self._in_file if holder.fingerprint == token.creator]
        # Like a request, this uses only the first line of a value.
        return same_value[:1] or [holder for holder in self._in_file if holder.name == token.issuer]


def _limit(holder: Holder, creators: Sequence[Holder]) -> Holder | None:
    """Return a holder with only the access that one creator shares with it, or None if none does."""
    limited = [
        replace(
            holder,
            also=tuple(dict.fromkeys(filter(None, (*holder.also, *(creator.also or (creator.name,)))))),
            rights=holder.rights & creator.granted,
            tenant=holder.tenant if creator.may_access(holder.tenant) else creator.tenant,
        )
        for creator in creators
        if creator.may_access(holder.tenant) or stages.includes(holder.tenant, creator.tenant)
    ]
    return max(limited, key=lambda each: (each.tenant == holder.tenant, len(each.rights)), default=None)
