"""Settings for adapters that reach storage over the S3 API."""

from components.settings.storage import StorageSettings
from tests.automation.environments import settings

CONTEXTS = "contexts"


def s3_settings(endpoint, **values):
    """Return settings for an S3 endpoint. The keys default to those of the local object store."""
    keys = {"access_key_id": "local", "secret_access_key": "local-secret"}
    storage = {"storage": StorageSettings(endpoint=endpoint), "context_bucket": CONTEXTS}
    return settings(**{"environment": "local", **keys, **storage, **values})
