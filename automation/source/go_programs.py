"""Selects the Go program that serves a function's requests, and the command that starts it. No side effects.

The order is: the configured handler, the Procfile's `web` command, the program in the top folder if it starts
a server, and the only other program that does. An event handler always stays an event handler. A program that
calls `lambda.Start` is selected in the same way as a server, but it is an event handler.
"""

import posixpath
import re
from collections.abc import Mapping, Sequence
from dataclasses import dataclass
from typing import Final

from automation.source import go_handlers
from automation.source.code import Code
from automation.source.go_files import PACKAGE_PATH
from automation.source.go_packages import MainPackage, Packages
from automation.source.handler_files import GO_NAMES, defines, sources
from automation.source.manifest_files import InvalidManifest
from automation.source.start_commands import web_command, web_command_origin
from components.manifests.function import OWN_SERVER

MAIN: Final = "main"
"""The function in the handler name of a program, such as `cmd/shop/main.main`."""

_SIMPLE_COMMAND: Final = re.compile(
    r"""(?P<prefix>(?:^|[;&|(]|\s-c\s+['"])\s*(?:(?:exec|env|\w+=(?:"[^"]*"|'[^']*'|[^\s'";&|])*)\s+)*)
    (?:go\s+run\s+(?P<target>[^\s;&|)'"]+)(?:\s+\S+\.go\b)*|(?P<word>[\w./-]+)(?=$|[\s;&|)'"]))""",
    re.VERBOSE,
)
"""Matches the start of each command in a command line, up to the program that it runs."""
_OTHER_MANIFESTS: Final = ("package.json", "requirements.txt", "pyproject.toml")
_AUXILIARY: Final = re.compile(r"(?:^|/)(?:examples?|samples?|demos?|docs?|tools|scripts|hack|tests?|e2e)/")


@dataclass(frozen=True, kw_only=True)
class Program:
    """The program that serves requests."""

    entry: str
    """Path of the file with `func main`."""
    reason: str
    """What is served and why, as a phrase for the user."""
    is_lambda: bool = False


@dataclass(frozen=True, kw_only=True)
class Start:
    """How an image starts its server."""

    packages: Mapping[str, str]
    """Folders of the programs to build, by the names of their executables."""
    arguments: Sequence[str]
    """Arguments of the wrapper's proxy. The last is the shell command."""
    imports: frozenset[str]


@dataclass(frozen=True)
class _Command:
    written: str
    runnable: str
    """The command with each program called by its name."""
    programs: Sequence[MainPackage]

    @property
    def server(self) -> MainPackage:
        """The last program that starts a server. Earlier ones usually prepare, as migrations do."""
        return ([program for program in self.programs if program.serves] or self.programs)[-1]


def find_program(code: Code, named: str = "", entry: str = "") -> Program | None:
    """Return the program that serves requests, or None if there is a handler function or no such program.

    `named` is the configured handler. `entry` is the Go file in which a handler would be expected, if any.
    Raises InvalidManifest if several programs could be meant.
    """
    packages, function = Packages(code), named.rpartition(".")[2]
    own = packages.program(posixpath.dirname(entry) or ".") if entry else None
    if function not in ("", MAIN, OWN_SERVER) or (function == MAIN and "." in named and not own):
        return None
    if own and function == MAIN:
        return _select(own, "it is the configured handler")
    has_function = bool(entry) and not own and _has_handler_function(code, entry)
    if has_function and not go_handlers.go_application(code, entry):
        return None
    if command := _read_command(code, packages, ""):
        reason = f"`{command.written}`, from {web_command_origin(code)}"
        return Program(entry=command.server.entry, reason=reason, is_lambda=command.server.is_lambda)
    if has_function or named == OWN_SERVER or _starts_other_language(code):
        return None
    if own and (own.serves or own.is_lambda):
        return _select(own, f"it {_activity(own)}")
    return _find_only_server(packages)


def plan_start(code: Code, entry: str, named: str = "", folder: str = "") -> Start | None:
    """Return how to start the program of an entry file, or None if the file is not part of a server.

    `folder` is the function's folder in a monorepo. Raises InvalidManifest.
    """
    packages, function = Packages(code), named.rpartition(".")[2]
    server = packages.program(posixpath.dirname(entry) or ".") if function in ("", MAIN, OWN_SERVER) else None
    if server is None:
        return None
    command = _read_command(code, packages, folder)
    if command is None or server not in command.programs:
        if not (server.serves or server.is_lambda or named):
            return None
        command = _Command("", f"exec {server.name}", [server])
    for program in command.programs:
        if not PACKAGE_PATH.fullmatch(program.folder):
            raise InvalidManifest(
                f"Go does not allow a package in a directory named {program.folder!r}; rename the directory"
            )
        if len(program.main_files) > 1:
            first, second, *_ = program.main_files
            raise InvalidManifest(
                f"{first} and {second} both declare func main, but Go builds a directory as one program; "
                f"move each into its own directory, such as {second.removesuffix('.go')}/main.go"
            )
    hints = {
        "-one-server": server.has_one_server,
        "-reads-port": server.reads_port,
        "-lambda": server.is_lambda,
    }
    return Start(
        packages={program.name: program.folder for program in command.programs},
        arguments=[*(flag for flag, applies in hints.items() if applies), "--", command.runnable],
        imports=frozenset().union(*(program.imports for program in command.programs)),
    )


