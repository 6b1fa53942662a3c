"""Tests for JavaScript and TypeScript projects: dependencies, build scripts and compilation."""

import json
import re
from dataclasses import replace

from automation.source import nodejs, typescript
from automation.source.dockerfile_parts import Toolchain
from automation.source.languages import detect
from tests.automation.source.projects import JS, code, context, in_order
from tests.automation.tables import cases, expect_error

SLIM = Toolchain(base_image="node:24-slim", mirror="http://npm.local/")
NPM, PNPM = {"package-lock.json": '{"packages": {}}'}, {"pnpm-lock.yaml": "lockfileVersion: '9.0'\n"}
SCRIPTED = {"package-lock.json": '{"packages": {"node_modules/a": {"hasInstallScript": true}}}'}
YARN, STRICT = {"yarn.lock": "# yarn lockfile v1\n"}, {".npmrc": "engine-strict=true"}


def berry(version=8):
    return {"yarn.lock": f"__metadata:\n  version: {version}\n"}


def project(files=None, **package):
    """Return the files of a project that needs a package."""
    manifest = json.dumps({"dependencies": {"ms": "^2.1.0"}, **package})
    return {"parser.js": JS, "package.json": manifest, **(files or {})}


def dockerfile(files, entry="parser.js", tools=SLIM):
    return nodejs.generate_files(code(files), tools, entry)[1]["Dockerfile"].decode()


@cases(
    (project(NPM), "npm ci "),
    (project({"npm-shrinkwrap.json": "{}"}), "npm ci "),
    (project(STRICT), " --engine-strict=false"),
    (project(YARN), "=yarn@1 -- yarn install --production --non-interactive --frozen-lockfile"),
    (project(YARN), " --ignore-engines "),
    (project(resolutions={"ms": "2.1.1"}), "=yarn@1 -- "),
    (project(berry(6)), 'cli-dist@3" -- yarn install --immu'),
    (project(berry(99)), '@yarnpkg/cli-dist@4"'),
    (project(berry(), packageManager="yarn@4.1.0+sha224.953c8"), '@yarnpkg/cli-dist@~4.1.0"'),
    (project({"pnpm-lock.yaml": "lockfileVersion: '6.0'\n"}), "=pnpm@8 -- pnpm install --prod --frozen-lock"),
    (project(PNPM), "=pnpm@10 -- "),
    (project(PNPM | STRICT), " --config.engine-strict=false"),
    (project(NPM | {"pnpm-lock.yaml": ""}, packageManager="pnpm@9.1.0"), "=pnpm@9.1.0 -- "),
    (project({".npmrc": "//a.b/:_authToken=${NPM_TOKEN}\n"}), "npm install"),
    (project(dependencies={"a": f"owner/name#{'1f' * 20}"}), "npm install"),
)
def test_selects_package_manager_from_lockfile(files, command):
    assert command in dockerfile(files)


@cases(
    project(NPM),
    project(devDependencies={"a": "npm:@b/c@1.x || >=2 <3"}),
    project(scripts={"test": "jest", "prepare": "husky"}),
    project({".npmrc": "; a\nlegacy-peer-deps=true\n@a:registry=https://a.b/\n"}),
    project(YARN),
    project(berry() | {".yarnrc.yml": "nodeLinker: node-modules\n"}),
    project(PNPM),
)
def test_installs_dependencies_before_copying_code(files):
    before = dockerfile(files).partition("\nCOPY code ./\n")[0]
    copied = re.search(r"COPY (.*) \S+\nRUN .*(--ignore-scripts|SCRIPTS=false)", before)[1]
    assert {*copied.split()} == {f"code/{name}" for name in files if name != "parser.js"}


