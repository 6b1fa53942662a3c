"""What of a folder is sent, and what stays on this machine: with Git, without it, and outside of it."""

import os
import shutil
import tarfile
from argparse import Namespace
from pathlib import Path

import pytest

from kn_lambda.git import commit_of
from kn_lambda.project_files import collect_contents, list_files, pack
from tests.automation.tables import cases
from tests.kn_lambda.world import NODEJS, PYTHON, git, handlers, refused, tree, written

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


NESTED = ignoring("*.csv") | {"lib/.gitignore": "!good.csv\n/own"}
OWN = ignoring("conf/") | {".funcignore": "tests/\n!conf/key.pem\n!.env\n"}
OF_WINDOWS = {".gitignore": "*.pem\r\nGrüße.txt\r\ndata/*\r\n!data/ok\r\n"}
OF_TOOLS = tree(ignoring("node_modules/", ".venv", "__pycache__"), ".venv/pyvenv.cfg __pycache__/parser.pyc")


@cases(
    any_editor=(OF_WINDOWS, "data/ok b.txt", "Grüße.txt a.pem data/x"),
    nested=(NESTED, "lib/good.csv own", "bad.csv lib/own"),
    settings=(tree("sub/.env"), ".env.example", ".env .env.local .envrc sub/"),
    another_language=(tree(OF_TOOLS, "node_modules/ms/index.js"), "", "node_modules/"),
    the_own_file_decides=(tree(OWN, "tests/test_it.py"), "conf/key.pem .env", "conf/other.pem tests/"),
    invalid_lines=(ignoring("!", "\\", "[z-a]", "[[:x:]]", "*.pem"), "", "a.pem"),
)
def test_ignored_files_are_left_out_and_named(files, sent, left_out, project):
    names = left_out.split()
    found = collect_contents(written(project, PARSER, files, sent, *(one for one in names if one[-1] != "/")))
    assert {path for path in found.files if not path.endswith("ignore")} == {"parser.py", *sent.split()}
    assert found.left_out == names
    assert (
        found.notices
        == f"excluded: {', '.join(names)} (to include a file, add the line !NAME to .funcignore)"
    )


MAIN = tree({"package.json": '{"main": "dist/index.js"}'}, handlers("dist/index.js"), "dist/lib/a.js build/x")
EXPORTS = tree({"package.json": '{"exports": {".": {"import": "./out/a.mjs"}}}'}, handlers("parser.js"))
COMPILED = tree({"package.json": '{"main": "index"}'}, handlers("index.js"), "lib/a.ts lib/a.js")
WHEELS = PARSER | {"requirements.txt": "-r more.txt\nx @ file:wheels/x.whl\n"}
EMBEDS = {"parser.go": "package p\n//go:embed web/* all:data\n", "go.mod": "module x\nreplace y => ./gen"}
IMAGE = {"Dockerfile": "FROM x\nCOPY . .\nCOPY app cfg /app/\n"}
VERSIONS = PARSER | {".python-version": "3.13", "app/.nvmrc": "24", "out/.nvmrc": "24"}


@cases(
    main=(MAIN, "dist/a.pem dist/.env", "dist/ *.pem build lib", "", "build/ dist/.env dist/a.pem"),
    exports=(EXPORTS, "out/a.mjs out/b.mjs", "out", "", ""),
    compiled=(COMPILED, "local.json secrets/a.js", "*.js local.json secrets/", "", "local.json secrets/"),
    handler=(handlers("build/app/main.py"), "build/app/lib.py", "build", "build.app.main.handler", ""),
    requirements=(WHEELS, "wheels/x.whl wheels/y.whl more.txt", "wheels/ more.txt", "", "wheels/y.whl"),
    go=(EMBEDS, "web/a data/b gen/go.mod a.log", "web data gen *.log", "", "a.log"),
    dockerfile=(IMAGE, "app/x cfg key", "app cfg key", "", "key"),
    versions=(VERSIONS, "app/a.py", ".python-version .nvmrc .venv out", "", "out/"),
    not_installed=(handlers("parser.js"), "node_modules/ms/index.js", "node_modules", "", ""),
)
def test_needed_files_are_sent_although_git_ignores_them(files, empty, ignored, handler, left_out, project):
    written(project, files, empty, ignoring(*ignored.split()))
    assert collect_contents(project, handler).left_out == left_out.split()


def test_a_folder_that_is_ignored_is_sent_if_it_is_asked_for(project):
    written(project, ignoring("build/*", "*.pem"))
    folder = written(project / "build", PARSER, "a.pem keys/a", ignoring("keys/"))
    assert list_files(folder).keys() - {"a.pem"} == {".gitignore", "parser.py"}
    assert list_files(folder / "parser.py").keys() == {"parser.py"}


def test_a_repository_and_one_inside_of_it_say_what_counts_in_their_folders(repository):
    written(repository, {".git/info/exclude": "notes\n"}, ignoring("*.pem", "/fn/local.json"))
    folder = written(repository / "fn", PARSER, "a.pem b.pem notes local.json sub/local.json")
    git(repository, "add", "--force", "fn/b.pem")
    git(written(folder / "lib", ignoring("key"), "key x"), "init")
    assert collect_contents(folder).left_out == ["a.pem", "lib/key", "local.json", "notes"]


