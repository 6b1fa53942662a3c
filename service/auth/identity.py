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
from components.settings.identity import IdentitySettings as IdentityOptions
from components.settings.token_rules import TENANT_ALLOWED, is_tenant
from kn_common.variables import variable_name
from service.auth.tokens import RIGHTS, Holder
from service.config.http_settings import IdentitySettings
from service.http.errors import NotIdentified

KEY_CACHE_SECONDS: Final = 3600.0
"""How long keys are cached. A revoked key may be accepted for this long."""
MIN_REFRESH_SECONDS: Final = 60.0
"""Minimum age of the keys before an unknown key ID triggers a refresh, since anyone can send one."""
FETCH_TIMEOUT_SECONDS: Final = 5.0
"""Timeout for fetching the keys. It is also the delay after a failed fetch."""

LEEWAY_SECONDS: Final = 60
"""Allowed clock skew between the provider and the control plane."""

ALGORITHMS: Final = tuple(f"{family}{bits}" for family in ("RS", "PS", "ES") for bits in (256, 384, 512))
"""Only asymmetric algorithms. With HMAC, anyone could sign a token with the public key as its secret."""

_TOKEN: Final = re.compile(r"bearer +(eyJ[\w-]*\.[\w-]+\.[\w-]*)", re.IGNORECASE | re.ASCII)
"""Matches a JSON Web Token: three parts, of which the first is a base64-encoded JSON object.

API tokens look different.
"""

_NAME_CLAIMS: Final = ("email", "preferred_username", "sub")
"""Claims that contain a name of the user. An API token of that user may have the same name."""
_MAX_NAME_LENGTH: Final = 254
_ENTRA_VERIFIED: Final = "xms_edov"
"""Entra ID sends no `email_verified`. This optional claim says that the domain's owner is verified."""

_REASONS: Final = {
    "iss": "it was issued by a different issuer",
    "aud": "it is intended for a different audience",
}


class IssuerKeys:
    """Caches the JSON Web Key Set that `fetch` returns. `clock` is monotonic. Not thread-safe."""

    def __init__(self, fetch: Callable[[], Any], clock: Callable[[], float]) -> None:
        self._fetch = fetch
        self._clock = clock
        self._keys = KeySet([])
        self._fetched_at = self._attempted_at = -math.inf
        self._fetching = asyncio.Lock()

    async def current(self, *, within_seconds: float = KEY_CACHE_SECONDS) -> KeySet:
        """Return keys that are at most `within_seconds` old. Raises DependencyUnavailable."""
        if self._clock() - self._fetched_at < within_seconds:
            return self._keys
        async with self._fetching:
            now = self._clock()
            if now - self._fetched_at < within_seconds:  # Another request has just fetched them.
                return self._keys
            if (
                now - self._attempted_at < FETCH_TIMEOUT_SECONDS
            ):  # Another request has just failed to fetch them.
                raise DependencyUnavailable(
                    "the last attempt to fetch the identity provider's keys failed; retry shortly"
                )
            try:
                self._keys = await self._fetch_keys()
                self._fetched_at = self._clock()
            finally:
                self._attempted_at = self._clock()
            return self._keys

    async def _fetch_keys(self) -> KeySet:
        try:
            async with asyncio.timeout(FETCH_TIMEOUT_SECONDS):
                return KeySet.import_key_set(await asyncio.to_thread(self._fetch))
        except TimeoutError:
            raise DependencyUnavailable(
                f"the identity provider did not send its keys within {FETCH_TIMEOUT_SECONDS:g} seconds"
            ) from None
        except (JoseError, ValueError, KeyError, TypeError) as error:
            raise DependencyUnavailable("cannot read the identity provider's keys") from error


class Identities:
    """Verifies one provider's ID tokens. `clock` returns a Unix timestamp."""

    def __init__(self, settings: IdentitySettings, keys: IssuerKeys, clock: Callable[[], float]) -> None:
        self._settings = settings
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
    def extract_token(authorization: str | None) -> str:
        """Return the ID token in an Authorization header, or an empty string if there is none."""
        match = _TOKEN.fullmatch(authorization or "")
        return match[1] if match else ""

    async def holder(self, token: str) -> Holder:
        """Return the user of an ID token. Raises NotIdentified or DependencyUnavailable."""
        try:
            try:
                claims = self._decode(token, await self._keys.current())
            except InvalidKeyIdError:
                claims = self._decode(token, await self._keys.current(within_seconds=MIN_REFRESH_SECONDS))
            self._claims.validate(claims)
        except (JoseError, ValueError, KeyError, TypeError) as error:
            raise NotIdentified(
                f"the identity provider's token was rejected: {_rejection_reason(error)}"
            ) from error
        tenant = _read_tenant(claims, self._settings.tenant_claim)
        permissions = self._settings.tenant_rights if tenant else self._settings.rights
        return holder_from_claims(claims, permissions, tenant)

    def _decode(self, token: str, keys: KeySet) -> dict[str, Any]:
        return jwt.decode(token, keys, registry=self._jws).claims


def _read_tenant(claims: Mapping[str, Any], claim: str) -> str:
    """Return the tenant in a claim, or an empty string if the claim is absent. Raises NotIdentified."""
    if not claim or claim not in claims:
        return ""
    value = claims[claim]
    tenant = value[0] if isinstance(value, list) and len(value) == 1 else value
    if not (isinstance(tenant, str) and is_tenant(tenant)):
        raise NotIdentified(
            f"the {claim} claim is {str(value)[:80]!r}; allowed: one tenant ID of {TENANT_ALLOWED}; ask an "
            "administrator to correct it in the identity provider"
        )
    return tenant


def holder_from_claims(
    claims: Mapping[str, Any], permissions: Mapping[str, frozenset[str]], tenant: str = ""
) -> Holder:
    """Return the user for verified claims, with the permissions of their email and groups.

    An unverified email address may be forged. It grants no permissions and is not used as the name, but it
    still prevents self-approval. Raises NotIdentified.
    """
    is_verified = claims.get("email_verified", claims.get(_ENTRA_VERIFIED)) is True
    email = str(claims.get("email") or "").lower() if is_verified else ""
    groups = claims.get("groups")
    names = [EVERYBODY, *(groups if isinstance(groups, list) else [groups])]
    grants = [
        permissions[principal]
        for principal in permissions
        if principal in names or (email and principal.lower() == email)
    ]
    name = email or claims["sub"]
    if not grants:
        variable = variable_name(IdentityOptions, "tenant_rights" if tenant else "rights")
        if claims.get("email") and not is_verified:
            raise NotIdentified(
                f"{name} has no permissions: the email address is not verified, and {variable} lists no "
                "group of this user; have the provider send the claim email_verified, or "
                f"{_ENTRA_VERIFIED} for Entra ID"
            )
        raise NotIdentified(
            f"{name} has no permissions: {variable} lists neither the email address nor any group of "
            "this user"
        )
    granted = frozenset(implied for grant in grants for permission in grant for implied in RIGHTS[permission])
    claim_names = (claims.get(claim) for claim in _NAME_CLAIMS)
    aliases = tuple(
        alias[:_MAX_NAME_LENGTH] for alias in claim_names if isinstance(alias, str) and alias != name
    )
    return Holder(name=name, also=aliases, rights=granted, tenant=tenant, identified=True)


def _rejection_reason(error: Exception) -> str:
    if isinstance(error, ExpiredTokenError):
        return "it has expired; sign out of the identity provider and sign in again"
    if isinstance(error, ClaimError):
        return _REASONS.get(error.claim, f"its {error.claim} claim is missing or invalid")
    return "its signature does not match the provider's keys"
