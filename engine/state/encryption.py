"""Pulumi's passphrase encryption: AES-256-GCM with a key derived by PBKDF2.

Deriving a key takes 0.3 to 0.5 s of CPU by design. Keys are therefore cached for the life of the process, and
derived only when a secret is read or written.
"""

import base64
import binascii
import hashlib
import os
import threading
from collections.abc import Callable
from typing import Any, Final

from cryptography.exceptions import InvalidTag
from cryptography.hazmat.primitives.ciphers.aead import AESGCM

from engine.errors import CheckpointRefused, IncorrectPassphrase
from engine.values.signatures import SECRET, SIGNATURE

Document = dict[str, Any]

ITERATIONS: Final = 1_000_000
_VERIFIER: Final = "pulumi"
_INCORRECT_MESSAGE: Final = (
    "incorrect passphrase: it does not decrypt the stack's secrets; use the one the stack was created with"
)
_keys: Final[dict[tuple[str, bytes], AESGCM]] = {}
_derivation_lock: Final = threading.Lock()


def cipher_for(passphrase: str, salt: bytes) -> AESGCM:
    """Return the cipher for a passphrase and an 8-byte salt. Derives each key once per process."""
    cached = _keys.get((passphrase, salt))
    if cached is not None:
        return cached
    # The lock keeps threads that need the same key from each deriving it.
    with _derivation_lock:
        if (passphrase, salt) not in _keys:
            _keys[passphrase, salt] = AESGCM(derive(passphrase, salt))
        return _keys[passphrase, salt]


def derive(passphrase: str, salt: bytes) -> bytes:
    """Return the key for a passphrase and a salt. Slow by design."""
    return hashlib.pbkdf2_hmac("sha256", passphrase.encode(), salt, ITERATIONS, 32)


def encrypt(cipher: AESGCM, text: str) -> str:
    """Return `v1:<nonce>:<ciphertext and tag>`, with both parts in base64."""
    nonce = os.urandom(12)
    return f"v1:{_encode(nonce)}:{_encode(cipher.encrypt(nonce, text.encode(), None))}"


def decrypt(cipher: AESGCM, token: str) -> str:
    """Decrypt the result of `encrypt`.

    Raises IncorrectPassphrase if the key is wrong, CheckpointRefused if the text is malformed.
    """
    parts = token.split(":")
    if len(parts) != 3 or parts[0] != "v1":
        raise CheckpointRefused("a secret in the state is malformed (expected v1:nonce:data)")
    try:
        return cipher.decrypt(_decode(parts[1]), _decode(parts[2]), None).decode()
    except InvalidTag as error:
        raise IncorrectPassphrase(_INCORRECT_MESSAGE) from error
    except (binascii.Error, ValueError) as error:
        raise CheckpointRefused(f"a secret in the state is corrupt: {error}") from error


def new_salt() -> bytes:
    """Return 8 random bytes."""
    return os.urandom(8)


def new_state(passphrase: str) -> str:
    """Create a salt and return its record: `v1:<salt>:<the encrypted verifier>`."""
    salt = new_salt()
    return f"v1:{_encode(salt)}:{encrypt(cipher_for(passphrase, salt), _VERIFIER)}"


def open_state(passphrase: str, state: str) -> AESGCM:
    """Return the cipher of a salt record. Raises IncorrectPassphrase if the passphrase is wrong."""
    parts = state.split(":", 2)
    if len(parts) != 3 or parts[0] != "v1":
        raise CheckpointRefused(
            "the salt of the state's secrets provider is malformed (expected v1:salt:verifier)"
        )
    try:
        salt = _decode(parts[1])
    except ValueError as error:
        raise CheckpointRefused(f"the salt of the state's secrets provider is corrupt: {error}") from error
    cipher = cipher_for(passphrase, salt)
    if decrypt(cipher, parts[2]) != _VERIFIER:
        raise IncorrectPassphrase(_INCORRECT_MESSAGE)
    return cipher


class Secrets:
    """Encrypts and decrypts the secrets of a checkpoint or a stack configuration file. Thread-safe.

    `state` is the checkpoint's salt record, or None if there is none yet. In that case, the first secret gets
    its record from `fresh`, so that many stacks of one engine share one derived key. By default, a
    new record is generated.
    """

    def __init__(self, passphrase: str, state: str | None, fresh: Callable[[], str] | None = None) -> None:
        self.state = state
        self._passphrase = passphrase
        self._create_record = fresh or (lambda: new_state(passphrase))
        self._cipher: AESGCM | None = None
        self._lock = threading.Lock()

    def check(self) -> None:
        """Raise IncorrectPassphrase if the passphrase is wrong."""
        self._get_cipher()

    def encrypt(self, text: str) -> str:
        """Encrypt a string. Adds a salt record if there is none."""
        return encrypt(self._get_cipher(), text)

    def decrypt(self, token: str) -> str:
        """Decrypt a string. Raises CheckpointRefused if the state has no secrets provider."""
        if self.state is None:
            raise CheckpointRefused("the state has secrets but no secrets provider to decrypt them")
        return decrypt(self._get_cipher(), token)

    def _get_cipher(self) -> AESGCM:
        with self._lock:
            if self._cipher is None:
                self.state = self.state or self._create_record()
                self._cipher = open_state(self._passphrase, self.state)
            return self._cipher


def _encode(data: bytes) -> str:
    return base64.b64encode(data).decode()


def _decode(text: str) -> bytes:
    return base64.b64decode(text, validate=True)


def map_secrets(value: Any, change: Callable[[Document], Document]) -> Any:
    """Return the value with `change` applied to each secret, `{signature, ciphertext or plaintext}`."""
    if isinstance(value, dict):
        if value.get(SIGNATURE) == SECRET:
            return change(value)
        return {key: map_secrets(item, change) for key, item in value.items()}
    if isinstance(value, list):
        return [map_secrets(item, change) for item in value]
    return value
