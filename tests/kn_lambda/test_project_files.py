"""Tests which files of a folder are uploaded, with and without Git."""

import io
import os
import shutil
import tarfile
from pathlib import Path

import pytest

from kn_lambda.project.git import commit_of
from kn_lambda.project.project_files import collect_contents, list_files, pack
from kn_lambda.sdk import archives
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import NODEJS, PYTHON, git, handlers, raises_command_error, tree, write_files

PARSER = handlers("parser.py")


@pytest.fixture
def repository(here):
    git(here, "init")
    return here


@pytest.fixture(params=["git", "no program git", "no repository"])
def project(request, here, monkeypatch):
    """The current folder, in each of the three cases."""
    if request.param != "no repository":
        git(here, "init")
    if request.param != "git":
        monkeypatch.setenv("PATH", str(here))
    return here


def ignoring(*patterns):
    return {".gitignore": "\n".join(patterns)}


def packed_by_client(folder, handler=""):
    with tarfile.open(fileobj=io.BytesIO(archives.pack(folder, find_handler=lambda _: handler))) as archive:
        return set(archive.getnames())


NESTED = ignoring("*.csv") | {"lib/.gitignore": "!good.csv\n/own"}
FUNCIGNORE = ignoring("conf/") | {".funcignore": "tests/\n!conf/key.pem\n!.env\n"}
CRLF_IGNORE = {".gitignore": "*.pem\r\nGrüße.txt\r\ndata/*\r\n!data/ok\r\n"}
TOOL_FILES = tree(
    ignoring("node_modules/", ".venv", "__pycache__"), ".venv/pyvenv.cfg __pycache__/parser.pyc"
)


@cases(
    any_editor=(CRLF_IGNORE, "data/ok b.txt", "Grüße.txt a.pem data/x"),
    nested=(NESTED, "lib/good.csv own", "bad.csv lib/own"),
    settings=(tree("sub/.env"), ".env.example", ".env .env.local .envrc sub/"),
    another_language=(tree(TOOL_FILES, "node_modules/ms/index.js"), "", "node_modules/"),
    the_own_file_decides=(tree(FUNCIGNORE, "tests/test_it.py"), "conf/key.pem .env", "conf/other.pem tests/"),
    parent_is_ignored=(tree(ignoring("keys/", "!*.json"), "keys/a.json"), "a.json", "keys/"),
    ignored_funcignore=(tree(ignoring("old/"), {"old/.funcignore": "!.env"}, "old/.env"), "", "old/"),
    invalid_lines=(ignoring("!", "\\", "[z-a]", "[[:x:]]", "*.pem"), "", "a.pem"),
)
def test_excludes_and_lists_ignored_files(files, sent, left_out, project):
    names = left_out.split()
    contents = collect_contents(
        write_files(project, PARSER, files, sent, *(name for name in names if name[-1] != "/"))
    )
    assert {path for path in contents.files if not path.endswith("ignore")} == {"parser.py", *sent.split()}
    assert contents.left_out == names
    assert contents.notices.startswith(
        f"excluded: {', '.join(names)} (to include a file, add the line !NAME to .funcignore)"
    )


def test_advice_for_a_folder_includes_it(project):
    write_files(project, PARSER, {".funcignore": "*\n!parser.py\n!lib/"}, "lib/a/b.py")
    assert "a folder needs !NAME/**" in collect_contents(project).notices
    write_files(project, {".funcignore": "*\n!parser.py\n!lib/**"})
    assert "lib/a/b.py" in collect_contents(project).files


def test_invalid_package_json_is_reported_before_function_folders(project):
    files = {"package.json": '{"main": "lib/start.js",}', "lib/start.js": "exports.handler = () => 1;"}
    with raises_command_error("package.json is not valid JSON"):
        collect_contents(write_files(project, files))


