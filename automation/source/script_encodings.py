"""Rejects scripts that are not UTF-8. Node.js would run them, with other characters in their strings."""

import posixpath
import re
from typing import Final

from automation.source.code import Code
from automation.source.handler_files import SCRIPTS
from automation.source.manifest_files import InvalidManifest
from automation.source.typescript import IMPORT

_NOT_OWN_CODE: Final = re.compile(r"(?:^|/)(?:node_modules|public|static|assets)/")
"""Installed packages, and files for browsers, which may declare another encoding."""


def reject_misencoded_scripts(code: Code) -> None:
    """Raise InvalidManifest if a script, or a JSON file that one imports, is not UTF-8."""
    paths = [
        path for path in code if path.endswith((*SCRIPTS, ".jsx", ".tsx")) and not _NOT_OWN_CODE.search(path)
    ]
    imported = set[str]()
    for path, content in code.scan(paths):
        text = _decode(path, content)
        names = (match[3] for match in IMPORT.finditer(text) if match[3].startswith("."))
        imported |= {posixpath.normpath(posixpath.join(posixpath.dirname(path), name)) for name in names}
    documents = {f"{path.removesuffix('.json')}.json" for path in imported}
    for path, content in code.scan(documents & code.keys()):
        _decode(path, content)


def _decode(path: str, content: bytes) -> str:
    try:
        return content.decode()
    except UnicodeDecodeError as error:
        raise InvalidManifest(
            f"{path} is not UTF-8 text (byte {error.start + 1}); save it as UTF-8"
        ) from error
