"""Finds the main packages of a Go project, and the servers that their source code starts. No side effects.

The files are searched as text, because the control plane has no Go toolchain. The result only selects among
programs and shortens their startup. At run time, the proxy sees which ports a program really listens on.
"""

import functools
import posixpath
import re
from collections import defaultdict
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Final

from automation.source.code import Code
from automation.source.go_files import PACKAGE_CLAUSE, imports_of, is_built, locate_handler, module_path
from automation.source.handler_files import GO_STRINGS_AND_COMMENTS
from automation.source.manifest_files import InvalidManifest

_IGNORED: Final = re.compile(
    r"(?:^|/)(?:[._]|(?:vendor|testdata|node_modules)/)|_(?:test|windows|darwin)\.go$"
)
_MAIN: Final = re.compile(r"^func[ \t]+main\(", re.MULTILINE)
_LISTEN_CALL: Final = re.compile(r"\.ListenAndServe\(|\bnet\.Listen\(")
_SERVE_CALL: Final = re.compile(r"\bhttp\.Serve\(|\.ListenAndServeTLS\(|\bhttp\.Server\{")
"""Shows that there is a server, but not that there is another listener."""
_FRAMEWORK_CALL: Final = re.compile(r"\.(?:Run|Start|StartServer|Listen|Spin)\(")
_FRAMEWORK: Final = re.compile(
    r"github\.com/(?:gin-gonic/gin|labstack/echo|gofiber/fiber|beego/beego|astaxie/beego|kataras/iris"
    r"|cloudwego/hertz|gogf/gf|zeromicro/go-zero/rest|go-kratos/kratos|gobuffalo/buffalo|pocketbase/pocketbase"
    r"|go-fuego/fuego|GoogleCloudPlatform/functions-framework-go/funcframework)(?:/|$)|gofr\.dev/"
)
"""Packages that listen by themselves."""
_LAMBDA_PACKAGE: Final = re.compile(
    r"github\.com/(?:aws/aws-lambda-go/lambda(?:url)?|apex/gateway(?:/v\d+)?|akrylysov/algnhsa)"
)
"""Packages that start AWS Lambda's runtime."""
_LAMBDA_CALL: Final = re.compile(r"lambda(?:url)?\.Start\w*\(|\bruntime\.Start\(")
"""AWS's own samples import the package as `runtime`."""
_LAMBDA_LISTEN_CALL: Final = re.compile(r"\b(?:gateway|algnhsa)\.ListenAndServe\(")
"""These adapters imitate net/http, but do not listen."""
_PLATFORM_SUFFIX: Final = re.compile(
    r"_(?:aix|android|dragonfly|\w+bsd|illumos|ios|js|plan9|solaris|wasip1|zos"
    r"|386|amd64|arm\w*|loong64|mips\w*|ppc64\w*|riscv64|s390x|wasm)\.go$"
)
_CGO_CONSTRAINT: Final = re.compile(r"^//go:build\b.*\bcgo\b", re.MULTILINE)
_MAX_STEPS: Final = 1_000_000
"""Limit on the files and imports that are visited. Each program visits all packages that it uses."""
_MAJOR_VERSION: Final = re.compile(r"/v\d+$")


@dataclass(frozen=True, kw_only=True)
class _File:
    path: str
    imports: frozenset[str]
    has_main: bool
    is_conditional: bool
    """Whether a build constraint or its name may exclude it."""
    mentions_cgo: bool
    """Whether a build constraint makes it depend on whether cgo is enabled."""
    has_server: bool
    reads_port: bool
    listen_calls: int
    framework_calls: int


@dataclass(frozen=True, kw_only=True)
class MainPackage:
    """A program, with the packages of the project that it imports."""

    entry: str
    """Path of the file with `func main`."""
    main_files: tuple[str, ...]
    """Files that certainly declare `func main`. With several, the package does not compile."""
    name: str
    """Name that `go build` gives the executable."""
    import_path: str
    imports: frozenset[str]
    serves: bool
    is_lambda: bool
    """Whether it is an AWS Lambda function: it imports that runtime, and starts no server."""
    has_one_server: bool
    reads_port: bool

    @property
    def folder(self) -> str:
        """Folder of the package. The top folder is `.`."""
        return posixpath.dirname(self.entry) or "."


