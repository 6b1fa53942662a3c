"""Fetches the signing keys of an identity provider with OpenID Connect Discovery 1.0."""

import json
from typing import Any, Final

import urllib3
from urllib3.exceptions import HTTPError

from automation.adapters.http.proxy import proxied_pool
from automation.errors import DependencyUnavailable
from components.settings import identity

IDENTITY_TIMEOUT_SECONDS: Final = 2.5
"""Timeout for each of the two requests. It is short because a user is waiting for a page."""
_MAX_ERROR_CHARACTERS: Final = 200


def fetch_jwks(issuer: str) -> dict[str, Any]:
    """Return an issuer's JSON Web Key Set (RFC 7517). Raises DependencyUnavailable."""
    try:
        # Used once an hour, so no connection is kept.
        with proxied_pool(
            issuer, timeout=urllib3.Timeout(total=IDENTITY_TIMEOUT_SECONDS), retries=False
        ) as pool:
            discovery = _fetch_json(pool, f"{issuer.rstrip('/')}/.well-known/openid-configuration")
            if discovery.get("issuer") != issuer:
                raise ValueError(
                    f"it reports the issuer {discovery.get('issuer')}; set IDENTITY_ISSUER to exactly that "
                    f"value"
                )
            return _fetch_json(pool, str(discovery.get("jwks_uri")))
    except (HTTPError, ValueError) as error:
        reason = str(error)[:_MAX_ERROR_CHARACTERS]
        raise DependencyUnavailable(f"cannot fetch the identity provider's keys: {reason}") from error


def _fetch_json(pool: urllib3.PoolManager, url: str) -> dict[str, Any]:
    if not identity.is_trusted(url):
        raise ValueError(f"{url} is not an https URL")
    response = pool.request("GET", url, redirect=False)
    if response.status != 200:
        raise ValueError(f"{url} returned status {response.status}")
    document = json.loads(response.data)
    if not isinstance(document, dict):
        raise ValueError(f"{url} did not return a JSON object")
    return document
