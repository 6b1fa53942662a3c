"""Functions of the provider."""

import pytest

from engine.provider import ProviderError


def test_rejects_unsupported_functions(provider):
    with pytest.raises(ProviderError, match=r"kubernetes:helm:template.*Pulumi's own engine"):
        provider.invoke("kubernetes:helm:template", {})
