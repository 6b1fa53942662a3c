"""Makes the platform's packages importable, from a checkout or from inside the installed package.

Other distributions may have packages with these names, so they are on the import path of this program only.
"""

import sys
from importlib import import_module
from pathlib import Path
from types import ModuleType
from typing import Final

_HERE: Final = Path(__file__).resolve().parent
_BUNDLED: Final = _HERE / "_source"
ROOT: Final = _BUNDLED if _BUNDLED.is_dir() else _HERE.parent
"""Folder with `automation`, `runtimes`, `examples` and the other packages."""

IS_CHECKOUT: Final = ROOT != _BUNDLED
"""Whether this is a checkout, or an editable install of one."""
_PRIVATE_PACKAGE: Final = "kn_lambda._platform"


def add_to_import_path() -> None:
    """Add the platform's packages to the import path. `main` calls this before importing a command."""
    if sys.path[:1] != [str(ROOT)]:  # It must be first: the current folder may have its own `service.py`.
        sys.path.insert(0, str(ROOT))


def module_command(module: str, *options: str) -> list[str]:
    """Return a command that runs a platform module without PYTHONPATH, which its children would inherit."""
    script = (
        f"import runpy, sys; sys.path.insert(0, {str(ROOT)!r}); "
        f"runpy.run_module({module!r}, run_name='__main__')"
    )
    return [sys.executable, "-P", *options, "-c", script]


def import_privately(name: str) -> ModuleType:
    """Import a module of the platform in a user's process, whose import path must not change.

    The module may import the platform's other modules only relatively.
    """
    package = sys.modules.setdefault(_PRIVATE_PACKAGE, ModuleType(_PRIVATE_PACKAGE))
    package.__path__ = [str(ROOT)]
    return import_module(f"{_PRIVATE_PACKAGE}.{name}")
