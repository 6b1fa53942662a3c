"""Tests for functions in monorepos: `.funcfolder` and packages outside the function folder."""

import json
import posixpath
import re

from automation.source import monorepos
from automation.source.image_layers import CODE_FOLDERS
from automation.source.languages import NODEJS, PYTHON
from automation.source.manifest_files import InvalidManifest
from tests.automation.source.projects import PY, code, context, in_order
from tests.automation.tables import cases, expect_error

MS, SIX, LOCK = '{"dependencies": {"ms": "2"}}', "six==1.17.0", {"/package-lock.json": "{}"}
UV = '[project]\nname = "a"\ndependencies = ["Tea-Prices>=1"]\n[tool.uv.sources]\n'
MEMBER = {"main.py": PY, "pyproject.toml": f"{UV}tea-prices = {{ workspace = true }}"}
UVS = {"/libs/prices/main.py": PY, "/pyproject.toml": "[tool.uv.workspace]", "/uv.lock": ""}
NPMS = {"/apps/web/package.json": MS, "/package.json": '{"workspaces": ["apps/*"]}', **LOCK}
LINKED = '{"dependencies": {"prices": "file:../../prices"}}'
LINKS = {"index.js": "require('prices')", "package.json": LINKED, "/prices/package.json": MS}
JS, HERE, PIP = {"index.js": ""}, "WORKDIR /app/code/apps/orders", "wrapper/install_packages.py"


def repository(files):
    """Paths are relative to the function folder. A leading slash means the repository root."""
    named = {path[1:] if path[0] == "/" else f"apps/orders/{path}": text for path, text in files.items()}
    return {".funcfolder": "apps/orders\n", **named}


def list_installations(dockerfile):
    """Return each installation with its folder. A `|` marks where the code is copied."""
    steps, folder = [], ""
    for line in dockerfile.splitlines():
        if line.startswith("WORKDIR "):
            folder = posixpath.relpath(line.split()[1], "/app/code")
        elif line in CODE_FOLDERS:
            steps.append("|")
        elif line.startswith("RUN ") and not re.search("precompile|^RUN !", line):
            steps.append(f"{folder}: {line.removeprefix('RUN ')}")
    return steps


SCRIPTED = '{"dependencies": {"ms": "2"}, "scripts": {"prepare": "tsc"}}'
UV_PROJECT = {"main.py": PY, "pyproject.toml": '[project]\nname = "a"\ndependencies = ["six"]\n'}
WORKSPACE_INSTALL = ".: npm ci …--workspace=apps/orders --include-workspace-root"
UV_INSTALL = f"..: cd code/apps/orders && python ../../../{PIP} uv.lock pip install "


@cases(
    (JS | LOCK | {"/package.json": MS}, [".: npm ci", "|"]),
    (JS | {"package.json": MS, "/lib/a.js": ""}, ["apps/orders: npm install", "|"]),
    (JS | {"/apps/package.json": MS, "/lib/a.js": ""}, ["apps: npm install", "|"]),
    (JS | LOCK | {"package.json": MS, "/package.json": MS}, [".: npm ci", "apps/orders: npm install", "|"]),
    (JS | {"/lib/package.json": MS, "/lib/a.js": ""}, ["lib: npm install", "|"]),
    (JS | {"package.json": "{}", "/lib/package.json": MS}, ["lib: npm install", "|"]),
    (JS | {"package.json": MS, "/lib/package.json": SCRIPTED}, ["apps/orders: npm", "|", "lib: npm"]),
    (JS | {"package.json": MS, "yarn.lock": "", "/.yarnrc": ""}, ["|", "apps/orders: …yarn install"]),
    (JS | {"package.json": MS, "/apps/package.json": '{"workspaces": ["*"]}'}, ["|", "apps/orders: npm"]),
    (JS | {"package.json": "{}", "/package.json": "{}"}, ["|"]),
    (JS | NPMS | {"package.json": MS}, [WORKSPACE_INSTALL, "|"]),
    (JS | NPMS | {"package.json": '{"bin": "index.js"}'}, ["|", WORKSPACE_INSTALL]),
    (JS | LINKS | {"/prices/package-lock.json": "{}"}, ["prices: npm ci", "|", "apps/orders: npm install"]),
    ({"main.py": "", "/requirements.txt": SIX}, [f"..: python {PIP} requirements.txt", "|"]),
    ({"main.py": "", "/apps/requirements.txt": SIX, "/requirements.txt": ""}, [f"..: python {PIP}", "|"]),
    ({"main.py": "", "requirements.txt": "", "/requirements.txt": SIX}, ["|"]),
    ({"main.py": "", "/common/a.py": ""}, ["|"]),
    (UV_PROJECT | {"uv.lock": ""}, [f"..: python {PIP} uv.lock", "|"]),
    (UV_PROJECT | {"uv.lock": "", "/uv.toml": ""}, ["|", UV_INSTALL]),
    (MEMBER | UVS, ["|", UV_INSTALL]),
)
def test_installs_from_nearest_manifest_or_workspace(files, steps):
    build_context = context(repository(files))
    actual = list_installations(build_context.dockerfile)
    patterns = [re.escape(step).replace("…", ".*") for step in steps]
    assert all(re.match(pattern, step) for pattern, step in zip(patterns, actual, strict=True)), actual
    assert re.findall(r"(?m)^WORKDIR .*", build_context.dockerfile)[-1] == HERE
    assert build_context.handler == ("index.handler" if "index.js" in files else "main.handler")