def _has_handler_function(code: Code, entry: str) -> bool:
    variable = re.compile(rf"^var[ \t]+(?:{'|'.join(GO_NAMES)})\b", re.MULTILINE)
    files = sources(code, entry.removesuffix(posixpath.basename(entry)), (".go",))
    return any(defines(code, path, "handler") or variable.search(code.text(path)) for path in files)


def _starts_other_language(code: Code) -> bool:
    """Return whether a Procfile that names no Go program belongs to Python or JavaScript."""
    return bool(web_command(code)) and any(name in code for name in _OTHER_MANIFESTS)


def _servers(programs: Sequence[MainPackage]) -> list[MainPackage]:
    """Return the programs that start a server. Examples and tools count only if there is no other."""
    servers = [program for program in programs if program.serves]
    return [server for server in servers if not _AUXILIARY.search(server.entry)] or servers


def _find_only_server(packages: Packages) -> Program | None:
    programs = packages.programs()
    servers = _servers(programs) or [program for program in programs if program.is_lambda]
    if len(servers) > 1:
        choices = ", or ".join(f"`{server.entry.removesuffix('.go')}.{MAIN}`" for server in servers[:10])
        raise InvalidManifest(
            f"{len(servers)} Go programs {'start a server' if servers[0].serves else 'call lambda.Start'}; "
            "to select one, set spec.runtime.handler "
            f"(CLI: --handler) to {choices}"
        )
    return _select(servers[0], f"it is the only one that {_activity(servers[0])}") if servers else None


def _activity(program: MainPackage) -> str:
    return "calls lambda.Start" if program.is_lambda else "starts a server"


def _select(program: MainPackage, cause: str) -> Program:
    reason = f"the program {program.entry if program.folder == '.' else program.folder}, because {cause}"
    return Program(entry=program.entry, reason=reason, is_lambda=program.is_lambda)


def _read_command(code: Code, packages: Packages, folder: str) -> _Command | None:
    """Return the Procfile's `web` command if it runs a Go program of the project. Raises InvalidManifest."""
    written, used = web_command(code, folder), list[MainPackage]()
    programs = packages.programs(folder) if written else []
    if not programs:
        return None

    def resolve(match: re.Match[str]) -> str:
        program = _program_of(match, code, programs, folder)
        used.extend([program] if program else [])
        return f"{match['prefix']}{program.name}" if program else match[0]

    runnable = _SIMPLE_COMMAND.sub(resolve, written)
    paths = (posixpath.normpath(posixpath.join(folder, word)) for word in re.findall(r"[\w./-]+", written))
    for path in dict.fromkeys(paths):
        if _is_script(code, path):  # It finds the programs in bin/.
            names = set(re.findall(r"[\w.-]+", code.text(path)))
            used.extend(program for program in programs if program.name in names)
    if used:
        return _Command(written, runnable, list(dict.fromkeys(used)))
    if any(posixpath.join(folder, name) in code for name in _OTHER_MANIFESTS):
        return None
    # Other platforms name the only executable `main`, `out` or `bin/application`.
    servers, last = _servers(programs) or programs, [*_SIMPLE_COMMAND.finditer(written)][-1:]
    if len(servers) == 1 and last and last[0]["word"] not in ("sh", "bash"):
        start, end = last[0].span("word")
        if posixpath.normpath(posixpath.join(folder, last[0]["word"])) not in code:
            return _Command(written, f"{written[:start]}{servers[0].name}{written[end:]}", servers)
    raise InvalidManifest(
        f"{web_command_origin(code)} `{written}` runs none of the Go programs; use one of "
        f"{', '.join(f'bin/{program.name}' for program in programs[:10])}"
    )


def _program_of(
    match: re.Match[str], code: Code, programs: Sequence[MainPackage], folder: str
) -> MainPackage | None:
    """Return the program that one command runs, if any. Raises InvalidManifest."""
    word, target = match["word"], match["target"]
    if word == "go" or (target and target.startswith("-")):
        raise InvalidManifest(
            f"{web_command_origin(code)} needs the Go toolchain, which is not in the image; the build "
            f"compiles the programs, so use `bin/{programs[0].name}` or `go run PACKAGE`"
        )
    path = posixpath.normpath(posixpath.join(folder, word or target))
    if word:
        named = [program for program in programs if program.name == posixpath.basename(word)]
        return None if _is_script(code, path) else next(iter(_servers(named) or named), None)
    package = (posixpath.dirname(path) or ".") if path.endswith(".go") else path
    for program in programs:
        if package == program.folder or target == program.import_path:
            return program
    raise InvalidManifest(
        f"{web_command_origin(code)} has `go run {target}`, but that is not a main package; use one of "
        f"{', '.join(f'./{program.folder}'.removesuffix('/.') for program in programs[:10])}"
    )


def _is_script(code: Code, path: str) -> bool:
    return path in code and (path.endswith(".sh") or code.head(path).startswith(b"#!"))