MAIN = tree({"package.json": '{"main": "dist/index.js"}'}, handlers("dist/index.js"), "dist/lib/a.js build/x")
COMPILED = tree({"package.json": '{"main": "index"}'}, handlers("index.js"), "lib/a.ts lib/a.js")
WHEELS = PARSER | {"requirements.txt": "# see secrets/README\n-r more.txt\nx @ file:wheels/x.whl\n"}
EMBEDS = {"parser.go": "package p\n//go:embed web/* all:data\n", "go.mod": "module x\nreplace y => ./gen"}
IMAGE = {"Dockerfile": "FROM x\nCOPY . .\nCOPY app cfg /app/\n"}
COPIES = {
    "Dockerfile": "FROM x\n# COPY a a\nCOPY --from=build b b\nCOPY * c/gone.py ./\n"
    'copy --chown=1 \\\n  ./d/*.jar /\nCOPY ["e f", "/e"]\nCOPY .env .\n'
}
BUILT = '{"main": "dist/index.js", "scripts": {"build": "tsc"}, "devDependencies": {"typescript": "5"}}'
WITH_SCRIPT = {"package.json": BUILT} | handlers("dist/index.js src/index.js")
WITH_PATHS = {"package.json": '{"main": "keys/gone.js", "scripts": {"a": "./keys/a.sh"}}'} | handlers(
    "index.js"
)
VERSIONS = PARSER | {".python-version": "3.13", "app/.nvmrc": "24", "out/.nvmrc": "24"}


@cases(
    main=(MAIN, "dist/a.pem dist/.env", "dist/ *.pem build lib", "", "build/ dist/.env dist/a.pem"),
    compiled=(COMPILED, "local.json secrets/a.js", "*.js local.json secrets/", "", "local.json secrets/"),
    by_path=(
        COMPILED | {"keys/.gitignore": "own.js"},
        "conf/a conf/local.js keys/own.js",
        "/index.js lib/*.js conf/local.js",
        "",
        "conf/local.js keys/own.js",
    ),
    by_path_in_folder=(MAIN, "dist/lib/key.json", "dist/* dist/lib/key.json", "", "dist/lib/key.json"),
    handler=(handlers("build/app/main.py"), "build/app/lib.py", "build", "build.app.main.handler", ""),
    requirements=(
        WHEELS,
        "wheels/x more.txt secrets/a",
        "wheels more.txt secrets",
        "",
        "more.txt secrets/ wheels/",
    ),
    go=(EMBEDS, "web/a data/b gen/go.mod", "web data gen", "", "data/ gen/ web/"),
    paths=(WITH_PATHS, "keys/a.sh keys/a.js", "keys", "", "keys/"),
    mistyped=(PARSER, "keys/a.py", "keys", "keys.handler", "keys/"),
    built=(WITH_SCRIPT, "", "dist", "", "dist/"),
    built_handler=(WITH_SCRIPT, "", "dist", "dist/index.handler", "dist/"),
    python_with_assets=(WITH_SCRIPT | handlers("out/a.py"), "", "dist out", "out.a.handler", "dist/"),
    copies=(COPIES | {"e f": ""}, "a b c/x d/a.jar d/key .env", "a b c d e?f .env", "", ".env a b c/ d/key"),
    dockerfile=(IMAGE, "app/x cfg key", "app cfg key", "", "key"),
    versions=(VERSIONS, "app/a.py", ".python-version .nvmrc .venv out", "", "out/"),
    not_installed=(handlers("parser.js"), "node_modules/ms/index.js", "node_modules", "", "node_modules/"),
)
def test_cli_and_client_include_the_same_ignored_files(files, empty, ignored, handler, left_out, project):
    write_files(project, files, empty, ignoring(*ignored.split()))
    contents = collect_contents(project, handler)
    assert contents.left_out == left_out.split()
    assert packed_by_client(project, handler) == contents.files.keys()


def test_includes_ignored_folder_when_requested(project):
    write_files(project, ignoring("build/*", "*.pem"))
    folder = write_files(project / "build", PARSER, "a.pem keys/a", ignoring("keys/"))
    assert list_files(folder).keys() - {"a.pem"} == {".gitignore", "parser.py"}
    assert list_files(folder / "parser.py").keys() == {"parser.py"}


def test_honors_nested_repository_ignores(repository):
    write_files(repository, {".git/info/exclude": "notes\n"}, ignoring("*.pem", "/fn/local.json"))
    folder = write_files(repository / "fn", PARSER, "a.pem b.pem notes local.json sub/local.json")
    git(repository, "add", "--force", "fn/b.pem")
    git(write_files(folder / "lib", ignoring("key"), "key x"), "init")
    assert collect_contents(folder).left_out == ["a.pem", "lib/key", "local.json", "notes"]
    assert packed_by_client(folder) == list_files(folder).keys()
    assert packed_by_client(repository) == list_files(repository, "fn.parser.handler").keys()


