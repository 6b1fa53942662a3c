"""A fake OIDC provider on loopback, with a discovery document, keys and tokens."""

import threading
import time

from joserfc import jwt
from joserfc.jwk import ECKey, KeySet, RSAKey

from service.config.http_settings import IdentitySettings
from tests.support.tinyserver import Response

AUDIENCE = "console"
RIGHTS = {
    "platform-team": frozenset({"deploy", "approve"}),
    "Ann@example.com": frozenset({"deploy"}),
    "readers": frozenset({"read"}),
}
RSA = RSAKey.generate_key(2048, {"kid": "rsa"})
EC, OTHER = (ECKey.generate_key("P-256", {"kid": name}) for name in ("ec", "other"))


class Issuer:
    """A configurable issuer. `asked` has the requested paths, and responses wait for `gate`."""

    def __init__(self, server):
        self.keys = [RSA, EC]
        self.asked = []
        self.status = 200
        self.gate = threading.Event()
        self.gate.set()
        self.url, server.handler = server.url, self._respond
        self.about = {"issuer": self.url, "jwks_uri": f"{self.url}/keys"}

    def _respond(self, request):
        self.asked.append(request.path)
        self.gate.wait(30)
        keys = KeySet(self.keys).as_dict(private=False)
        documents = {"/.well-known/openid-configuration": self.about, "/keys": keys}
        return Response(self.status, documents[request.path])

    def settings(self, **changes):
        values = {"issuer": self.url, "audience": AUDIENCE, "rights": RIGHTS}
        return IdentitySettings(**{**values, **changes})

    def token(self, key=RSA, header=None, **claims):
        """Return a token of Ann's; a claim that is None is left out."""
        algorithm = {"RSA": "RS256", "EC": "ES256"}[key.key_type]
        defaults = {"iss": self.url, "aud": AUDIENCE, "sub": "user-1", "exp": int(time.time()) + 300}
        defaults |= {"email": "ann@example.com", "email_verified": True}
        claims = {name: claim for name, claim in {**defaults, **claims}.items() if claim is not None}
        head = {"alg": algorithm, "kid": key.kid, **(header or {})}
        return jwt.encode(head, claims, key, algorithms=[algorithm])

    def bearer(self, **changes):
        return {"authorization": f"Bearer {self.token(**changes)}"}
