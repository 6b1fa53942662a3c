"""Identifies users of the console by the ID token of an identity provider.

A proxy in front of the console forwards the token as `Authorization: Bearer`. The token is signed, unlike a
header with a user name, which anyone who bypasses the proxy could send (OpenID Connect Core 1.0, 3.1.3.7).
"""

import asyncio
import math
import re
from collections.abc import Callable, Mapping
from typing import Any, Final

from joserfc import jwt
from joserfc.errors import ClaimError, ExpiredTokenError, InvalidKeyIdError, JoseError
from joserfc.jwk import KeySet
from joserfc.jws import JWSRegistry

from automation.errors import DependencyUnavailable
from components.settings.identity import EVERYBODY
from service.errors import NotIdentified
from service.http_settings import IdentitySettings
from service.tokens import RIGHTS, Holder

KEPT_SECONDS: Final = 3600.0
"""How long keys are cached; so long a key that the provider has withdrawn may still be accepted."""
RENEWED_SECONDS: Final = 60.0
"""Minimum age of the keys before a token with an unknown key fetches them again: anyone can send one."""
WAIT_SECONDS: Final = 5.0
"""Timeout of a fetch, and the pause after a failed one."""

LEEWAY_SECONDS: Final = 60
"""Allowed difference between the clocks of provider and service."""

ALGORITHMS: Final = tuple(f"{family}{bits}" for family in ("RS", "PS", "ES") for bits in (256, 384, 512))
"""Those with a key pair. With HMAC allowed, anyone could sign a token with the public key as its secret."""

_TOKEN: Final = re.compile(r"bearer +(eyJ[\w-]*\.[\w-]+\.[\w-]*)", re.IGNORECASE | re.ASCII)
"""A JSON Web Token: three parts, the first a JSON object in Base64. Tokens from a file look different."""

_NAMES: Final = ("email", "preferred_username", "sub")
"""Claims with a name of the user, which a token of theirs may have, too."""
_NAME_CHARACTERS: Final = 254

_REASONS: Final = {
    "iss": "it was issued by a different issuer",
    "aud": "it is intended for a different audience",
}


class IssuerKeys:
    """Caches the JSON Web Key Set that `fetch` returns in a thread; `clock` is monotonic. For one loop."""

    def __init__(self, fetch: Callable[[], Any], clock: Callable[[], float]) -> None:
        self._fetch = fetch
        self._clock = clock
        self._keys = KeySet([])
        self._fetched = self._tried = -math.inf
        self._fetching = asyncio.Lock()

    async def known(self, *, within_seconds: float = KEPT_SECONDS) -> KeySet:
        """Return keys that are at most so old. Raises DependencyUnavailable."""
        if self._clock() - self._fetched < within_seconds:
            return self._keys
        async with self._fetching:
            now = self._clock()
            if now - self._fetched < within_seconds:  # another request has fetched them
                return self._keys
            if now - self._tried < WAIT_SECONDS:  # or has failed to
                raise DependencyUnavailable(
                    "the last attempt to fetch the identity provider's keys failed; retry shortly"
                )
            try:
                self._keys = await self._new()
                self._fetched = self._clock()
            finally:
                self._tried = self._clock()
            return self._keys

    async def _new(self) -> KeySet:
        try:
            async with asyncio.timeout(WAIT_SECONDS):
                return KeySet.import_key_set(await asyncio.to_thread(self._fetch))
        except TimeoutError:
            raise DependencyUnavailable(
                f"the identity provider did not send its keys within {WAIT_SECONDS:g} seconds"
            ) from None
        except (JoseError, ValueError, KeyError, TypeError) as error:
            raise DependencyUnavailable("cannot read the identity provider's keys") from error


class Identities:
    """Verifies ID tokens of one provider; `clock` returns seconds since 1970."""

    def __init__(self, settings: IdentitySettings, keys: IssuerKeys, clock: Callable[[], float]) -> None:
        self._rights = settings.rights
        self._keys = keys
        self._jws = JWSRegistry(algorithms=ALGORITHMS, strict_check_header=False)
        self._claims = jwt.JWTClaimsRegistry(
            now=lambda: int(clock()),
            leeway=LEEWAY_SECONDS,
            iss={"essential": True, "value": settings.issuer},
            aud={"essential": True, "value": settings.audience},
            exp={"essential": True},
            sub={"essential": True},
        )

    @staticmethod
    def token_of(authorization: str | None) -> str:
        """Return the ID token of an Authorization header; empty: there is none."""
        found = _TOKEN.fullmatch(authorization or "")
        return found[1] if found else ""

    async def holder(self, token: str) -> Holder:
        """Return the user of an ID token. Raises NotIdentified or DependencyUnavailable."""
        try:
            try:
                claims = self._read(token, await self._keys.known())
            except InvalidKeyIdError:
                claims = self._read(token, await self._keys.known(within_seconds=RENEWED_SECONDS))
            self._claims.validate(claims)
        except (JoseError, ValueError, KeyError, TypeError) as error:
            raise NotIdentified(f"the identity provider's token was rejected: {_reason(error)}") from error
        return holder_of(claims, self._rights)

    def _read(self, token: str, keys: KeySet) -> dict[str, Any]:
        return jwt.decode(token, keys, registry=self._jws).claims


def holder_of(claims: Mapping[str, Any], rights: Mapping[str, frozenset[str]]) -> Holder:
    """Return the user of verified claims, with the rights of their address and groups. Raises NotIdentified.

    An unverified e-mail address may be false: it gives no rights and is not used as the name. But nobody
    approves what they have sent under it.
    """
    email = str(claims.get("email") or "").lower() if claims.get("email_verified") is True else ""
    groups = claims.get("groups")
    names = [EVERYBODY, *(groups if isinstance(groups, list) else [groups])]
    given = [rights[who] for who in rights if who in names or (email and who.lower() == email)]
    name = email or claims["sub"]
    if not given:
        raise NotIdentified(
            f"{name} has no permissions: IDENTITY_RIGHTS lists neither the email address nor any group of "
            "this user"
        )
    held = frozenset(one for some in given for right in some for one in RIGHTS[right])
    known = (claims.get(claim) for claim in _NAMES)
    also = tuple(one[:_NAME_CHARACTERS] for one in known if isinstance(one, str) and one != name)
    return Holder(name=name, also=also, rights=held, identified=True)


def _reason(error: Exception) -> str:
    if isinstance(error, ExpiredTokenError):
        return "it has expired; sign out of the identity provider and sign in again"
    if isinstance(error, ClaimError):
        return _REASONS.get(error.claim, f"its {error.claim} claim is missing or invalid")
    return "its signature does not match the provider's keys"
