"""Bearer tokens, which identify the user of a request.

Departure from a real server: tokens are random strings known to this process, not signed JWTs, so a client
cannot decode them.
"""

import math
import secrets
import time
from typing import NamedTuple


class User(NamedTuple):
    """An authenticated caller."""

    name: str
    groups: tuple[str, ...] = ()


ADMIN = User("kubernetes-admin")


class _Grant(NamedTuple):
    user: User
    pod_uid: str
    expires: float


class Tokens:
    """The known tokens: the administrator's, and those issued for service accounts."""

    def __init__(self) -> None:
        self.admin_token = secrets.token_urlsafe(24)
        self._grants = {self.admin_token: _Grant(ADMIN, "", math.inf)}

    def mint(
        self, namespace: str, account: str, pod_uid: str = "", *, lifetime_seconds: float = math.inf
    ) -> str:
        """Return a new token of a service account. Without a lifetime it is valid until it is revoked."""
        groups = ("system:serviceaccounts", f"system:serviceaccounts:{namespace}", "system:authenticated")
        token, user = secrets.token_urlsafe(24), User(f"system:serviceaccount:{namespace}:{account}", groups)
        self._grants[token] = _Grant(user, pod_uid, time.monotonic() + lifetime_seconds)
        return token

    def authenticate(self, token: str) -> User | None:
        """Return the token's user, or None if the token is unknown or expired."""
        grant = self._grants.get(token)
        return grant.user if grant and grant.expires > time.monotonic() else None

    def revoke_pod(self, pod_uid: str) -> None:
        """Revoke a pod's tokens. The node calls this when the pod is gone."""
        self._grants = {token: grant for token, grant in self._grants.items() if grant.pod_uid != pod_uid}
