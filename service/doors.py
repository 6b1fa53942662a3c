"""Keeps `python -m service.doors FILE` working. The route table is in `service.route_policy`."""

import sys
from pathlib import Path

from service.route_policy import write_page

if __name__ == "__main__":
    write_page(Path(sys.argv[1]))
