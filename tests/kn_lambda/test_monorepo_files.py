"""Tests finding and uploading a function's dependencies in a monorepo, for every language."""

import json

import pytest

from kn_lambda.project.monorepo_files import describe_omitted_imports, find_dependencies, merge_contents
from kn_lambda.project.project_files import collect_contents
from tests.automation.tables import cases
from tests.kn_lambda.cli_helpers import PYTHON, Like, git, tree, write_files


@pytest.fixture
def shop(here):
    """A repository with the function `apps/orders`, and the packages `libs/prices` and `libs/tools`."""
    (here / ".git").mkdir()
    return write_files(here, "apps/orders/notes libs/prices/notes libs/tools/notes")


def needed(shop, own, above):
    """Return the packages (with a trailing slash) and files that the function needs."""
    folder = write_files(write_files(shop, above) / "apps/orders", own)
    around = find_dependencies(folder, collect_contents(folder).files.values())
    packages = {f"{path.relative_to(shop)}/" for path in around.packages}
    return packages | {str(path.relative_to(shop)) for path in around.files}


def npm(**fields):
    return {"package.json": json.dumps(fields)}


def prices(version):
    return npm(dependencies={"@shop/prices": version})


def uv(source):
    project = '[project]\nname = "orders"\ndependencies = ["tea_prices"]'
    return {"pyproject.toml": f"{project}\n[tool.uv.sources]\ntea_prices = {{ {source} }}\n"}


def go(package, file="main.go"):
    return {file: f'package orders\n\nimport (\n\t"fmt"\n\t"{package}"\n)\n'}


PRICES, MS = "../../libs/prices", npm(dependencies={"ms": "2"})
UV = {
    "pyproject.toml": '[project]\nname = "shop"\n[tool.uv.workspace]\nmembers = ["apps/*", "libs/*"]\n',
    "libs/prices/pyproject.toml": '[project]\nname = "Tea-Prices"\nversion = "1"\n',
    "libs/tools/pyproject.toml": '[project]\nname = "tools"\n',
    "uv.lock": "",
}
OF_NODE = {f"libs/{name}/package.json": f'{{"name": "@shop/{name}"}}' for name in ("prices", "tools")}
NPM = OF_NODE | npm(workspaces={"packages": ["./apps/*", "libs/*", "!libs/tools"]})
PNPM = OF_NODE | {"pnpm-workspace.yaml": "packages: [apps/*, libs/prices/]"}
MEMBERS = "libs/prices/package.json apps/orders/package.json"
GO_WORK = {"go.work": "go 1.24\nuse (\n\t./apps/orders\n\t./libs/prices\n)\n"}
FURTHER = {"libs/prices/requirements.txt": "-e ../tools\n-e ../../apps/orders\n"}


@cases(
    pip=({"requirements.txt": f"idna\n-e {PRICES}\n"}, {}, ""),
    pip_further=({"requirements.txt": f"{PRICES}\n-e .\n-e ./inner\n../../gone\n"}, FURTHER, "libs/tools/"),
    poetry=({"pyproject.toml": f'[tool.poetry.dependencies]\nx = {{path = "{PRICES}"}}\n'}, {}, ""),
    uv_path=(uv(f'path = "{PRICES}"'), {}, ""),
    uv=(uv("workspace = true"), UV, " ".join([*UV, "apps/orders/pyproject.toml"])),
    npm_path=(prices(f"file:{PRICES}"), {}, ""),
    npm=(prices("*"), NPM, f"package.json {MEMBERS}"),
    pnpm=(prices("workspace:*"), PNPM, f"pnpm-workspace.yaml {MEMBERS}"),
    go=({"go.mod": f"module a\nreplace b => {PRICES}\n"}, {}, ""),
    go_work=({"go.mod": "module a\n"}, GO_WORK, "go.work"),
)
def test_finds_sibling_package_and_its_manifests(own, above, more, shop):
    assert needed(shop, own, above) == {"libs/prices/", *more.split()}


LOCKED = npm(workspaces=["apps/*"]) | {"package-lock.json": "{}"}
MODULE = {"go.mod": "module example.com/shop\n"}
GO_LIBRARIES = tree(MODULE, "go.sum", go("example.com/shop/libs/tools", "libs/prices/prices.go"))
GO_LIBRARIES |= {"libs/tools/tools.go": "package tools", "libs/other/other.go": "package other"}
GO_TOP = tree(MODULE, {"shop.go": "package shop\n//go:embed rate pages/*.html\n"}, "rate pages/a.html")
REQUIRES = {"index.js": "require('ms')"}
SCRIPT = {"index.js": "require('../../libs/prices/tea'); require('../tax')"}
SCRIPTS = tree(MS, "apps/tax.js", {"libs/prices/tea.js": "import ms from 'ms'"})
TYPESCRIPT = {
    "main.ts": "import { tea } from '@shop/prices';",
    "tsconfig.json": '{"extends": "../../nx.base"}',
}
NX = '{ // of Nx\n"compilerOptions": {"baseUrl": ".", "paths": {"@shop/*": ["libs/*/index"],}}}'
PATHS = {"nx.base.json": NX, "libs/prices/index.ts": "import '../tools/a.js'", "libs/tools/a.ts": ""}
SIX = {"requirements.txt": "six"}
IMPORTS = {"main.py": "from common.prices import tea\nimport tax, own", "own.py": ""}
COMMON = {"common/prices.py": "import six", "apps/tax.py": ""}
COMMON |= {"pyproject.toml": '[project]\nname = "shop"\ndependencies = ["six"]'}