@cases(
    project(scripts={"postinstall": "patch-package"}),
    project(SCRIPTED),
    project(dependencies={"a": "./a"}),
    project(dependencies={"a": "a-1.0.0.tgz"}),
    project(devDependencies={"a": "link:../a"}),
    project(overrides={"a": "file:a"}),
    project({"packages/a/package.json": '{"scripts": {"install": "make"}}'}, workspaces=["packages/*"]),
    project({"packages/a/package.json": "{}", "packages/a/binding.gyp": ""}, workspaces=["packages/*"]),
    project({"packages/a b/package.json": "{}"}, workspaces=["packages/*"]),
    project({"packages/a/package.json": "{}"} | YARN, workspaces=["packages/*"]),
    project({".npmrc": "cafile=./ca.pem"}),
    project({"binding.gyp": "{}"}),
    project({"node_modules/ms/index.js": "1"}),
    project(YARN, resolutions={"a": "file:a"}),
    project(berry() | {".yarnrc.yml": "yarnPath: .yarn/releases/yarn.cjs\n"}),
    project({"pnpm-lock.yaml": "", ".pnpmfile.cjs": ""}),
    project({"pnpm-lock.yaml": "lockfileVersion: 5.4\n  requiresBuild: true\n"}),
)
def test_installs_after_code_when_manifests_are_insufficient(files):
    assert in_order(dockerfile(files), "\nCOPY code ./\n", "\nRUN ")


def test_replaces_uploaded_modules_and_skips_empty_install():
    uploaded = dict.fromkeys(["node_modules/ms/index.js", "packages/a/node_modules/b/c.js"], "1")
    uploaded["packages/a/package.json"] = "{}"
    files = project(uploaded, workspaces=["packages/*"])
    assert 'RUN rm -rf "node_modules" && rm -rf "packages/a/node_modules" && npm install' in dockerfile(files)
    assert "rm" not in dockerfile(files | {"package.json": None}), "without a manifest they are all there is"
    assert "npm" not in dockerfile(project({"package.json": '{"type": "module"}'}))


def test_prepare_script_runs_after_install():
    build_context = context(project(SCRIPTED, scripts={"prepare": "husky", "postinstall": "node a.js"}), SLIM)
    unprepared = json.loads(build_context.files["manifests/unprepared/package.json"])
    assert unprepared["scripts"] == {"postinstall": "node a.js"}
    assert build_context.files["manifests/own/package.json"] == build_context.files["code/package.json"]
    steps = [
        line.split()[1]
        for line in build_context.dockerfile.splitlines()
        if line.startswith(("COPY m", "RUN"))
    ]
    assert steps == ["manifests/unprepared", "npm", "manifests/own", "cp"]


@cases(
    ("dist/index.js dist/index.d.ts", "", "dist/index.handler"),
    ("src/app.ts src/app.js", "", "src/app.ts.handler"),
    ("app.js b.js", "app.orders", "app.orders"),
)
def test_handler_name_includes_file_path(paths, named, handler):
    actual, generated = nodejs.generate_files(code(paths), SLIM, paths.split()[0], named)
    assert actual == handler
    assert f'ENV HANDLER="{handler}"' in generated["Dockerfile"].decode()


PLAIN = "export const handler = (event: { n: number }): number => event.n;"
ENUM, SOURCE = f"enum A {{}}\n{PLAIN}", {"src/index.ts": PLAIN}
TSC = {"main": "./dist/index.js", "scripts": {"build": "tsc"}, "devDependencies": {"typescript": "^5"}}


def compiled(files=SOURCE, **package):
    """Return a project whose script `build` writes dist/index.js."""
    return {"package.json": json.dumps(TSC | package), **files}


NO_COMPILER = "npm install --save-dev typescript"


@cases(
    (project(YARN | NPM), "keep only one"),
    (project({"bun.lock": ""}), "bun.lock requires bun"),
    (project(YARN | {"package.json": None}), "found yarn.lock without a package.json"),
    (project(NPM | {"package.json": None}), "without a package.json"),
    (project({"package.json": "{"}), "package.json is not valid JSON"),
    (project({"package.json": "[" * 100_000}), "package.json is not valid JSON"),
    (project({"package.json": b"\xff"}), "save it as UTF-8"),
    (project({"package.json": "[]"}), "package.json is not a valid npm manifest"),
    (project(dependencies=["a"]), "package.json is not a valid npm manifest"),
    (project(dependencies={"a": "git+https://a.b/c.git"}), "installs a from Git"),
    (project(dependencies={"a": "owner/name#main"}), "installs a from Git"),
    (compiled(devDependencies={}), NO_COMPILER),
    (compiled({"host.json": "{}"}), "no tsconfig.json and no TypeScript files; if .funcignore lists them"),
    (compiled(devDependencies={}, scripts={"build": "rm -rf dist && tsc -p ."}), NO_COMPILER),
    (compiled(devDependencies={}, scripts={"build": "node build.js"}), ""),
    (compiled(devDependencies={"@nestjs/cli": "^11"}), ""),
    (compiled({"src/a.ts": "", "src/b.ts": ""}, scripts={}), "which does not exist; add a `build` script"),
    (
        compiled({"src/index.ts": "", "tsconfig.json": "{}"}, scripts={}),
        "sets main to dist/index.js, which does not exist",
    ),
)
def test_rejects_unbuildable_project(files, problem):
    with expect_error(problem):
        context(files, SLIM)


