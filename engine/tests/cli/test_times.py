"""Parsing of durations."""

import argparse
import re

import pytest

from engine.cli import times
from engine.tests.cli.conftest import SampleProject


@pytest.mark.parametrize(
    ("text", "seconds"), [("90", 90), ("30s", 30), ("1.5s", 1.5), ("2m30s", 150), ("1h", 3600), ("0", 0)]
)
def test_parses_go_durations(text: str, seconds: float) -> None:
    assert times.seconds(text) == seconds


@pytest.mark.parametrize("text", ["", "soon", "-3", "3 s", "1d"])
def test_rejects_invalid_duration(shop: SampleProject, text: str) -> None:
    with pytest.raises(
        argparse.ArgumentTypeError, match=f"^{re.escape(repr(text))} is not a duration such as"
    ):
        times.seconds(text)
    assert shop.run("up", f"--lock-timeout={text}").code == 2
