"""What `import kn_lambda` provides inside a function.

The CLI's package of the same name declares these names for editors and unit tests. If it is installed, its
modules stay importable.
"""

import json
import os
import pkgutil
import sys
from importlib import import_module
from types import ModuleType
from typing import Any

__all__ = ["Context", "EmitError", "emit", "emit_async"]
__path__ = pkgutil.extend_path(__path__, __name__)

_WRAPPER = "knative-lambda"
"""The name under which `__main__.py` loads the wrapper."""
if _WRAPPER not in sys.modules:  # This is the process of a project's own server.
    sys.modules[_WRAPPER] = ModuleType(_WRAPPER)
    sys.modules[_WRAPPER].__path__ = [os.path.dirname(os.path.dirname(os.path.dirname(__file__)))]
_context, _publishing = import_module(f"{_WRAPPER}.context"), import_module(f"{_WRAPPER}.publishing")

Context = _context.Context
EmitError = _publishing.EmitError


def emit(event_type: str, data: Any = ..., /, **attributes: Any) -> str:
    """Publish an event, and return its ID once it is stored. Raises EmitError."""
    context = _context.current_invocation()
    inherited = context.inherited_attributes() if context else _forwarded_attributes()
    return str(_publishing.emit(event_type, data, attributes, context, inherited))


async def emit_async(event_type: str, data: Any = ..., /, **attributes: Any) -> str:
    """Like `emit`, but does not block the event loop."""
    import asyncio

    return await asyncio.to_thread(emit, event_type, data, **attributes)


def _forwarded_attributes() -> Any:
    """Return the attributes that the wrapper sent with the current request; see `sitecustomize.py`."""
    header = getattr(sys.modules.get("sitecustomize"), "inherited_attributes", None)
    return json.loads(header.get() if header else "{}")