def test_allows_git_dependencies_when_image_has_git():
    files = project(dependencies={"a": "git+ssh://git@a.b/c.git"})
    assert "npm install" in dockerfile(files, tools=replace(SLIM, base_image="node:22"))


@cases(
    ({}, "npm install --no-package-lock --include=dev", "RUN cd code && npm run build && "),
    ({"packageManager": "pnpm@10.1.0"}, "pnpm install --prod=false", "-- pnpm run build"),
    ({"packageManager": "yarn@1.22.22"}, "yarn install --production=false", "-- yarn run build"),
    ({"packageManager": "yarn@4.9.1"}, "yarn install --no-immutable", "-- yarn run build"),
)
def test_build_script_runs_in_separate_stage(package, install, run):
    build_context = context(compiled(SOURCE | {"jest.config.js": "", "tsconfig.json": "{}"}, **package), SLIM)
    before, _, function = build_context.dockerfile.partition("\nFROM ")
    assert (build_context.handler, in_order(before, install, run)) == ("dist/index.handler", True)
    assert before.endswith('rm -rf "node_modules"')
    assert "npm" not in function, "nothing but developers' packages"


def test_workspace_dev_dependencies_stay_in_build_stage():
    files = {f"apps/a/{path}": text for path, text in compiled().items()}
    build_context = context(
        files | {".funcfolder": "apps/a", "package.json": '{"workspaces": ["apps/*"]}'}, SLIM
    )
    assert "RUN cd code/apps/a && npm run build" in build_context.dockerfile
    assert '&& rm -rf "node_modules" && rm -rf "../../node_modules"\nFROM ' in build_context.dockerfile


BESIDE_A_LIBRARY = {"src/index.ts": "export * from './a'", "handler.ts": f"import a from './src'\n{PLAIN}"}
PASSED_ON = {"src/index.ts": "export * from '../handler'", "handler.ts": ENUM}
OF_THE_BUILD = "rm -rf dist && node --no-warnings ./build.js --minify"


@cases(
    built_at_home=(compiled({"dist/index.js": PLAIN}), "", "dist/index.js"),
    a_handler_elsewhere=(compiled({"handler.js": PLAIN}), "", "handler.js"),
    the_build_itself=(compiled({"build.js": "require('esbuild')"}), "", "dist/index.js"),
    its_script=(compiled({"build.js": JS}, scripts={"build": "node build.js"}), "", "dist/index.js"),
    with_options=(compiled({"build.js": JS}, scripts={"build": OF_THE_BUILD}), "", "dist/index.js"),
    its_source=(compiled({"index.ts": PLAIN}), "", "dist/index.js"),
    typescript_that_does_not=(compiled({"index.ts": ENUM}), "", "dist/index.js"),
    beside_a_library=(compiled(BESIDE_A_LIBRARY), "", "handler.ts"),
    passed_on=(compiled(PASSED_ON), "", "dist/index.js"),
    another_language=(compiled({"main.py": "def handler(event): ..."}), "", "main.py"),
    named=(compiled({"src/a.ts": PLAIN}), "dist/a.sell", "dist/a.js"),
    empty_folder=(compiled({"src/a.ts": PLAIN, "dist/.gitkeep": ""}), "dist/a.sell", "dist/a.js"),
    named_main=(compiled(main="app.js", scripts={"build": "node build.js"}), "app.sell", "app.js"),
    named_output=(compiled(scripts={"build": "esbuild src --outfile=app.js"}), "app.sell", "app.js"),
    function_named=(compiled({"src/a.ts": PLAIN}), "sell", "dist/index.js"),
    its_own_dockerfile=(compiled({"Dockerfile": "FROM node", "src/a.ts": ""}), "", "Dockerfile"),
    written_beside=(compiled({"index.ts": ENUM, "tsconfig.json": "{}"}, main="index.js"), "", "index.js"),
    not_to_main=(compiled({"src/index.ts": ENUM, "tsconfig.json": "{}"}, main="a.js"), "", "src/index.ts"),
)
def test_runs_build_only_without_source_handler(files, named, entry):
    assert detect(code(files), None, named).entry == entry