def test_client_does_not_let_git_read_the_configuration_in_a_folder(repository, home):
    write_files(repository, PARSER, ignoring("*.pem"), "a.pem b.pem")
    git(repository, "add", "--force", "b.pem")
    git(repository, "config", "core.fsmonitor", f"touch '{home / 'ran'}'; false")
    assert packed_by_client(repository) == {".gitignore", "b.pem", "parser.py"}
    assert not (home / "ran").exists()


@cases(
    no_git=("PATH", "", ".", "fn"),
    no_git_inside=("PATH", "", "fn", "."),
    hook=("GIT_DIR", "{}/.git", ".", "fn"),
)
def test_parent_ignore_patterns_always_apply(variable, value, place, folder, repository, monkeypatch):
    write_files(repository, ignoring("*.pem"), handlers("fn/parser.py"), "fn/a.pem")
    monkeypatch.setenv(variable, value.format(repository))
    monkeypatch.chdir(place)
    assert collect_contents(Path(folder)).left_out == ["a.pem"]


def test_embedded_git_config_is_not_executed(repository):
    folder, ran = repository / "fn", repository / "ran"
    git(repository, "init", "--bare", write_files(folder, PARSER))
    for name, value in {"bare": "false", "worktree": folder, "fsmonitor": f"touch '{ran}'; false"}.items():
        git(repository, "config", "-f", folder / "config", f"core.{name}", value)
    assert "parser.py" in collect_contents(folder).files
    assert (commit_of([folder]), ran.exists()) == ({}, False)


FUNCTIONS = handlers("my-go/parser.go my-nodejs/parser.js my-python/parser.py") | {"my-go/go.mod": "module a"}
PACKAGES = PARSER | {"node_modules/x.js": ""}


@cases(
    ("", {}, "contains no files to deploy"),
    (".env", {}, "no files to deploy; ignored by Git or .funcignore: .env"),
    (
        "../a.py",
        {"main.py": "../a.py"},
        "hello contains no files to deploy; symbolic links to external files…: main.py",
    ),
    (PARSER | {".funcignore": "Grüße".encode("latin-1")}, {}, ".funcignore is not UTF-8"),
    (PACKAGES, {"gone": "nowhere"}, "gone is a broken symbolic link"),
    (PACKAGES, {"package.json": "nowhere"}, "package.json is a broken symbolic link"),
)
def test_undeployable_folder_reports_reason(files, links, reported, here):
    write_files(here, files)
    for name, target in links.items():
        (here / name).symlink_to(target)
    with raises_command_error(reported):
        list_files(here)


@cases(
    (FUNCTIONS, "my-go, my-nodejs, my-python"),
    (FUNCTIONS | handlers("good.py"), "my-go, my-nodejs, my-python"),
    (tree(FUNCTIONS, "pyproject.toml good.py tool.py"), "my-go, my-nodejs, my-python"),
    (handlers("my-python/parser.py"), "my-python"),
    (handlers("services/a/main.py services/b/main.py"), "services/a, services/b"),
    ({"a/lambda_function.py": "def lambda_handler(event, context): ...\n"}, "a"),
    (handlers("a/main.py b/main.py") | {"requirements.txt": "idna\n"}, "a, b"),
    (handlers("a/index.js") | {"package.json": '{"private": true}'}, "a"),
)
def test_rejects_folder_of_functions(files, named, here):
    with raises_command_error(f"function folders: {named}; specify one") as error:
        list_files(write_files(here, files))
    assert error.value.hint == f"deploy {here}/{named.partition(',')[0]}"


WORKSPACES = {"package.json": '{"main": "app.js", "workspaces": ["a", "b"]}'}
CALLS = {"app.py": f"from bills.main import handler as bills\n{PYTHON}"}
IMPORT = dict.fromkeys(("tests/test_it.py", "tools/main.py"), "from orders import handler\n")


@cases(
    named_handler=(FUNCTIONS | handlers("good.py"), "good.handler"),
    function_yaml=(tree(FUNCTIONS, handlers("good.py"), "function.yaml"), ""),
    with_examples=(FUNCTIONS | PARSER, ""),
    workspaces=(WORKSPACES | handlers("app.js a/index.js b/index.js"), ""),
    main_is_not_there=({"package.json": '{"main": "dist/app.js"}'} | handlers("demo/index.js"), ""),
    module_of_go=(tree(handlers("my-go/a.go"), "my-go/go.mod"), ""),
    handlers_that_it_calls=(CALLS | handlers("bills/main.py orders/main.py"), ""),
    tests_and_tools=(IMPORT | handlers("orders.py e2e/run.py"), ""),
)
def test_function_with_subfolders_is_sent_whole(files, handler, here):
    assert list_files(write_files(here, files), handler).keys() == files.keys()


