"""An identity provider of the tests' own, on loopback: its discovery document, its keys, tokens by them."""

import contextlib
import json
import threading
import time
from http.server import BaseHTTPRequestHandler, ThreadingHTTPServer

from joserfc import jwt
from joserfc.jwk import ECKey, KeySet, RSAKey

from service.http_settings import IdentitySettings
from tests.servers import answering

AUDIENCE = "console"
RIGHTS = {
    "platform-team": frozenset({"deploy", "approve"}),
    "Ann@example.com": frozenset({"deploy"}),
    "readers": frozenset({"read"}),
}
RSA, EC, OTHER = (
    RSAKey.generate_key(2048, {"kid": "rsa"}),
    ECKey.generate_key("P-256", {"kid": "ec"}),
    ECKey.generate_key("P-256", {"kid": "other"}),
)


class Issuer:
    """What it tells can be changed; `asked` are the paths of all requests, `gate` holds answers back."""

    def __init__(self):
        self.keys = [RSA, EC]
        self.asked = []
        self.status = 200
        self.gate = threading.Event()
        self.gate.set()
        self.server = ThreadingHTTPServer(("127.0.0.1", 0), type("Handler", (_Handler,), {"issuer": self}))
        self.url = f"http://127.0.0.1:{self.server.server_port}"
        self.about = {"issuer": self.url, "jwks_uri": f"{self.url}/keys"}

    def settings(self, **changes):
        values = {"issuer": self.url, "audience": AUDIENCE, "rights": RIGHTS}
        return IdentitySettings(**{**values, **changes})

    def token(self, key=RSA, algorithm=None, header=None, **claims):
        """Return a token of Ann's; a claim that is None is left out."""
        algorithm = algorithm or {"RSA": "RS256", "EC": "ES256"}[key.key_type]
        usual = {
            "iss": self.url,
            "aud": AUDIENCE,
            "sub": "user-1",
            "exp": int(time.time()) + 300,
            "email": "ann@example.com",
            "email_verified": True,
        }
        claims = {name: claim for name, claim in {**usual, **claims}.items() if claim is not None}
        head = {"alg": algorithm, "kid": key.kid, **(header or {})}
        return jwt.encode(head, claims, key, algorithms=[algorithm])

    def bearer(self, **changes):
        return {"authorization": f"Bearer {self.token(**changes)}"}


class _Handler(BaseHTTPRequestHandler):
    def do_GET(self):
        issuer = self.issuer
        issuer.asked.append(self.path)
        issuer.gate.wait(30)
        documents = {
            "/.well-known/openid-configuration": issuer.about,
            "/keys": KeySet(issuer.keys).as_dict(private=False),
        }
        body = json.dumps(documents[self.path]).encode()
        with contextlib.suppress(OSError):  # whoever asked may have given up
            self.send_response(issuer.status)
            self.send_header("content-length", str(len(body)))
            self.end_headers()
            self.wfile.write(body)

    def log_message(self, *args):
        pass


@contextlib.contextmanager
def running():
    """Serve a provider for as long as the block runs."""
    issuer = Issuer()
    with answering(issuer.server):
        try:
            yield issuer
        finally:
            issuer.gate.set()