@cases("src/indx.handler", "indx.handler")
def test_rejects_misspelled_handler_before_build(named):
    with expect_error("its file was not found"):
        context(compiled(), named=named)


@cases(
    *((path, True) for path in (".", "./dist", "./dist/tea.js", "./src/generated/a", "./src/indirect")),
    *((path, False) for path in ("./src/tea", "./src/mine", "./settings", "../dist/index.js", "tea")),
)
def test_runs_build_when_handler_imports_output(imported, builds):
    files = {"src/tea.js": "require('./tea')", "src/indirect.js": "require('../dist/a')", "dist/.gitkeep": ""}
    files["tsconfig.json"] = "{}"
    build_context = context(compiled(files | {"handler.js": f"require('{imported}');\n{JS}"}), SLIM)
    assert (build_context.handler, "run build" in build_context.dockerfile) == ("handler.handler", builds)


@cases(
    ("index", {"test": 'echo "no test specified" && exit 1'}, ""),
    ("index", {"prepare": "husky", "lint": "tsc --noEmit"}, ""),
    ("index", {"build": "tsc"}, ""),
    ("index", {"build": "node build.js"}, "build"),
    ("index", {"browserify": "browserify src/index.ts --outfile index.js --bare"}, "browserify"),
    ("index", {"minify": "uglifyjs a.js -o index.js.min", "start": "esbuild a --outfile=index.js"}, ""),
    ("dist/index", {}, ""),
    ("dist/index", {"build:watch": "tsc -w", "start": "tsc && node .", "compile": "tsc"}, "compile"),
    ("dist/index", {"prepare": "rimraf dist && tsc"}, "prepare"),
    ("./dist/index", {"bundle": "esbuild src/index.ts > dist/index.js"}, "bundle"),
)
def test_compiles_source_when_no_script_writes_main(main, scripts, runs):
    files = {"src/index.ts": ENUM, "tsconfig.json": '{"compilerOptions": {"outDir": "dist"}}'}
    build_context = context(compiled(files, main=f"{main}.js", scripts=scripts), SLIM)
    assert build_context.handler == f"{main.removeprefix('./') if runs else 'src/index'}.handler"
    assert (f"run {runs} " if runs else "compile_typescript") in build_context.dockerfile


PATHS = '{"baseUrl": ".", "paths": {"*": ["types/*"], "@/*": ["src/*"], "lib": ["./lib.ts"]}}'
ALIASES = {"tsconfig.json": f'{{ // of its author\n"compilerOptions": {PATHS}}}'}
MODULE, COMMONJS = '{"type": "module"}', '{"type": "commonjs"}'
LARGE = "const abi: Array<object> = [" + '{ name: "from", type: "enum Pool.Kind" }, ' * 7_000 + "];\n"
FIELD = "class Transfer extends Row { amount!: number }"


def settings(**options):
    return {"tsconfig.json": json.dumps({"compilerOptions": options})}


def depends_on(name):
    return {"package.json": json.dumps({"dependencies": {name: "1"}})}


OLD_TARGET = settings(target="ES2020", module="commonjs")
SCHEMA = "export const Tea = z.object();\nexport type Tea = z.infer<typeof Tea>;"


def with_handler(line, others):
    return {"src/index.ts": f"{line}\n{PLAIN}", "src/prices.ts": "export const tea = 1;", **others}


