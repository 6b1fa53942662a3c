"""Tests compiling TypeScript that Node.js cannot run directly."""

import json
import re
import subprocess

import pytest

from automation.source.typescript import COMPILER, TYPESCRIPT_COMPILER, Compilation, choose_compilation
from tests.runtimes.conftest import npm
from tests.runtimes.process import environment
from tests.runtimes.toolchains import add_wrapper, write

PRICES = """export enum Kind { Green = 1, Black }
export interface Tea { kind: Kind }
export class Shop {
  constructor(private readonly name: string) {}
  price({ kind }: Tea): number { if (!kind) throw new Error('no kind'); return kind * this.name.length; }
}
"""
COMMONJS = """
import fs = require('fs');
import path from 'path';
import { Kind, Shop, type Tea } from './lib/prices';
import { tax } from '@/tax';
import { rate } from 'src/tax.js';
import data from './data.json';
@named class Order { static title = 'order'; }
function named(it: { title: string }) { it.title += '!'; }
export async function handler(event: { job?: string; kind?: Kind }): Promise<unknown> {
  if ('kind' in event) return new Shop('s').price(event as Tea);
  const { job } = await import(`./jobs/${event.job}`);
  const same = require('./jobs/' + event.job);
  const text = fs.readFileSync(path.join(__dirname, 'lib/tea.txt'), 'utf8');
  const price = new Shop('abc').price({ kind: Kind.Black });
  return [price, tax * rate, data.tea, text, job, same.job, Order.title];
}
"""
MODULE = """
import { readFile } from 'node:fs/promises';
import { Kind, Shop } from './lib/prices.js';
import { bold } from './view';
import old from './old.cjs';
import data from './data.json';
export type { Tea } from './lib/prices.js';
const text = await readFile(new URL('./lib/tea.txt', import.meta.url), 'utf8');
export const handler = async (event: { job: string }) => [
  new Shop('abc').price({ kind: Kind.Black }), data.tea, text, bold('a'), old.sum,
  (await import(`./jobs/${event.job}.js`)).job,
];
"""
FILES = {
    "src/lib/prices.ts": PRICES,
    "src/lib/prices.js": "throw new Error('built by somebody else');",
    "src/lib/tea.txt": "green",
    "src/tax.ts": "export const tax = 2; export const rate: number = 3;",
    "src/data.json": '{"tea": 4}',
    "src/jobs/night.ts": "export const job = 'night';",
    "src/view.tsx": "const h = (tag: string, _: null, text: string) => tag + text;\n"
    "export const bold = (text: string) => <b>{text}</b>;",
    "src/old.cts": "export const sum: number = 5;",
    "src/broken.test.ts": "let a: = 3",
    "tsconfig.json": """{
      "extends": "@tsconfig/node22/tsconfig.json", // is not installed for the build
      "compilerOptions": {
        "baseUrl": ".", "paths": {"@/*": ["src/*"]}, "experimentalDecorators": true, "jsxFactory": "h"
      }
    }""",
    "package.json": "{}",
}


@pytest.fixture
def compile_(functions, tmp_path):
    """Write files and compile them as the image's build does; return its messages, empty if it went well."""

    def compiled(files, *tools, argument="src/index.ts"):
        node = functions.runtime("nodejs").command[0]
        add_wrapper("nodejs", tmp_path)
        (tmp_path / "compiler").symlink_to(npm(COMPILER, *tools))
        command = [node, "../wrapper/compile_typescript.js", argument]
        code = write(tmp_path / "code", files)
        done = subprocess.run(command, cwd=code, env=environment(), capture_output=True, text=True)
        assert bool(done.returncode) == bool(done.stderr), done.stderr
        return done.stderr

    return compiled


@pytest.fixture
def build(compile_, functions, tmp_path):
    """Compile files, and start the function without waiting for it."""

    def launched(files, *tools, **options):
        assert compile_(files, *tools, **options) == ""
        env = {"HANDLER": "src/index.handler", "NODE_OPTIONS": "--enable-source-maps"}
        return functions.launch("nodejs", tmp_path / "code", **env)

    return launched


