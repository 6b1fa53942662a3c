"""Builds Flux's notification-controller, which serves the Receivers."""

from pathlib import Path

from tests.infrastructure import go
from tests.infrastructure.layout import CACHE

PROGRAM = "notification-controller"
MODULE = f"github.com/fluxcd/{PROGRAM}"
VERSION = "v1.10.2"
"""Its Receiver CRD is the one in data_pins.toml."""


def build_notification_controller() -> Path:
    """Build the program unless it is cached, and return it."""
    target, workspace = CACHE / "bin" / f"{PROGRAM}-{VERSION}", CACHE / "src" / PROGRAM
    return go.build(target, MODULE, workspace, [f"require {MODULE} {VERSION}"], toolchain="go1.27.0")