GO = {
    "parser.go": 'package orders\nimport "a.test/lib"\nfunc Handler(event any) any { return lib.Word }\n',
    "go.mod": "module a.test/orders\nrequire a.test/lib v0.0.0\nrequire b.test/sdk v1.0.0\n"
    "replace a.test/lib => ../../lib\n",
    "/lib/go.mod": "module a.test/lib\n",
    "/lib/a.go": 'package lib\nimport "b.test/sdk/s3"\n',
    "/lib/a_windows.go": 'package lib\nimport "b.test/sdk/windows"\n',
}


@cases(
    ({"main.py": PY, "requirements.txt": SIX, "/common/a.py": ""}, "/common/a.py", "requirements.txt"),
    ({"main.py": PY, "/apps/requirements.txt": SIX}, "main.py", "/apps/requirements.txt"),
    (JS | {"package.json": MS, "/lib/a.js": ""}, "/lib/a.js", "package.json"),
    (JS | {"package.json": MS, "/lib/package.json": MS}, "index.js", "/lib/package.json"),
    (JS | NPMS | {"package.json": MS}, "index.js", "/apps/web/package.json"),
    (GO, "/lib/a.go", "/lib/go.mod"),
)
def test_only_a_changed_manifest_needs_a_full_build(files, source, manifest):
    def hash_base_layers(changed):
        project = repository(files | {path: f"{files[path]}\n" for path in changed})
        return context(project).base_layers_hash

    assert "" != hash_base_layers([]) == hash_base_layers([source]) != hash_base_layers([manifest])


def test_go_precompiles_the_dependencies_of_shared_code():
    assert in_order(
        context(repository(GO)).dockerfile, " go build b.test/sdk/s3 || true\n", "COPY code ./code"
    )


@cases("", ".", "..", "../orders", "/orders", "orders/", "prices", "a b", "$(ls)")
def test_funcfolder_must_be_uploaded_directory(reported):
    with expect_error("must be an uploaded directory"):
        context({".funcfolder": reported, "orders/main.py": "", "a b/main.py": "", "$(ls)/main.py": ""})


def package(specifier, text="require('@shop/prices/tea')", file="index.js", group="dependencies"):
    return {"package.json": json.dumps({group: {"@shop/prices": specifier}}), file: text}


OUTSIDE = "refers to ../libs/prices…, which is outside the uploaded files; move it into"
PATH = '{ path = "../libs/prices" }'


@cases(
    ({"requirements.txt": "idna\n-e ../libs/prices  # ours"}, f"requirements.txt {OUTSIDE}"),
    ({"requirements.txt": "../libs/prices[fast]"}, OUTSIDE),
    ({"requirements.txt": "prices @ file:../libs/prices"}, OUTSIDE),
    ({"requirements.txt": "-r ../libs/prices"}, OUTSIDE),
    ({"pyproject.toml": f"{UV}tea_prices = {PATH}"}, f"pyproject.toml {OUTSIDE}"),
    ({"pyproject.toml": f"[tool.poetry.dependencies]\nprices = {PATH}"}, OUTSIDE),
    ({"Pipfile": f"[packages]\nprices = {PATH}"}, f"Pipfile {OUTSIDE}"),
    (package("file:../libs/prices"), f"package.json {OUTSIDE}"),
    (package("../libs/prices"), OUTSIDE),
    (package("link:../libs/prices", "export { tea } from '@shop/prices'", "src/a.ts"), OUTSIDE),
    (package("workspace:*"), "deploy the root and specify the handler"),
    (MEMBER, "the workspace package tea-prices, but the workspace root was not uploaded"),
    (package("workspace:*") | {"pnpm-workspace.yaml": "packages: [libs/*]"}, ""),
    ({"requirements.txt": "-e ./libs/prices\n--find-links ../wheels\n/opt/wheels/a.whl"}, ""),
    ({"requirements.txt": "../libs/prices; sys_platform == 'win32'"}, ""),
    ({"pyproject.toml": f"{UV}linter = {PATH}"}, ""),
    ({"pyproject.toml": f"[tool.poetry.group.dev.dependencies]\nprices = {PATH}"}, ""),
    ({"requirements.txt": "idna", "pyproject.toml": f"{UV}tea-prices = {PATH}"}, ""),
    (package("file:./libs/prices"), ""),
    (package("file:../libs/prices", group="devDependencies"), ""),
    (package("file:../libs/prices", "exports.handler = 1"), ""),
    (package("file:../libs/prices", "import type { Tea } from '@shop/prices'", "index.ts"), ""),
    (package("file:../libs/prices", file="index.test.js"), ""),
)
def test_rejects_required_package_outside_folder(files, problem):
    with expect_error(problem, InvalidManifest):
        monorepos.check_local_packages(code(files), NODEJS if "package.json" in files else PYTHON)
