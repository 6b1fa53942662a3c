"""Reads the software bill of materials (SBOM) of an image from the log of its scanner.

The log contains only the SBOM, see components/manifests/scan.py: Trivy's `--format cyclonedx`, a JSON
object with `bomFormat: CycloneDX` (trivy.dev, docs/supply-chain/sbom; cyclonedx.org, specification).
"""

import json
from typing import Final

from automation.ports import ByteStream
from kn_common.system import REAL, System

MAX_SBOM_BYTES: Final = 9 * 1024 * 1024
"""Maximum size of an SBOM. The kubelet rotates container logs at 10 MiB."""
SBOM_TIMEOUT_SECONDS: Final = 15.0
"""Timeout for reading an SBOM, which blocks the function's other events."""


def read_scanner_log(log: ByteStream, system: System = REAL) -> bytes:
    """Read a scanner's log and close it.

    Raises ValueError if it is too long or too slow, and DependencyUnavailable.
    """
    body, deadline = bytearray(), system.monotonic() + SBOM_TIMEOUT_SECONDS
    try:
        while chunk := log.read():
            body += chunk
            if len(body) > MAX_SBOM_BYTES or system.monotonic() > deadline:
                raise ValueError(
                    f"the scanner's log exceeds {MAX_SBOM_BYTES} bytes or could not be read in time"
                )
    finally:
        log.close()
    return bytes(body)


def validate_sbom(body: bytes) -> bytes:
    """Return a scanner's log if it is an SBOM. Raises ValueError."""
    try:
        document = json.loads(body)
    except (ValueError, RecursionError) as error:
        raise ValueError(f"the scanner's log is not valid JSON: {str(error)[:100]}") from error
    if not isinstance(document, dict) or document.get("bomFormat") != "CycloneDX":
        raise ValueError("the scanner's log is not a CycloneDX SBOM")
    return body