@cases(
    ("import { tea } from './prices.ts';", {}),
    ("import type { Tea } from './types';", {}),
    ("import { type Tea } from './types.ts';", {"src/types.ts": "export type Tea = 1;"}),
    ("import { Tea } from './types.ts';", {"src/types.ts": SCHEMA}),
    ("import ms from 'ms'; import fs from 'node:fs'; ms(1);", {}),
    ("import ms from 'ms'; ms(1);", ALIASES),
    ("import * as a from 'a'; import { b as c, type D } from 'b'; import 'c'; a.f({ c });", {}),
    ("import ms from 'ms'; ms(1);", settings(module="nodenext") | depends_on("ms")),
    ("import _ from 'lodash'; _.chunk([]);", OLD_TARGET | depends_on("lodash")),
    ("import { Api } from './a.ts'; new Api();", {"src/a.ts": "export { Client as Api } from 'a';"}),
    ("import { createServer, IncomingMessage } from 'http'; let a: IncomingMessage;", OLD_TARGET),
    ("import { A } from './a.ts'; let a: A; export { A };", {"src/a.ts": "export abstract class A {}"}),
    ("", {"src/index.ts": "export interface A {}\nmodule.exports = { handler: (a: A) => a };"}),
    ("export { tea } from './prices.ts'; export type * from 'a';", {}),
    ("const a = <T,>(b: Array<T>) => b.length < 2; // <Event>event", OLD_TARGET),
    (FIELD, {}),
    (FIELD, settings(target="es2022")),
    (FIELD, settings(target="es2020", useDefineForClassFields=True)),
    (FIELD, {"tsconfig.json": '{"extends": ["./none", "@tsconfig/node24"] /* "target": "es5" */}'}),
    ("class A extends Error { a = 1; b: B; constructor(b: B) { super(); this.b = b; } }", OLD_TARGET),
    ("abstract class A { declare a: B; abstract b: B; #c?: B; }", OLD_TARGET),
    ("import { abi } from './abi.ts';", {"src/abi.ts": f"export const abi = [{'1, ' * 200_000}] as const;"}),
    (f"import fs from 'fs';\n{LARGE}{FIELD}", {}),
    ("import './a.ts';", {"src/a.ts": LARGE, **OLD_TARGET}),
    ("export { Kind } from './a.ts';", {"src/a.ts": f"{LARGE}export abstract class Kind {{}}"}),
    ("interface Box<in out T> { value: T }", {}),
    ("import a from './a.json' with { type: 'json' };", {"src/a.json": "1"}),
    ("import { createRequire } from 'node:module';\nconst require = createRequire('/');", {}),
    ("declare enum Kind { Green }", {}),
    ("/**\n * @param event what was sold\n */", {}),
    ("", {"src/index.ts": "exports.handler = require('./old') as any;", "src/old.js": ""}),
    ("", {"test/a.test.ts": "import { a } from '../src'; enum A {}"}),
    ("", {"index.js": "import './src'"}),
    ("", {"package.json": MODULE}),
    ("", {"package.json": COMMONJS, "src/package.json": MODULE}),
    ("", {"package.json": COMMONJS, "src/index.ts": "exports.handler = require('node:fs').read"}),
)
def test_plain_typescript_skips_build_stage(line, others):
    entry = "index.js" if "index.js" in others else "src/index.ts"
    assert "AS build" not in dockerfile(with_handler(line, others), entry)


@cases(
    ("import { Handler } from 'aws-lambda'; let a: Handler;", {}),
    ("import { Context } from 'aws-lambda';", OLD_TARGET),
    ("import { type Context } from 'aws-lambda';", {}),
    ("import * as lambda from 'aws-lambda'; let a: lambda.Handler;", {}),
    ("import express, { Request } from 'express'; express<Request>();", depends_on("express")),
    ("import { schema } from 'a'; type A = Infer<typeof schema>;", {}),
    ("import { PathLike } from 'node:fs'; let a: PathLike;", {}),
    ("import { Context } from './kn-lambda.cjs'; let a: Context;", {"src/kn-lambda.cjs": ""}),
    ("import Tea from './a.ts'; let a: Tea;", {"src/a.ts": "export default interface Tea {}"}),
    ("import './a.ts';", {"src/a.ts": FIELD, **OLD_TARGET}),
    (FIELD, settings(target="esnext", useDefineForClassFields=False)),
    (
        FIELD,
        {"tsconfig.json": '{"compilerOptions": {"target": "es6", // "useDefineForClassFields": true\n}}'},
    ),
    (FIELD, {"tsconfig.json": '{"extends": "./a/base"}', "a/base.json": OLD_TARGET["tsconfig.json"]}),
    ("class A { a?: B; constructor(b: B) { if (b) this.a = b; } }", OLD_TARGET),
    ("class A extends B { a: C; constructor() { super(); this.a = this.a ?? 1; } }", OLD_TARGET),
    ("class A { a: C; b = 1; constructor() { this.a = 1; } }", OLD_TARGET),
    ("class A { set a(b) {} }\nclass B extends A { a = 1 }", OLD_TARGET),
    ("const load = (name) => import(`./models/${name}.ts`);", OLD_TARGET),
    ("import { A } from 'a'; let a: A = <3", {}),
    (f"{LARGE}import {{ A }} from 'a'; let a: A;", {}),
    (f"{LARGE}const a = <Event>b;", {}),
    (LARGE + FIELD, OLD_TARGET),
    (f"import './a.ts'; {FIELD}", {"src/a.ts": LARGE, **OLD_TARGET}),
)
def test_doubtful_typescript_is_compiled_in_place(line, others):
    assert "compile_typescript.js --in-place\n" in dockerfile(with_handler(line, others), "src/index.ts")


