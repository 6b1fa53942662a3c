"""Tests building and invoking projects with dependencies, using local registries."""

import json
import re
import shutil
import subprocess
import sys

import pytest

from components.manifests.kaniko import PACKAGE_FILES
from tests.emulator.builder.functions import GREETING, context, invoke_image
from tests.support.certificates import Certificate
from tests.support.projects import PROJECTS
from tests.support.registries import MODULE, PASSWORD, USER, go_sum, serving


def package(**fields):
    return {"package.json": json.dumps(fields)}


GO = {
    "parser.go": f'package main\nimport g "{MODULE}"\nfunc Handler(event any) string {{ return g.Word }}',
    "go.mod": f"module parser\n\ngo 1.24\n\nrequire {MODULE} v1.0.0\n",
    "go.sum": go_sum(),
}


@pytest.fixture
def registry(tmp_path):
    (tmp_path / "packages").mkdir()
    with serving(tmp_path / "packages") as server:
        yield server


BACKEND = r"""
import os, zipfile

def build_editable(folder, config_settings=None, metadata_directory=None):
    files = {
        "shop.pth": os.path.abspath("src"),
        "__editable___shop_finder.py": f"FOLDER = {os.path.abspath('src/shop')!r}",
        "shop-1.data/scripts/tea.py": "#!python\nprint('tea')",
        "shop-1.dist-info/METADATA": "Metadata-Version: 2.1\nName: shop\nVersion: 1\nRequires-Dist: greeting",
        "shop-1.dist-info/WHEEL": "Wheel-Version: 1.0\nRoot-Is-Purelib: true\nTag: py3-none-any",
        "shop-1.dist-info/entry_points.txt": "[console_scripts]\nshop = shop.sums:main",
        "shop-1.dist-info/RECORD": "",
    }
    with zipfile.ZipFile(f"{folder}/shop-1-py3-none-any.whl", "w") as wheel:
        for name, text in files.items():
            entry = zipfile.ZipInfo(name)
            entry.external_attr = 0o100755 << 16
            wheel.writestr(entry, text)
    return "shop-1-py3-none-any.whl"
"""
SEES = """
import os, subprocess, sys, greeting, prices, __editable___shop_finder as finder
from importlib.util import find_spec

def handler(event):
    commands = ["shop"], ["tea.py"], [sys.executable, "-c", "from shop.sums import main; main()"]
    printed = [subprocess.check_output(one, text=True).strip() for one in commands]
    is_found = "sums.py" in os.listdir(finder.FOLDER)
    return [greeting.WORD, prices.tea(), *printed, is_found, find_spec("aiohttp")]
"""


@pytest.mark.long
def test_python_image_supports_editable_packages(shared_builder):
    monorepo = PROJECTS["a folder of a monorepo, with a package beside it"].files
    files = monorepo | {"shop/backend.py": BACKEND, "apps/orders/parser.py": SEES}
    image = shared_builder.build_image(context(shared_builder, files), "--cache")
    assert (image.rootfs / f"app/wrapper/__pycache__/main.{sys.implementation.cache_tag}.pyc").exists()
    assert invoke_image(image) == ["hello", 3, "3", "tea", "3", True, None]


SHARED = {
    "go.mod": "module example.com/shared\n\ngo 1.24\n",
    "shared.go": 'package shared\n\nimport _ "embed"\n\n//go:embed word.txt\nvar Word string\n',
    "word.txt": "hello",
}
PARSER = """package parser

import ("os"; "example.com/shared")

func Handler(event []int) ([]any, error) {
\ttext, err := os.ReadFile("tables/prices.json")
\treturn []any{len(event), string(text), shared.Word}, err
}
"""
REQUIRES = "module example.com/orders\n\ngo 1.24\n\nrequire example.com/shared v1.0.0\n"
VENDOR = {
    "main.go": PARSER.replace("parser", "main").replace("Handler", "handler"),
    "go.mod": REQUIRES,
    "vendor/modules.txt": "# example.com/shared v1.0.0\n## explicit\nexample.com/shared\n",
}
REPLACE = {"parser.go": PARSER, "go.mod": f"{REQUIRES}replace example.com/shared => .\\lib\n"}
WINDOWS = {path: "\ufeff" + text.replace("\n", "\r\n") for path, text in REPLACE.items()}


