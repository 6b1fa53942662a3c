"""TLS settings for servers whose certificates come from a cluster's own certificate authority."""

import ssl
from pathlib import Path


def create_client_context(ca_file: str | Path | None) -> ssl.SSLContext:
    """Return a context that verifies the chain and the host name as kubectl does. Raises OSError.

    Python 3.13 also requires key identifiers and a key usage, which the authorities of older clusters lack.
    Earlier versions do not accept an intermediate authority in `ca_file` without its root.
    """
    context = ssl.create_default_context(cafile=ca_file)
    context.verify_flags = context.verify_flags & ~ssl.VERIFY_X509_STRICT | ssl.VERIFY_X509_PARTIAL_CHAIN
    return context