def test_class_fields_follow_the_tsconfig_of_a_monorepo():
    files = {".funcfolder": "app", "app/index.ts": f"{FIELD}\n{PLAIN}", **OLD_TARGET}
    assert "compile_typescript.js --in-place\n" in context(files, SLIM).dockerfile


def test_compiling_in_place_keeps_the_entry():
    files = compiled({"app.ts": f"import {{ Handler }} from 'aws-lambda';\n{PLAIN}"}, main="app.js")
    build_context = context(files, SLIM)
    assert (build_context.handler, "--in-place" in build_context.dockerfile) == ("app.handler", True)


@cases(
    ("const a = <Event>b;", {}),
    ("const a = `${(<{ amount: number }>b).amount}`;", {}),
    ("function a() { enum B { C } }", {}),
    ("class A { constructor(a: { b: 1 }, private c: C) {} }", {}),
    ("class A { constructor(@Inject() a: B) {} }", {}),
    ("class A { accessor a = 1 }", {}),
    ("interface Tea {}\nexport { Tea };", {}),
    ("export { parseAbiItem, Address } from 'abitype';", depends_on("abitype")),
    ("import { chunk } from 'lodash'; chunk([]);", OLD_TARGET | depends_on("lodash")),
    ("", {"src/index.ts": "import fs from 'fs';\nmodule.exports = { handler: fs.read };"}),
    ("if (require.main === module) handler();", {}),
    ("import { tea } from './prices';", {}),
    ("import { tea } from './prices.js';", {}),
    ("import { tea } from './prices.ts';", {"src/prices.ts": "enum A { B }"}),
    ("import { tea, Tea } from './types.ts';", {"src/types.ts": "export interface Tea {}"}),
    ("import a from './a.json';", {"src/a.json": "1"}),
    ("import { a } from '@/prices';", ALIASES),
    ("import a from 'src/prices';", ALIASES),
    ("import a from './a.cts';", {"src/a.cts": "export = 1"}),
    ("import a from './a.cts';", {"src/a.cts": "export const a = 1"}),
    ("import ms = require('ms');", {}),
    ("import fs from 'fs';\nfs.readFileSync(__dirname + '/a')", {}),
    ("export * from '.';", {}),
    ("export type Tea = string;\nimport { tea } from './prices';", {}),
    ("export const enum Kind { Green }", {}),
    ("const { tea } = require('./prices');", {}),
    ("namespace Teas { export const green = 1; }", {}),
    ("class A { constructor(\n  private readonly a: B,\n) {} }", {}),
    ("class A { @log() sell() {} }", {}),
    ("", {"package.json": COMMONJS}),
    ("", {"package.json": MODULE, "src/package.json": COMMONJS}),
)
def test_unsupported_typescript_uses_build_stage(line, others):
    before, _, function = dockerfile(with_handler(line, others), "src/index.ts").partition("\nFROM ")
    assert " --registry=http://npm.local/ esbuild@" in before
    assert before.endswith("RUN cd code && node ../wrapper/compile_typescript.js src/index.ts")
    assert in_order(function, "\nCOPY --from=build /app/code ./\n", '"--enable-source-maps"')
    assert "COPY code ./" not in function


@cases(("node:20-slim", False), ("node:22.17", False), ("node:22.18", True), ("node:22", True), ("own", True))
def test_compiles_typescript_for_older_node(image, plain):
    assert typescript.is_loadable(code(SOURCE), "src/index.ts", image) is plain


@cases(True, False)
def test_installs_tsc_for_decorator_metadata(wanted):
    files = with_handler("@Injectable()\nclass A {}", settings(emitDecoratorMetadata=wanted))
    assert (" typescript@" in dockerfile(files, "src/index.ts")) is wanted