@cases(
    no_git=("PATH", "", ".", "fn"),
    no_git_inside=("PATH", "", "fn", "."),
    hook=("GIT_DIR", "{}/.git", ".", "fn"),
)
def test_the_patterns_above_a_folder_count_anyway(variable, value, place, folder, repository, monkeypatch):
    written(repository, ignoring("*.pem"), handlers("fn/parser.py"), "fn/a.pem")
    monkeypatch.setenv(variable, value.format(repository))
    monkeypatch.chdir(place)
    assert collect_contents(Path(folder)).left_out == ["a.pem"]


def test_a_folder_that_looks_like_a_repository_has_git_run_nothing(repository):
    folder, ran = repository / "fn", repository / "ran"
    git(repository, "init", "--bare", written(folder, PARSER))
    for name, value in {"bare": "false", "worktree": folder, "fsmonitor": f"touch '{ran}'; false"}.items():
        git(repository, "config", "-f", folder / "config", f"core.{name}", value)
    assert "parser.py" in collect_contents(folder).files
    assert (commit_of(Namespace(folder=str(folder), image=None)), ran.exists()) == ({}, False)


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
def test_a_folder_that_cannot_be_sent_says_why(files, links, said, here):
    written(here, files)
    for name, target in links.items():
        (here / name).symlink_to(target)
    with refused(said):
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
def test_a_folder_of_functions_is_none_itself(files, named, here):
    with refused(f"function folders: {named}; specify one") as error:
        list_files(written(here, files))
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
def test_one_function_with_folders_is_sent_as_a_whole(files, handler, here):
    assert list_files(written(here, files), handler).keys() == files.keys()


def test_an_archive_has_no_files_of_tools_and_the_same_bytes_whenever_they_were_written(here, home):
    written(here, "parser.py data/ä.csv run.sh .git/config __pycache__/parser.pyc .venv/pyvenv.cfg")
    (here / ".venv" / "python").symlink_to("nowhere")
    (here / "run.sh").chmod(0o755)
    first = pack(list_files(here), home / "a")
    os.utime(here / "parser.py", (1, 1))
    assert pack(list_files(here), home / "b") == first
    with tarfile.open(home / "a") as archive:
        modes = [(member.name, member.mode) for member in archive]
    assert modes == [("data/ä.csv", 0o644), ("parser.py", 0o644), ("run.sh", 0o755)]


def test_a_file_that_was_there_for_a_moment_is_left_out(here, monkeypatch):
    monkeypatch.setattr(type(here), "rglob", lambda self, pattern: [here / "parser.py", here / "4913"])
    assert [*list_files(written(here, PARSER))] == ["parser.py"]


@pytest.fixture
def orders(repository):
    """A function in a repository, which links to a folder beside it."""
    written(repository, handlers("orders/main.py libs/tea/prices.py"), "libs/tea/data/a.pem libs/tea/.env")
    written(repository / "libs", ignoring("*.pem"))
    (repository / "orders" / "tea").symlink_to("../libs/tea")
    return repository / "orders"


@cases(git=os.environ["PATH"], no_git="")
def test_a_link_to_a_folder_of_the_repository_is_followed_by_the_same_rules(path, orders, monkeypatch):
    monkeypatch.setenv("PATH", path)
    found = collect_contents(orders)
    assert [*found.files] == ["main.py", "tea/prices.py"]
    assert (found.linked, found.left_out) == (["tea"], ["tea/.env", "tea/data/"])
    written(orders.parent, ignoring("orders/tea"))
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
def test_a_link_that_leaves_the_project_or_leads_around_itself_is_only_named(target, in_git, foreign, orders):
    top = written(orders.parent, "../key ../elsewhere/key back/.env")
    for link, place in {"up": "..", "back/orders": "../orders", "orders/there": target}.items():
        (top / link).symlink_to(place)
    if not in_git:
        shutil.rmtree(top / ".git")
        (orders / "tea").unlink()
    found = collect_contents(orders)
    assert found.files.keys() - {"main.py", "tea/prices.py"} == (set() if foreign else {"there"})
    assert found.foreign == foreign.split()
    assert not foreign or f"excluded: {foreign} (links are followed only within the same Git" in found.notices


BUILT = '{"main": "dist/index.js", "scripts": {"build": "tsc"}, "devDependencies": {"typescript": "5"}}'


@cases(
    ("src/index.ts", BUILT, True),
    ("src/index.test.ts", BUILT, False),
    ("dist/prices.js", BUILT, False),
    ("src/index.ts", '{"main": "dist/index.js"}', False),
    ("src/index.ts", BUILT.replace("dist/index.js", "src/index.ts"), False),
)
def test_a_build_that_is_older_than_its_sources_is_told(changed, package, is_told, here):
    files = tree("dist/index.js dist/prices.js src/index.ts src/index.test.ts", {"package.json": package})
    written(here, files)
    for name in files:
        os.utime(name, (2000, 2000) if name == changed else (1000, 1000))
    assert (
        "dist/ is older than src/index.ts: run `npm run build`" in collect_contents(here).notices
    ) is is_told
    assert "older" not in collect_contents(written(here, {".funcignore": "dist/\n"})).notices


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
def test_the_handlers_file_tells_whether_a_function_is_durable(files, handler, found, here):
    assert collect_contents(written(here, files), handler).durable == found
