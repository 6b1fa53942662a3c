"""Fast passphrase keys for tests.

Deriving a key takes up to a second of CPU by design, and most tests need one.
"""

import base64
import functools
import hashlib
import itertools
from typing import TYPE_CHECKING, Final

from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from engine.state import encryption

if TYPE_CHECKING:
    import pytest

KNOWN: Final = {
    ("golden", "9PW7w6SRoGc="): "wcNQWHCcW7eQsoONlBoiVlSZIrdgkfxUhReM2JWKON0=",
    ("golden", "gbvlwQlNgj8="): "mj1vQCtvqiqW0BsbubxFCsFEiR8ReyOhgnmNtlbCyCY=",
    ("golden", "7WU2dlE47qo="): "tF/tE4r8pJxXygsIRTc7E7yrGngr+RLevr1P3NQSUUA=",
    ("golden", "eD6FdaaUQ1w="): "xtp+NxEymQcECqnBHfq/C0v3GAr8SgBnoxguWmIkHTI=",
    ("pw", "4qBcPOcnZrw="): "w/TZS2Hg3TYUfpDx5atcFCCmKdzlxj12HaDGxVU+k+E=",
    ("other", "4qBcPOcnZrw="): "wMpUSCd4bk1vBbWlUG7+nJNJOz3Hewnkb3EPGhobuv4=",
    ("silver", "9PW7w6SRoGc="): "8p2ZvP/2q1Q3w3SDnfg9dPglKqeua+8H+6MrwX9u2Yg=",
}
"""The keys of the salts in what Pulumi wrote, by passphrase and salt; the last two passphrases are wrong."""

_QUICK: Final = b"salt"
_derive: Final = encryption.derive
_new_state: Final = encryption.new_state


def preload_known_keys() -> None:
    """Cache these keys in the engine, as if this process had derived them."""
    for (passphrase, salt), key in KNOWN.items():
        encryption._keys[passphrase, base64.b64decode(salt)] = AESGCM(base64.b64decode(key))


def use_fixed_salts(patch: "pytest.MonkeyPatch") -> None:
    """Use a fixed sequence of salts, so that a process derives each key once."""
    salts = (b"same%04d" % number for number in itertools.count())
    patch.setattr(encryption, "new_salt", lambda: next(salts))


def use_fast_keys(patch: "pytest.MonkeyPatch") -> None:
    """Use fixed salts and single-round key derivation. Pulumi cannot open the resulting states."""
    salts = (_QUICK + b"%04d" % number for number in itertools.count())
    patch.setattr(encryption, "new_salt", lambda: next(salts))
    patch.setattr(encryption, "derive", _derive_quickly)


@functools.cache
def record(passphrase: str) -> str:
    """Return a salt record of the passphrase, made with the first of the quick salts."""
    from pytest import MonkeyPatch  # noqa: PT013 - processes that only want to know the keys need no pytest

    with MonkeyPatch.context() as patch:
        use_fast_keys(patch)
        return _new_state(passphrase)


def _derive_quickly(passphrase: str, salt: bytes) -> bytes:
    if not salt.startswith(_QUICK):
        return _derive(passphrase, salt)
    return hashlib.pbkdf2_hmac("sha256", passphrase.encode(), salt, 1, 32)
