"""Runs the dead-letter service: `python -m service.dead_letters`.

The exit status is 0 after a graceful shutdown, 2 for invalid settings, and 3 if the port is in use.
"""

import sys

from service.dead_letters.app import create_app
from service.dead_letters.settings import read
from service.servers.server import run

if __name__ == "__main__":
    sys.exit(run(read, create_app))