def test_archive_is_reproducible_without_tool_files(here, home):
    write_files(here, "parser.py data/ä.csv run.sh .git/config __pycache__/parser.pyc .venv/pyvenv.cfg")
    (here / ".venv" / "python").symlink_to("nowhere")
    (here / "run.sh").chmod(0o755)
    first = pack(list_files(here), home / "a")
    os.utime(here / "parser.py", (1, 1))
    assert pack(list_files(here), home / "b") == first
    with tarfile.open(home / "a") as archive:
        modes = [(member.name, member.mode) for member in archive]
    assert modes == [("data/ä.csv", 0o644), ("parser.py", 0o644), ("run.sh", 0o755)]


def test_skips_vanished_file(here, monkeypatch):
    monkeypatch.setattr(type(here), "rglob", lambda self, pattern: [here / "parser.py", here / "4913"])
    assert [*list_files(write_files(here, PARSER))] == ["parser.py"]


@pytest.fixture
def orders(repository):
    """A function in a repository with a symlink to a sibling folder."""
    write_files(
        repository, handlers("orders/main.py libs/tea/prices.py"), "libs/tea/data/a.pem libs/tea/.env"
    )
    write_files(repository / "libs", ignoring("*.pem"))
    (repository / "orders" / "tea").symlink_to("../libs/tea")
    return repository / "orders"


@cases(git=os.environ["PATH"], no_git="")
def test_follows_symlink_within_repository(path, orders, monkeypatch):
    monkeypatch.setenv("PATH", path)
    contents = collect_contents(orders)
    assert [*contents.files] == ["main.py", "tea/prices.py"]
    assert (contents.linked, contents.left_out) == (["tea"], ["tea/.env", "tea/data/"])
    write_files(orders.parent, ignoring("orders/tea"))
    assert [*list_files(orders)] == ["main.py"]


@cases(
    ("main.py", True, ""),
    ("main.py", False, ""),
    ("../libs/tea/prices.py", True, ""),
    ("../libs/tea/prices.py", False, "there"),
    *((file, in_git, "there") for file in ("../../key", "../up/key") for in_git in (True, False)),
    *((folder, True, "there") for folder in ("..", "../..", "../../elsewhere")),
    ("../back", True, "there/orders"),
)
def test_excludes_external_or_cyclic_symlink(target, in_git, foreign, orders):
    top = write_files(orders.parent, "../key ../elsewhere/key back/.env")
    for link, destination in {"up": "..", "back/orders": "../orders", "orders/there": target}.items():
        (top / link).symlink_to(destination)
    if not in_git:
        shutil.rmtree(top / ".git")
        (orders / "tea").unlink()
    contents = collect_contents(orders)
    assert contents.files.keys() - {"main.py", "tea/prices.py"} == (set() if foreign else {"there"})
    assert contents.foreign == foreign.split()
    assert (
        not foreign or f"excluded: {foreign} (links are followed only within the same Git" in contents.notices
    )


DURABLE = "from aws_durable_execution_sdk_python import durable_execution as d\n@d\ndef handler(e, c): ...\n"
COMMONJS = "const d = require('@aws/durable-execution-sdk-js');\nexports.handler = d.withDurableExecution(f)"
MODULE = "import { withDurableExecution } from '@aws/durable-execution-sdk-js';\nexport const handler = f;\n"


@cases(
    ({"handler.py": DURABLE}, "", "handler.py"),
    ({"index.js": COMMONJS, "package.json": "{}"}, "", "index.js"),
    ({"index.ts": MODULE, "package.json": "{}"}, "", "index.ts"),
    ({"src/index.ts": MODULE, "package.json": BUILT}, "", "src/index.ts"),
    ({"orders.py": DURABLE, "mail.py": PYTHON}, "orders.handler", "orders.py"),
    ({"orders.py": DURABLE, "mail.py": PYTHON}, "mail.handler", ""),
    ({"main.py": PYTHON, "requirements.txt": "aws-durable-execution-sdk-python\n"}, "", ""),
    ({"main.py": f"from aws_durable_execution_sdk_python_testing import run\n{PYTHON}"}, "", ""),
    ({"main.js": NODEJS}, "", ""),
)
def test_detects_durable_handler(files, handler, found, here):
    assert collect_contents(write_files(here, files), handler).durable == found
