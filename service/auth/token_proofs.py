"""The format of stored tokens, and the proofs with which sessions and sign-in links show a token's digest.

This module uses only the standard library, because `kn-lambda` imports it.
"""

import hashlib
import hmac
import re
import secrets
from typing import Final

_STORED_ID: Final = re.compile(r"knl_([0-9a-f]{12})[_.]")


def generate_token() -> str:
    """Return a new token: a prefix, its ID and 256 random bits."""
    return f"knl_{secrets.token_hex(6)}_{secrets.token_hex(32)}"


def find_token_id(credential: str) -> str:
    """Return the ID in a stored token, or in its session or ticket. Other credentials have an empty one."""
    match = _STORED_ID.match(credential.strip())
    return match[1] if match else ""


def format_id_prefix(token_id: str) -> str:
    """Return the prefix of a stored token's sessions and tickets. It is empty for other tokens."""
    return f"knl_{token_id}." if token_id else ""


def stored_hash(digest: bytes) -> bytes:
    """Return the value that is stored for a token's digest. The digest itself could create sessions."""
    return hashlib.sha256(digest).digest()


def create_proof(digest: bytes, message: str, *, is_stored: bool) -> str:
    """Return 64 hex digits that prove knowledge of a token's digest, for one message only.

    The server does not know the digest of a stored token, so it could not verify a plain HMAC. That proof is
    constructed like SCRAM's ClientProof (RFC 5802, section 3).
    """
    if not is_stored:
        return hmac.digest(digest, message.encode(), "sha256").hex()
    return _apply_mask(digest, stored_hash(digest), message).hex()


def recover_digest(proof: str, message: str, known_hash: bytes) -> bytes | None:
    """Return the digest in the proof of a stored token, or None if the proof is invalid."""
    digest = _apply_mask(bytes.fromhex(proof), known_hash, message)
    return digest if hmac.compare_digest(stored_hash(digest), known_hash) else None


def _apply_mask(value: bytes, key: bytes, message: str) -> bytes:
    mask = hmac.digest(key, message.encode(), "sha256")
    return bytes(left ^ right for left, right in zip(value, mask, strict=True))
