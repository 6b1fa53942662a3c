"""Signed statements: DSSE envelopes with one Ed25519 signature.

Format: secure-systems-lab/dsse, protocol.md and envelope.md, v1.0.2. The signature covers `DSSEv1 {length
of type} {type} {length of body} {body}`, so that it is not valid for another type of payload.
"""

import base64
import hashlib
import json
from pathlib import Path
from typing import Final

from automation.errors import DependencyUnavailable

PAYLOAD_TYPE: Final = "application/vnd.in-toto+json"
"""Payload type of in-toto statements (in-toto/attestation, spec/v1/envelope.md)."""


def sign_statement(body: bytes, key_file: Path) -> bytes:
    """Return a statement in a signed envelope, as JSON text. Raises DependencyUnavailable.

    The file holds an Ed25519 key as unencrypted PKCS #8 in PEM. It is read on every call, so the key can be
    rotated.
    """
    # Imported here because loading it takes time, and only signing needs it.
    from cryptography.hazmat.primitives.asymmetric.ed25519 import Ed25519PrivateKey
    from cryptography.hazmat.primitives.serialization import load_pem_private_key

    try:
        key = load_pem_private_key(key_file.read_bytes(), password=None)
    except (OSError, ValueError, TypeError) as error:
        raise DependencyUnavailable(f"cannot read {key_file} as a PEM private key: {error}") from error
    if not isinstance(key, Ed25519PrivateKey):
        raise DependencyUnavailable(
            f"{key_file} is not an Ed25519 key; create one with `openssl genpkey -algorithm ed25519`"
        )
    signature = key.sign(pre_authentication_encoding(PAYLOAD_TYPE, body))
    key_id = hashlib.sha256(
        key.public_key().public_bytes_raw()
    ).hexdigest()  # a hint for verifiers, which is not signed
    envelope = {
        "payloadType": PAYLOAD_TYPE,
        "payload": base64.b64encode(body).decode(),
        "signatures": [{"keyid": key_id, "sig": base64.b64encode(signature).decode()}],
    }
    return json.dumps(envelope, separators=(",", ":")).encode()


def pre_authentication_encoding(payload_type: str, body: bytes) -> bytes:
    """Return the bytes that a signature covers. Lengths are in bytes."""
    encoded_type = payload_type.encode()
    return b"DSSEv1 %d %s %d %s" % (len(encoded_type), encoded_type, len(body), body)
