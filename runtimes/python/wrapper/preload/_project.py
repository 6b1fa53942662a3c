"""Stands for a project folder that is itself a package, because its handler has relative imports.

It is a file on `sys.path`, so that the workers of a process pool can import the function's modules too.
"""

import importlib.util
import os
import sys

__path__ = [os.environ["KNATIVE_LAMBDA_PACKAGE_FOLDER"]]

_init_file = os.path.join(__path__[0], "__init__.py")
_spec = importlib.util.spec_from_file_location(__name__, _init_file) if os.path.isfile(_init_file) else None
if _spec and _spec.loader:
    sys.modules[__name__] = importlib.util.module_from_spec(_spec)
    _spec.loader.exec_module(sys.modules[__name__])
