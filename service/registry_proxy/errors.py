"""Errors of the OCI distribution API."""


class RegistryError(Exception):
    """A request failed. Clients print the code and the message in the build's log."""

    status = 400
    code = "UNSUPPORTED"


class Denied(RegistryError):
    """The build may not make the request."""

    status = 403
    code = "DENIED"


class ManifestUnknown(RegistryError):
    """The manifest does not exist, or the build may not know that it does."""

    status = 404
    code = "MANIFEST_UNKNOWN"


class BlobUnknown(RegistryError):
    """The blob does not exist, or the build may not know that it does."""

    status = 404
    code = "BLOB_UNKNOWN"


class UploadUnknown(RegistryError):
    """The upload was not started, or has ended."""

    status = 404
    code = "BLOB_UPLOAD_UNKNOWN"


class DigestInvalid(RegistryError):
    """An upload does not have the digest that the client stated."""

    code = "DIGEST_INVALID"


class ManifestInvalid(RegistryError):
    """A pushed manifest is not a plain image manifest."""

    code = "MANIFEST_INVALID"
