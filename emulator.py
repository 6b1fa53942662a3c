"""Keeps `python -m emulator.platform` and its siblings working. The code is in local/emulator."""

from local import emulator

__path__ = emulator.__path__
