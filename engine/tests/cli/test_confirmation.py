"""Confirmation prompts."""

import pytest

from engine.tests.cli.conftest import SampleProject

pytestmark = pytest.mark.long


def test_up_without_a_terminal_needs_yes(dev: SampleProject) -> None:
    result = dev.run("up")

    assert result.code == 2
    assert "--yes or --skip-preview or --preview-only must be passed in" in result.err
    assert dev.world.calls == []
