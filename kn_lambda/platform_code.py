"""Makes the platform's packages importable, from a checkout or from inside the installed package.

Other distributions may have packages with these names, so they are on the import path of this program only.
"""

import sys
from pathlib import Path
from typing import Final

_HERE: Final = Path(__file__).resolve().parent
_BUNDLED: Final = _HERE / "_source"
ROOT: Final = _BUNDLED if _BUNDLED.is_dir() else _HERE.parent
"""Folder with `automation`, `runtimes`, `examples` and the other packages."""

IS_CHECKOUT: Final = ROOT != _BUNDLED
"""Whether this is a checkout, or an editable install of one."""


def add_to_import_path() -> None:
    """Add the platform's packages to the import path. `main` calls this before importing a command."""
    if sys.path[:1] != [str(ROOT)]:  # It must be first: the current folder may have its own `service.py`.
        sys.path.insert(0, str(ROOT))