@pytest.mark.parametrize(
    ("source", "package", "answer"),
    [
        pytest.param(COMMONJS, {}, [6, 6, 4, "green", "night", "night", "order!"], id="commonjs"),
        pytest.param(MODULE, {"type": "module"}, [6, 4, "green", "ba", 5, "night"], id="module"),
        pytest.param(MODULE, {}, [6, 4, "green", "ba", 5, "night"], id="module-by-its-syntax"),
    ],
)
def test_compiled_project_runs_with_source_maps(build, source, package, answer):
    function = build({**FILES, "src/index.ts": source, "package.json": json.dumps(package)}).started()
    assert function.send({"job": "night"}).result == answer
    if source is COMMONJS:
        assert function.send({"kind": 0}).status == 422
        stack = function.wait_for_record(level="error")["stack"]
        assert re.search(r"src/lib/prices.ts:5:.*src/index.ts:11:", stack, re.DOTALL)


IN_PLACE = """import { Handler } from 'aws-lambda';
import { readFile } from 'node:fs/promises';
import { rate, Rate } from 'rates';
import { seen } from './state.ts';
import old from './old.cts';
class Row { constructor(values: object) { Object.assign(this, values); } }
class Transfer extends Row {
  amount!: Rate;
}
const text = await readFile(new URL('./lib/tea.txt', import.meta.url), 'utf8');
export const handler: Handler = async (event) => {
  if (!event.job) throw new Error('no job');
  await import(`./jobs/${event.job}.ts`);
  return [new Transfer({ amount: 5 }).amount, text, rate, seen, old.folder];
};
"""


@pytest.mark.parametrize("package", ["{}", '{"type": "module"}'])
def test_compiling_in_place_applies_tsconfig_and_loads_modules_as_written(build, package):
    files = FILES | {
        "package.json": package,
        "tsconfig.json": '{"extends": ["@tsconfig/none", "./base"], /* a comment */}',
        "base.json": '{"compilerOptions": {"target": "es2020"}}',
        "node_modules/rates/package.json": '{"exports": {"import": "./index.mjs"}}',
        "node_modules/rates/index.mjs": "export const rate = await 3;",
        "src/index.ts": IN_PLACE,
        "src/state.ts": "export const seen: string[] = [];",
        "src/jobs/night.ts": "import { seen } from '../state.ts'; seen.push('night');",
        "src/old.cts": "exports.folder = require('node:path').basename(__dirname) as string;",
    }
    function = build(files, argument="--in-place").started()
    assert function.send({"job": "night"}).result == [5, "green", 3, ["night"], "src"]
    assert function.send({}).status == 422
    assert "src/index.ts:12:" in function.wait_for_record(level="error")["stack"]


PACKAGES = {
    "node_modules/only/package.json": '{"exports": {"import": "./index.mjs"}}',
    "node_modules/only/index.mjs": "export let count = 0; export const add = () => ++count;"
    "export class Client {}",
    "node_modules/awaits/package.json": '{"type": "module"}',
    "node_modules/awaits/index.js": "export const rate = await 1;",
    "node_modules/babel/index.js": "exports.__esModule = true; exports.default = () => 1;",
    "node_modules/lodash/index.js": "Object.assign(module.exports, { size: (list) => list.length });",
    "package.json": json.dumps({"dependencies": dict.fromkeys(["only", "awaits", "babel", "lodash"], "1")}),
    "src/clients.ts": "export { Client } from 'only';",
}


@pytest.mark.parametrize(
    ("imports", "value"),
    [
        ("import { add, count } from 'only';", "add() && count"),
        ("import { rate } from 'awaits';", "rate"),
        ("import babel from 'babel';", "babel.default()"),
        ("import { rate, Rate } from 'awaits';", "rate as Rate"),
        ("import * as clients from './clients.ts';", "[new clients.Client()].length"),
        ("import { size } from 'lodash';", "size([0])"),
        ("import * as _ from 'lodash';", "_.size([0])"),
    ],
)
def test_packages_load_under_a_commonjs_tsconfig(build, functions, tmp_path, imports, value):
    files = PACKAGES | {
        "tsconfig.json": json.dumps({"compilerOptions": {"module": "commonjs", "target": "es2020"}}),
        "src/index.ts": f"{imports}\nexport const handler = () => {value};",
    }
    sources = {path: text.encode() for path, text in files.items()}
    compilation = choose_compilation(sources, "src/index.ts", "", {})
    if compilation is Compilation.NONE:
        function = functions.launch("nodejs", write(tmp_path / "code", files), HANDLER="src/index.handler")
    else:
        function = build(files, argument="src/index.ts" if compilation is Compilation.FULL else "--in-place")
    assert function.started().send({}).result == 1


