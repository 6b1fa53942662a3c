"""Parses the bytes of a file once for each line of its input, and then prints a line."""

import json
import sys
from pathlib import Path

if __name__ == "__main__":
    body = Path(sys.argv[1]).read_bytes()
    for _ in sys.stdin:
        print(len(json.loads(body)), flush=True)