@pytest.mark.long
@pytest.mark.parametrize(("files", "folder"), [(VENDOR, "vendor/example.com/shared"), (WINDOWS, "lib")])
def test_go_builds_with_vendored_or_replaced_modules(shared_builder, files, folder):
    files = files | {f"{folder}/{name}": text for name, text in SHARED.items()} | {"tables/prices.json": "{}"}
    image = shared_builder.build_image(context(shared_builder, files, mirror="off"), "--cache")
    assert invoke_image(image, [1, 2]) == [2, "{}", "hello"]


@pytest.mark.long
def test_javascript_runs_scripts_without_dev_dependencies(builder, registry):
    scripts = {"postinstall": "node patch.js", "prepare": "rm -rf dist && not-installed-compiler"}
    files = package(scripts=scripts, dependencies={"greeting": "1.0.0"}) | {
        "parser.js": "exports.handler = () => [require('greeting').word, require('./dist')]",
        "dist/index.js": "module.exports = 'built at home'",
        "patch.js": "require('fs').appendFileSync('node_modules/greeting/index.js', 'exports.word += `!`')",
        "node_modules/greeting/index.js": "exports.word = 'from another machine'",
    }
    image = builder.build_image(context(builder, files, mirror=registry.mirror("nodejs")))
    assert "The prepare script failed: the function is built without it" in builder.log
    assert invoke_image(image) == ["hello!", "built at home"]
    assert (image.rootfs / "app/code/package.json").read_text() == files["package.json"]


GREETS = json.dumps({"name": "words", "version": "1.0.0", "dependencies": {"greeting": "1.0.0"}})
WORKSPACE = package(workspaces=["orders", "words"]) | {
    "orders/package.json": '{"dependencies": {"words": "*"}}'
}


@pytest.mark.long
@pytest.mark.parametrize(
    ("manifests", "shared"), [({"orders/package.json": GREETS}, "../words"), (WORKSPACE, "words")]
)
def test_javascript_with_shared_code_installs_packages_once(builder, registry, manifests, shared):
    files = manifests | {".funcfolder": "orders", "words/package.json": GREETS}
    files["orders/parser.js"] = f"exports.handler = () => [require('greeting').word, ...require('{shared}')]"
    for number in (1, 2):
        files["words/index.js"] = f"module.exports = [require('greeting').word, {number}]"
        image = builder.build_image(context(builder, files, mirror=registry.mirror("nodejs")), "--cache")
        assert invoke_image(image) == ["hello", "hello", number]
        assert ("added " in builder.log) == (number == 1), builder.log


@pytest.mark.long
def test_shared_packages_without_output_are_built_in_order(builder, registry):
    def shared(name, needed, **fields):
        manifest = {"name": name, "version": "1.0.0", "scripts": {"build": "node build.js"}, **fields}
        source = (
            f"fs.mkdirSync('dist'); fs.writeFileSync('dist/index.js', `exports.word = '${{word}} {name}'`)"
        )
        return {
            f"{name}/package.json": json.dumps(manifest | {"devDependencies": {needed: "1.0.0"}}),
            f"{name}/build.js": f"const fs = require('fs'), {{ word }} = require('{needed}'); {source}",
        }

    files = package(workspaces=["orders", "a", "b"]) | {".funcfolder": "orders"}
    files |= shared("a", "b", main="dist") | shared("b", "greeting", exports={".": "./dist/index.js"})
    files["orders/package.json"] = '{"dependencies": {"a": "*"}}'
    files["orders/parser.js"] = "exports.handler = () => [require('a').word]"
    image = builder.build_image(context(builder, files, mirror=registry.mirror("nodejs")))
    assert invoke_image(image) == ["hello b a"]


@pytest.mark.long
def test_build_script_must_write_main(builder, registry):
    def context_with_main(main):
        files = package(main=main, scripts={"build": "node build.js"}, devDependencies={"greeting": "1.0.0"})
        files |= {"build.js": script, "index.test.js": "", "src/index.js": "", "src/other.js": ""}
        return context(builder, files, mirror=registry.mirror("nodejs"))

    script = """const fs = require('fs'), { word } = require('greeting'); fs.mkdirSync('dist');
        const handler = `() => ['${word}', ...require('fs').readdirSync('.').sort()]`;
        fs.writeFileSync('dist/main.js', `exports.handler = ${handler}`)"""
    expected_files = ["build.js", "dist", "index.test.js", "package.json", "src"]
    assert invoke_image(builder.build_image(context_with_main("dist/main.js"))) == ["hello", *expected_files]
    builder.expect_build_failure(context_with_main("lib/main.js"))
    assert "\nerror: the script build has not written lib/main.js\n" in builder.log