def test_explains_undetected_commonjs_export(functions, tmp_path):
    files = {
        "node_modules/sizes/index.js": PACKAGES["node_modules/lodash/index.js"],
        "index.ts": "import { size } from 'sizes';\nexport const handler = () => size([]);",
    }
    function = functions.launch("nodejs", write(tmp_path / "code", files), HANDLER="index.handler")
    assert 'set "type": "commonjs" in package.json' in function.wait_for_record(level="critical")["message"]


@pytest.mark.parametrize("package", ["{}", '{"type": "module"}'])
def test_types_of_own_files_can_be_reexported(build, package):
    files = FILES | {
        "package.json": package,
        "src/lib/prices.js": "export const outdated = true;",
        "src/lib/index.ts": "import { Tea } from './prices';\nexport { Tea };\n"
        "export {\n  Tea as Drink,\n  Kind, type Tea as Leaf } from '@/lib/prices.js';",
        "src/all.ts": "export { Drink, Kind as Sort } from './lib';\nexport { sep } from 'node:path';",
        "src/index.ts": "import { Sort, sep } from './all';\nexport const handler = () => [Sort.Black, sep];",
    }
    assert build(files).started().send({}).result == [2, "/"]


def test_compiles_workspace_packages(build, tmp_path):
    packages = {
        "Exported": ("all.ts", {"exports": {".": {"types": "./src/all.ts", "default": "./src/all.ts"}}}),
        "Main": ("all.ts", {"main": "./src/all.ts"}),
        "Built": ("index.ts", {"main": "./dist/index.js"}),
    }
    files = {"package.json": '{"workspaces": ["libs/*"]}', "fixtures/broken/package.json": "{"}
    files["old/package.json"] = '{"name": "@shop/Main"}'
    for name, (main, manifest) in packages.items():
        files[f"libs/{name}/package.json"] = json.dumps({"name": f"@shop/{name}", **manifest})
        files[f"libs/{name}/src/{main}"] = f"export * from './{name}';"
        files[f"libs/{name}/src/{name}.ts"] = f"export enum {name} {{ a = 1 }}"
    imports = "".join(f"import {{ {name} }} from '@shop/{name}';\n" for name in packages)
    files["src/index.ts"] = f"{imports}export const handler = () => [Exported.a, Main.a, Built.a];"
    assert build(files).started().send({}).result == [1, 1, 1]
    assert not (tmp_path / "code" / "node_modules").exists()


@pytest.mark.parametrize(
    ("source", "package", "status", "told"),
    [
        ("enum Tea { Green }\n\nthrow new Error('no key');", "{}", 1, "Error: no key (index.ts, line 3)"),
        ("export { PathLike } from 'node:fs';", '\ufeff{"type": "module"}', 78, "write `import type` or"),
    ],
)
def test_explains_startup_error(build, source, package, status, told):
    exit_status, message = build({**FILES, "src/index.ts": source, "package.json": package}).fatal_error()
    assert (exit_status, told in message) == (status, True), message


def test_compile_errors_have_locations(compile_):
    index = "export { a } from '@/none';\nexport * from './a';\nimport './broken.test';"
    errors = compile_(FILES | {"src/index.ts": index, "src/a.ts": "\nexport * from './b.js';"})
    assert sorted(errors.splitlines()) == [
        'src/a.ts:2:15: error: Could not resolve "./b.js"',
        'src/broken.test.ts:1:8: error: Unexpected "="',
        'src/index.ts:1:19: error: Could not resolve "@/none"',
    ]


def test_decorators_read_types(build):
    settings = {"target": "es2021", "experimentalDecorators": True, "emitDecoratorMetadata": True}
    source = """import { Shop } from './lib/prices';
const types: string[] = [];
(Reflect as any).metadata = (key: string, value: any) => () => {
  if (key === 'design:paramtypes') types.push(value[0].name);
};
const Injectable = () => (target: unknown) => undefined;
@Injectable()
class Order { note?: string; constructor(readonly shop: Shop) {} }
export const handler = () => [types, Object.keys(new Order(new Shop('a')))];
"""
    files = {**FILES, "src/index.ts": source, "tsconfig.json": json.dumps({"compilerOptions": settings})}

    assert build(files, TYPESCRIPT_COMPILER).started().send({}).result == [["Shop"], ["shop"]]
