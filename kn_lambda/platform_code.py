"""Makes the platform's packages importable, from a checkout or from inside the installed package.

Other distributions may have packages with these names, so they are on the import path of this program only.
"""

import sys
from pathlib import Path
from typing import Final

_HERE: Final = Path(__file__).resolve().parent
_PACKED: Final = _HERE / "_source"
ROOT: Final = _PACKED if _PACKED.is_dir() else _HERE.parent
"""Folder with `automation`, `runtimes`, `examples` and the other packages."""

IS_CHECKOUT: Final = ROOT != _PACKED
"""Whether this is a checkout, or an editable install of one."""


def use() -> None:
    """Put the platform's packages on the import path. `main` does that before it imports a command."""
    if sys.path[:1] != [str(ROOT)]:  # first: the current folder may have a `service.py` of its own
        sys.path.insert(0, str(ROOT))
