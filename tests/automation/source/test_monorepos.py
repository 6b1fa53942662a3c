"""Tests for functions in monorepos: `.funcfolder` and packages outside the function folder."""

import json
import re

from automation.source import monorepos
from automation.source.languages import NODEJS, PYTHON
from automation.source.manifest_files import InvalidManifest
from tests.automation.source.projects import PY, code, context
from tests.automation.tables import cases, expect_error

MS, SIX, LOCK = '{"dependencies": {"ms": "2"}}', "six==1.17.0", {"/package-lock.json": "{}"}
UV = '[project]\nname = "a"\ndependencies = ["Tea-Prices>=1"]\n[tool.uv.sources]\n'
MEMBER = {"main.py": PY, "pyproject.toml": f"{UV}tea-prices = {{ workspace = true }}"}
UVS = {"/libs/prices/main.py": PY, "/pyproject.toml": "[tool.uv.workspace]", "/uv.lock": ""}
NPMS = {"/apps/web/package.json": MS, "/package.json": '{"workspaces": ["apps/*"]}', **LOCK}
LINKED = '{"dependencies": {"prices": "file:../../prices"}}'
LINKS = {"index.js": "require('prices')", "package.json": LINKED, "/prices/package.json": MS}
JS, HERE, PIP = {"index.js": ""}, "WORKDIR /app/code/apps/orders", "wrapper/install_packages.py"


@cases(
    (JS | LOCK | {"/package.json": MS}, ["RUN npm ci"]),
    (JS | {"/apps/package.json": MS, "/lib/a.js": ""}, ["WORKDIR /app/code/apps", "RUN npm install"]),
    (JS | LOCK | {"package.json": MS, "/package.json": MS}, ["RUN cd . && npm ci", HERE, "RUN npm install"]),
    (JS | {"/lib/package.json": MS, "/lib/a.js": ""}, ["WORKDIR /app/code/lib", "RUN npm install"]),
    (JS | {"package.json": "{}", "/package.json": "{}"}, []),
    (JS | NPMS | {"package.json": MS}, ["RUN npm ci .*--workspace=apps/orders --include-workspace-root"]),
    (JS | LINKS | {"/prices/package-lock.json": "{}"}, ["RUN cd prices && npm ci", HERE, "RUN npm install"]),
    ({"main.py": "", "/requirements.txt": SIX}, [f"RUN cd code && python ../{PIP}"]),
    ({"main.py": "", "/apps/requirements.txt": SIX, "/requirements.txt": ""}, ["RUN cd code/apps && "]),
    ({"main.py": "", "requirements.txt": "", "/requirements.txt": SIX}, []),
    ({"main.py": "", "/common/a.py": ""}, []),
    (MEMBER | UVS, [f"RUN cd code/apps/orders && python ../../../{PIP} uv.lock pip install "]),
)
def test_installs_from_nearest_manifest_or_workspace(files, steps):
    """Paths are relative to the function folder. A leading slash means the repository root."""
    named = {path[1:] if path[0] == "/" else f"apps/orders/{path}": text for path, text in files.items()}
    build_context = context({".funcfolder": "apps/orders\n", **named})
    lines = [
        line
        for line in build_context.dockerfile.splitlines()
        if line.startswith(("RUN", "WORKDIR /app/code/"))
    ]
    *lines, last = [line for line in lines if "precompile" not in line and "hasInstallScript" not in line]
    assert all(re.match(step, line) for line, step in zip(lines, steps, strict=True)), lines
    assert (last, build_context.handler) == (HERE, "index.handler" if "index.js" in files else "main.handler")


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