class Packages:
    """The packages of a project. Each is read once, when it is needed."""

    def __init__(self, code: Code) -> None:
        self._code = code
        self._paths: dict[str, list[str]] = defaultdict(list)
        self._files: dict[str, list[_File]] = {}
        self._steps = 0
        for path in sorted(code):
            if path.endswith(".go") and not _IGNORED.search(path):
                self._paths[posixpath.dirname(path) or "."].append(path)

    def programs(self, top: str = "") -> list[MainPackage]:
        """Return all programs in a folder and below it. Raises InvalidManifest."""
        folders = [folder for folder in self._paths if not top or f"{folder}/".startswith(f"{top}/")]
        self._read(folders)
        return [program for folder in folders if (program := self.program(folder))]

    def program(self, folder: str) -> MainPackage | None:
        """Return the program in a folder, if there is one. Raises InvalidManifest."""
        self._read([folder])
        entry = next((file.path for file in self._files[folder] if file.has_main), "")
        if not entry:
            return None
        location = locate_handler(self._code, entry)
        manifest = location.path_of("go.mod")
        module = module_path(self._code, manifest) if manifest in self._code else "parser"
        import_path = posixpath.normpath(f"{module}/{location.package}")
        files = self._reachable_files(folder)
        imports = frozenset().union(*(file.imports for file in files))
        has_framework = any(map(_FRAMEWORK.match, imports))
        servers = sum(file.listen_calls for file in files)
        framework_calls = sum(file.framework_calls for file in files) if has_framework else 0
        has_server = bool(servers or framework_calls) or any(file.has_server for file in files)
        # Adapters pass Lambda's events to the router of a framework, which then does not listen.
        is_lambda = any(map(_LAMBDA_PACKAGE.fullmatch, imports)) and not has_server
        servers += max(1, framework_calls) if has_framework else 0
        return MainPackage(
            entry=entry,
            main_files=tuple(
                file.path for file in self._files[folder] if file.has_main and not file.is_conditional
            ),
            name=posixpath.basename(_MAJOR_VERSION.sub("", import_path)),
            import_path=import_path,
            imports=imports,
            serves=has_server or (has_framework and not is_lambda),
            is_lambda=is_lambda,
            has_one_server=servers == 1 and "net/http/pprof" not in imports,
            reads_port=any(file.reads_port for file in files),
        )

    def list_external_imports(self, folders: Iterable[str]) -> set[str]:
        """Return the packages outside the project that those in the folders import, also indirectly."""
        files = (file for folder in folders for file in self._reachable_files(folder))
        return {name for file in files for name in file.imports} - self._folders_by_import_path.keys()

    def reject_cgo(self, folders: Iterable[str]) -> None:
        """Raise InvalidManifest if the folders' packages need a file that Go silently omits without cgo."""
        files = [file for folder in folders for file in self._reachable_files(folder)]
        prepared = {posixpath.dirname(file.path) for file in files if file.mentions_cgo}
        for file in files:
            is_foreign = _PLATFORM_SUFFIX.search(file.path) and not file.path.endswith(
                ("amd64.go", "arm64.go")
            )
            if "C" in file.imports and not (is_foreign or posixpath.dirname(file.path) in prepared):
                raise InvalidManifest(
                    f'{file.path} has `import "C"`, but builds have no cgo, so Go would omit the file; '
                    "rewrite it in Go, mark it as optional with `//go:build cgo`, or use your own Dockerfile"
                )

    @functools.cached_property
    def _folders_by_import_path(self) -> dict[str, str]:
        @functools.cache
        def read_module(path: str) -> str:
            match = re.search(r'(?m)^module\s++"?([^\s"]{1,255})', self._code.text(path))
            return match[1] if match else "parser"

        folders = {}
        for folder, paths in self._paths.items():
            location = locate_handler(self._code, paths[0])
            folders[posixpath.normpath(f"{read_module(location.path_of('go.mod'))}/{location.package}")] = (
                folder
            )
        return folders

    def _reachable_files(self, folder: str) -> list[_File]:
        reached, pending = set[str](), {folder}
        while pending:
            self._read(sorted(pending))
            reached |= pending
            imports = {name for each in pending for file in self._files[each] for name in file.imports}
            self._steps += sum(1 + len(file.imports) for each in pending for file in self._files[each])
            if self._steps > _MAX_STEPS:
                raise InvalidManifest(
                    "the Go programs have too many imports to search for a server; set spec.runtime.handler "
                    "to the program, such as `cmd/shop/main.main`, or upload only the packages that it uses"
                )
            known = self._folders_by_import_path
            pending = {known[name] for name in imports if name in known} - reached
        return [file for each in sorted(reached) for file in self._files[each]]

    def _read(self, folders: list[str]) -> None:
        """Read packages in one stream. A large project would not fit in the cache of `Code`."""
        unread = [folder for folder in folders if folder not in self._files]
        if not unread:
            return
        self._files |= {folder: [] for folder in unread}
        for path, content in self._code.scan(
            path for folder in unread for path in self._paths.get(folder, ())
        ):
            text = content.decode("utf-8-sig", "replace")
            if is_built(text):
                self._files[posixpath.dirname(path) or "."].append(_scan(path, text))


def _scan(path: str, text: str) -> _File:
    source = GO_STRINGS_AND_COMMENTS.sub(_blank, text)
    package, imports = PACKAGE_CLAUSE.search(source), frozenset(imports_of(text))
    is_gin_default = "github.com/gin-gonic/gin" in imports and ".Run()" in source
    if any(map(_LAMBDA_PACKAGE.fullmatch, imports)):
        source = _LAMBDA_LISTEN_CALL.sub("", source)
    return _File(
        path=path,
        imports=imports,
        has_main=bool(package and package[1] == "main" and _MAIN.search(source)),
        is_conditional="//go:build" in text or "+build" in text or bool(_PLATFORM_SUFFIX.search(path)),
        mentions_cgo=_CGO_CONSTRAINT.search(text) is not None,
        has_server=_SERVE_CALL.search(source) is not None,
        reads_port='"PORT"' in source or is_gin_default,
        listen_calls=len(_LISTEN_CALL.findall(source)),
        framework_calls=len(_FRAMEWORK_CALL.findall(_LAMBDA_CALL.sub("", source))),
    )


def _blank(match: re.Match[str]) -> str:
    """Remove a comment. Empty a string, unless it names the variable PORT, also in a struct tag."""
    return "" if match[0].startswith("/") else '"PORT"' if '"PORT"' in match[0] else '""'
