"""Lazy import of providers."""

import subprocess
import sys
from pathlib import Path

import pytest

from engine import Unsupported
from engine.cli import providers


def test_providers_are_imported_lazily() -> None:
    text = (
        "import sys; from engine.cli import main, providers; providers.factories(); "
        "print([m for m in sys.modules if m.startswith(('engine.kubernetes', 'engine.aws', 'boto'))])"
    )

    result = subprocess.run(
        [sys.executable, "-c", text],
        cwd=Path(__file__).parents[3],
        capture_output=True,
        text=True,
        check=True,
    )

    assert result.stdout == "[]\n"


def test_every_provider_can_be_created() -> None:
    for package, factory in providers.factories().items():
        provider = factory()

        assert hasattr(provider, "check_config"), package
        assert isinstance(factory, providers.LazyFactory)
        factory.close()


def test_reports_uninstalled_provider() -> None:
    factory = providers.LazyFactory("random", "engine.nowhere:RandomProviders")

    with pytest.raises(Unsupported, match="provider for package 'random' is not installed"):
        factory()
    factory.close()
