"""`--version`: prints the client's version, and on a terminal also the control plane's."""

import os
import sys
from pathlib import Path

from service import VERSION


def overview() -> str:
    """Return the client version. On a terminal, add the control plane version if it is available."""
    server_version = _control_plane_version() if sys.stdout.isatty() else ""
    return f"{VERSION}\n{server_version}".rstrip()


def _control_plane_version() -> str:
    from kn_common.terminal_text import to_one_line
    from kn_lambda.api.client import Service
    from kn_lambda.config.settings import resolve_settings
    from kn_lambda.errors import CommandError

    try:
        settings = resolve_settings({}, os.environ, Path.cwd())
        if not settings.server:  # Port forwarding would take seconds.
            return ""
        with Service(settings) as service:
            version = service.version()
    except CommandError:
        return ""
    return to_one_line(f"control plane {version} at {settings.server}") if version else ""
