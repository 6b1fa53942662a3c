"""Stores the results of the console's forms, because any replica can get a second click or a reload.

    runs/console/{tenant}/{user}/index        the user's latest submissions, oldest first
    runs/console/{tenant ID}/{user}/{slot}    a result, under the stage that it shows

`_` stands for all tenants. The slots limit what a user can store. A result may contain a new token or the
credentials of an HTTP request, so it is encrypted with a key from its URL.
"""

import base64
import hashlib
import json
import zlib
from dataclasses import dataclass
from typing import Final, NotRequired, TypedDict

from cryptography.fernet import Fernet, InvalidToken

from automation.concurrency.listings import TenantKeys
from automation.ports import ObjectStore
from components.naming import FORM_RESULTS
from kn_common.system import REAL, System

SLOTS: Final = 50
TENANT_KEYS: Final = (TenantKeys(FORM_RESULTS),)


class Claim(TypedDict):
    """A submission in the index."""

    slot: int
    attempt: str
    at: float
    stage: NotRequired[str]
    """Where the result is, once it is stored."""


@dataclass(frozen=True)
class Submission:
    """One user's submission of a form. Its methods block, and raise DependencyUnavailable."""

    objects: ObjectStore
    tenant: str
    """The tenant of the user's credential, or an empty string."""
    user: str
    key: str
    system: System = REAL

    def claim(self) -> int | None:
        """Return the slot for the result, or None if the form was submitted before."""
        attempt, claims = str(self.system.uuid()), dict[str, Claim]()

        def add(stored: bytes | None) -> bytes | None:
            nonlocal claims
            if self._name in (claims := json.loads(stored or "{}")):
                return None
            slot = len(claims) if len(claims) < SLOTS else claims.pop(next(iter(claims)))["slot"]
            claims[self._name] = Claim(slot=slot, attempt=attempt, at=self.system.time())
            return json.dumps(claims).encode()

        self.objects.update(self._locate(self.tenant, "index"), add)
        claim = claims[self._name]  # The write may have succeeded although its response was lost.
        return claim["slot"] if claim["attempt"] == attempt else None

    def store(self, slot: int, stage: str, result: bytes) -> None:
        """Store a result, which is deleted with the tenant of `stage`."""

        def complete(stored: bytes | None) -> bytes | None:
            if self._name not in (claims := json.loads(stored or "{}")):
                return None
            claims[self._name]["stage"] = stage
            return json.dumps(claims).encode()

        self.objects.put(self._locate(stage, slot), self._cipher.encrypt(zlib.compress(result)), "text/plain")
        self.objects.update(self._locate(self.tenant, "index"), complete)

    def find_claim(self) -> Claim | None:
        """Return the submission's claim, or None if it is not among the user's latest."""
        claims: dict[str, Claim] = json.loads(self.objects.get(self._locate(self.tenant, "index")) or "{}")
        return claims.get(self._name)

    def load(self, claim: Claim, max_age_seconds: int) -> bytes | None:
        """Return the result of a completed claim, or None if it has expired or was deleted."""
        stored = self.objects.get(self._locate(claim["stage"], claim["slot"])) or b""
        try:
            return zlib.decompress(self._cipher.decrypt(stored, max_age_seconds))
        except InvalidToken:
            return None

    @property
    def _name(self) -> str:
        return hashlib.sha256(f"name {self.key}".encode()).hexdigest()[:32]

    @property
    def _cipher(self) -> Fernet:
        return Fernet(base64.urlsafe_b64encode(hashlib.sha256(f"key {self.key}".encode()).digest()))

    def _locate(self, tenant_id: str, name: int | str) -> str:
        return f"{FORM_RESULTS}{tenant_id or '_'}/{self.user}/{name}"