@pytest.fixture(scope="module")
def npm_registry():
    if not shutil.which("npm") or subprocess.run(["npm", "view", "ms"], capture_output=True).returncode:
        pytest.skip("Yarn, pnpm and compilers come from npm's registry, which does not answer here")


@pytest.mark.long
@pytest.mark.downloads
def test_typescript_is_compiled(builder, npm_registry):
    files = {
        "src/index.ts": "import { word } from './word';\nexport const handler = () => word;",
        "src/word.ts": "enum Word { Hello = 'hello' }\nexport const word: Word = Word.Hello;",
    }
    assert invoke_image(builder.build_image(context(builder, files))) == "hello"


@pytest.mark.long
@pytest.mark.parametrize("tool", ["yarn@1.22.22", "pnpm@9.15.9"])
@pytest.mark.downloads
def test_yarn_and_pnpm_installs_are_cached(builder, npm_registry, tool):
    for number, log_text in [(1, "No cached layer found for cmd"), (2, "Using caching version of cmd:")]:
        files = package(packageManager=tool, dependencies={"ms": "2.1.3"})
        files["parser.js"] = f"exports.handler = () => [require('ms')('1s'), {number}]"
        assert invoke_image(builder.build_image(context(builder, files), "--cache")) == [1000, number]
        assert any(log_text in line and " install " in line for line in builder.log.splitlines())


def private(tool):
    parser = {"parser.js": "exports.handler = () => require('@acme/greeting').word"}
    return parser | package(packageManager=tool, dependencies={"@acme/greeting": "1.0.0"})


YARNRC = """npmScopes: {{acme: {{npmRegistryServer: "http://{host}", npmAuthToken: "{password}"}}}}
unsafeHttpWhitelist: [127.0.0.1]
globalFolder: "{folder}/yarn"  # its cache does not distinguish ports
"""
PIP_CONF = "[global]\nindex-url = http://{user}:{password}@{host}{index}\n"
NPMRC = "@acme:registry=http://{host}\n//{host}/:_authToken={password}\n"
NETRC = "machine {} login {{user}} password {{password}}\n"


@pytest.mark.long
@pytest.mark.parametrize(
    ("files", "name", "settings", "mirror"),
    [
        (GREETING, ".netrc", NETRC.format("127.0.0.1"), "http://{host}{index}"),
        (private("npm@11.0.0"), ".npmrc", NPMRC, ""),
        (GO, ".netrc", NETRC.format("{host}"), "https://{host}"),
        (GREETING, "pip.conf", PIP_CONF, ""),
        pytest.param(private("yarn@4.9.1"), ".yarnrc.yml", YARNRC, "", marks=pytest.mark.downloads),
    ],
    ids=["pip by netrc", "npm", "go", "pip by its settings", "yarn"],
)
def test_package_layer_has_no_credentials(builder, request, files, name, settings, mirror):
    if "yarn" in name:
        request.getfixturevalue("npm_registry")
    folder, certificate = builder.root, Certificate(builder.root, "localhost")
    (folder / "packages").mkdir()
    # Go makes its modules read-only, which would break pytest's cleanup.
    request.addfinalizer(lambda: subprocess.run(["chmod", "-R", "u+w", folder], check=True))
    builder.environ |= {"PIP_NO_INDEX": "0", "PIP_FIND_LINKS": ""}
    builder.environ |= {"SSL_CERT_FILE": str(certificate.file)} if files is GO else {}
    flags = [f"--build-arg={variable}={folder / file}" for variable, file in PACKAGE_FILES.items()]
    changed = {path: re.sub(r"(?i)\.word\b", r'\g<0> + "!"', text) for path, text in files.items()}
    tls = certificate.server() if files is GO else None
    with serving(folder / "packages", private=True, tls=tls) as registry:
        index = registry.mirror("python").removeprefix(registry.url)
        placeholders = {
            "host": registry.url.partition("//")[2],
            "index": index,
            "user": USER,
            "password": PASSWORD,
        }
        (folder / name).write_text(settings.format(folder=folder, **placeholders))
        for code in (files, changed):
            registry.asked.clear()
            url = context(builder, code, mirror=mirror.format(**placeholders), private=True)
            image = builder.build_image(url, "--cache", *flags)
            assert bool(registry.asked) == ("Using caching" not in builder.log) == (code is files)

    assert not any(
        PASSWORD.encode() in path.read_bytes() for path in image.rootfs.rglob("*") if path.is_file()
    )
    assert invoke_image(image) == "hello!"
