"""Reads a typed or pasted value from a terminal, without showing it.

`getpass` reads one line of at most 4,095 bytes, and discards the rest of a pasted key.
"""

import os
import re
import select
import sys
import termios
from typing import Final

_PASTE_START: Final = b"\x1b[200~"
_PASTE_END: Final = b"\x1b[201~"
_BRACKETED_PASTE: Final = "\x1b[?2004{}"
"""With `h`, asks the terminal to enclose pasted text in the two markers. `l` turns that off."""
_PASTE_PAUSE_SECONDS: Final = 0.3
"""Without the markers, a line break ends the input unless more follows within this time."""
_END_OF_FILE: Final = b"\x04"
_ERASE_LINE: Final = b"\x15"
_ERASE_CHARACTER: Final = re.compile(rb"(?s)(?:[^\x80-\xbf\x08\x7f][\x80-\xbf]*|^)[\x08\x7f]")


def read(prompt: str) -> bytes:
    """Return the input up to Enter or Ctrl-D, with LF line ends and without trailing ones."""
    terminal = sys.stdin.fileno()
    saved, settings = termios.tcgetattr(terminal), termios.tcgetattr(terminal)
    settings[0] &= ~termios.ICRNL
    settings[3] &= ~(termios.ECHO | termios.ICANON)
    settings[6][termios.VMIN], settings[6][termios.VTIME] = 1, 0
    has_markers = sys.stderr.isatty() and os.environ.get("TERM") != "dumb"
    termios.tcsetattr(terminal, termios.TCSAFLUSH, settings)
    try:
        sys.stderr.write(_BRACKETED_PASTE.format("h") * has_markers + prompt)
        sys.stderr.flush()
        return _apply_editing_keys(_read_until_end(terminal))
    finally:
        # Whatever is still on its way must not reach the shell.
        termios.tcsetattr(terminal, termios.TCSAFLUSH, saved)
        sys.stderr.write(_BRACKETED_PASTE.format("l") * has_markers + "\n")


def _read_until_end(terminal: int) -> bytes:
    data = b""
    while chunk := os.read(terminal, 65536):
        data += chunk
        if data.rfind(_PASTE_START) > data.rfind(_PASTE_END):
            continue
        if _END_OF_FILE in chunk:
            break
        if data.endswith((b"\r", b"\n")) and not select.select([terminal], [], [], _PASTE_PAUSE_SECONDS)[0]:
            break
    return data


def _apply_editing_keys(data: bytes) -> bytes:
    data = data.replace(_PASTE_START, b"").replace(_PASTE_END, b"")
    data = data.partition(_END_OF_FILE)[0].rpartition(_ERASE_LINE)[2]
    count = 1
    while count:
        data, count = _ERASE_CHARACTER.subn(b"", data)
    return re.sub(rb"\r\n?", b"\n", data).rstrip(b"\n")
