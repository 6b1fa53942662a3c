"""Runs the dead-letter service: `python -m service.dead_letters`.

The exit status is 0 after a graceful shutdown, 2 for invalid settings, and 3 if the port is in use.
"""

import ctypes
import gc
import sys
from typing import Final

from service.dead_letters.app import create_app
from service.dead_letters.settings import read
from service.servers.server import run

_M_MMAP_THRESHOLD: Final = -3

if __name__ == "__main__":
    # Without a fixed threshold, glibc moves large bodies to the heap, which keeps them after they are freed.
    if mallopt := getattr(ctypes.CDLL(None), "mallopt", None):
        mallopt(_M_MMAP_THRESHOLD, 1024 * 1024)
    gc.freeze()  # The collection after each scan then skips the imported modules.
    sys.exit(run(read, create_app))
