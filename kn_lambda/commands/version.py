"""`--version`: the version of this program, and on a terminal that of the service."""

import os
import sys
from pathlib import Path

from service import VERSION


def overview() -> str:
    """Return this version, for scripts alone. A terminal gets the service's too, if that answers at once."""
    service = _of_service() if sys.stdout.isatty() else ""
    return f"{VERSION}\n{service}".rstrip()


def _of_service() -> str:
    from kn_lambda.client import Service
    from kn_lambda.errors import CommandError
    from kn_lambda.output import shown
    from kn_lambda.settings import find

    try:
        settings = find({}, os.environ, Path.cwd())
        if not settings.server:  # A port forwarding takes seconds.
            return ""
        with Service(settings) as service:
            version = service.version()
    except CommandError:
        return ""
    return shown(f"control plane {version} at {settings.server}") if version else ""