@cases(
    member=(MS, LOCKED, "package.json package-lock.json apps/orders/package.json"),
    bun_member=(
        MS,
        npm(workspaces=["apps/*"]) | {"bun.lock": "{}"},
        "package.json bun.lock apps/orders/package.json",
    ),
    member_without_packages=(npm(), LOCKED, ""),
    member_with_its_own_lock=(tree(MS, "yarn.lock"), LOCKED, ""),
    no_member=(MS, npm(workspaces=["*"]), ""),
    no_toml=({"pyproject.toml": "[this is no TOML"}, {}, ""),
    no_json=({"package.json": "{"}, {}, ""),
    go=(go("example.com/shop/libs/prices"), GO_LIBRARIES, "libs/prices/ libs/tools/ go.mod go.sum"),
    go_top=(go("example.com/shop/"), GO_TOP, "pages/ go.mod shop.go rate"),
    go_standard=({"main.go": 'package a\n\nimport "encoding/json"\n'}, {"go.mod": "module shop\n"}, ""),
    go_other_module=(go("github.com/a/b"), tree(MODULE, "vendor/modules.txt"), "vendor/ go.mod"),
    npm=(REQUIRES, MS | {"package-lock.json": "{}", ".env": ""}, "package.json package-lock.json"),
    npm_no_json=(REQUIRES, {"package.json": "{"}, ""),
    npm_no_yaml=({"index.js": "require('x')"}, MS | {"pnpm-workspace.yaml": "{"}, ""),
    npm_other_package=({"index.js": "require('fs')"}, MS, ""),
    npm_its_own=(REQUIRES | MS, MS, ""),
    script=(SCRIPT, SCRIPTS, "libs/prices/ package.json apps/tax.js"),
    typescript_paths=(TYPESCRIPT, PATHS, "libs/prices/ libs/tools/ nx.base.json"),
    pip=({"main.py": "import json, six"}, tree(SIX, "apps/requirements.md"), "requirements.txt"),
    pip_optional=({"main.py": "try:\n    import orjson\nexcept ImportError:\n    import json"}, SIX, ""),
    pip_its_own=({"main.py": "import six"} | SIX, "requirements.txt", ""),
    python=(IMPORTS, COMMON, "common/ apps/tax.py pyproject.toml"),
)
def test_finds_dependencies_in_parent_folders(own, above, expected, shop):
    assert needed(shop, own, above) == {*expected.split()}


@cases("no-repository", "apps/.git")
def test_sends_nothing_outside_repository(moved_to, shop):
    (shop / ".git").rename(shop / moved_to)
    assert needed(shop, {"requirements.txt": f"-e {PRICES}"}, {}) == set()


@cases(("home", "apps/keys.js"), ("ignored", "package.json"), ("elsewhere", "package.json"))
def test_sends_no_home_ignored_or_external_files(place, sent, shop, monkeypatch):
    private = {".npmrc": "//npm.example.com/:_authToken=abc", "apps/keys.js": ""}
    write_files(shop.parent if place == "elsewhere" else shop, private)
    if place == "home":
        monkeypatch.setenv("HOME", str(shop))
    elif place == "elsewhere":
        for name in private:
            (shop / name).symlink_to(shop.parent / name)
    else:
        git(write_files(shop, {".gitignore": ".npmrc\nkeys.js\n"}), "init")
    assert needed(shop, {"index.js": "require('ms'); require('../keys')"}, MS) == {sent}


def test_keeps_monorepo_layout(shop, home):
    files = {"apps/orders/requirements.txt": f"-e {PRICES}", "libs/prices/web/main.py": PYTHON}
    folder = write_files(shop, files, *(f"libs/prices/.env.{number}" for number in range(9))) / "apps/orders"
    combined = merge_contents(folder, collect_contents(folder), find_dependencies(folder), home)
    expected = tree(files, {".funcfolder": "apps/orders\n"}, "apps/orders/notes libs/prices/notes")
    assert {name: path.read_text() for name, path in combined.files.items()} == expected
    assert combined.linked == [PRICES]
    assert combined.package_notices == [
        Like(f"{PRICES}: excluded: .env.0, ….env.5 and 3 more (to include a file, add the line !NAME to …")
    ]


def test_shared_code_outside_a_repository_gets_a_warning(here):
    write_files(here, {"shop/orders/handler.py": "import json, prices", "shop/prices.py": ""})
    folder = here / "shop/orders"

    warning = describe_omitted_imports(folder, [folder / "handler.py"])
    assert warning.startswith("orders imports ../prices.py")
    assert warning.endswith(f"run `git init` in {here / 'shop'}")
    (here / "shop/.git").mkdir()
    assert describe_omitted_imports(folder, [folder / "handler.py"]) == ""
