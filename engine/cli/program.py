"""Runs a project's program in this process, as Pulumi's language host does.

The program gets its own working folder, `sys.path` and `sys.argv`. Its modules are imported again for each
run.
"""

import contextlib
import os
import runpy
import sys
from collections.abc import Iterator
from pathlib import Path
from types import ModuleType
from typing import Final

from pulumi import RunError

import engine
from engine.cli.exit_codes import usage_error

_ENGINE: Final = Path(engine.__file__).parent


class ProjectProgram:
    """A program, given as a file or as a folder with `__main__.py`.

    Call it inside `isolated`, which restores the process's settings afterwards.
    """

    def __init__(self, path: Path) -> None:
        self._path = path.resolve()
        self._folder = self._path if self._path.is_dir() else self._path.parent
        script = self._path / "__main__.py" if self._path.is_dir() else self._path
        if not script.is_file():
            raise usage_error(f"no program found at {script}; create it, or set `main` in Pulumi.yaml")

    def __call__(self) -> None:
        """Run the program's code. Its registrations may still be in progress afterwards.

        `sys.exit()` counts as success. An exit with a nonzero code or a message raises RunError.
        """
        self._unload_project_modules()
        os.chdir(self._folder)
        sys.path.insert(0, str(self._folder))
        sys.argv = [str(self._path)]
        try:
            runpy.run_path(str(self._path), run_name="__main__")
        except SystemExit as error:
            if error.code not in (None, 0):
                raise RunError(f"the program exited with sys.exit({error.code!r})") from error

    @contextlib.contextmanager
    def isolated(self) -> Iterator[None]:
        """Restore the working folder, `sys.path`, `sys.argv` and the caller's modules afterwards."""
        folder, path, argv = os.getcwd(), list(sys.path), sys.argv
        modules = dict(sys.modules)
        try:
            yield
        finally:
            self._unload_project_modules()
            sys.modules.update(modules)
            os.chdir(folder)
            sys.path[:] = path
            sys.argv = argv

    def owns(self, file: str) -> bool:
        """Return whether a file belongs to the project, not to an installed package or this engine."""
        path = Path(file)
        inside = path.is_relative_to(self._folder) and not path.is_relative_to(_ENGINE)
        return inside and "site-packages" not in path.parts

    def _unload_project_modules(self) -> None:
        for name, module in list(sys.modules.items()):
            if name != "__main__" and self._is_project_module(module):
                del sys.modules[name]

    def _is_project_module(self, module: ModuleType) -> bool:
        file = getattr(module, "__file__", None)
        # A process has thousands of modules. Comparing strings first rules out most, without parsing paths.
        return isinstance(file, str) and file.startswith(str(self._folder)) and self.owns(file)
