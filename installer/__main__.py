"""Runs `kn-lambda env up` or `kn-lambda env bundle`."""

import sys

from installer import bundle, command

sys.exit({"up": command.main, "bundle": bundle.main}[sys.argv[1]](sys.argv[2:]))
