'use strict';
// Compiles TypeScript that Node.js cannot run directly. The image build runs `node wrapper/compile_typescript.js ENTRY`
// in the project folder.
//
// Each output file is written next to its source, so that relative paths to data files, workers and modules still work.
// Imports are rewritten to the file that TypeScript resolves: `./prices`, `./prices.js`, `paths` and `baseUrl` in
// tsconfig.json, and other packages of the monorepo. esbuild compiles the files. Node.js resolves published packages.
//
// With `--in-place` instead of ENTRY, the output replaces each source, so Node.js loads the project as it is written.

const fs = require('node:fs');
const { isBuiltin } = require('node:module');
const path = require('node:path');

const PACKAGES = path.join(__dirname, '..', 'compiler', 'node_modules');
const esbuild = require(path.join(PACKAGES, 'esbuild'));
const typescript = fs.existsSync(path.join(PACKAGES, 'typescript')) && require(path.join(PACKAGES, 'typescript'));
const SOURCE = /(?<!\.d)\.([cm]?)tsx?$/;
const PATH = /^(?:\.{0,2}|[@~])\//; // a path, or an alias that cannot be a package name
const DYNAMIC = /\b(import|require)\((?=\s*(?:`\.[^`]*\$\{|(['"])\.[^'"\n]*\2\s*\+))/g; // a path computed at run time
const DECORATOR = /(?:^|[{;(,])\s*@\w/m;
const EXPORT_LIST = /^export\s*\{[^}]*\}/gm;
const EXPORT_SPECIFIER = /(?<=[{,]\s*)(\w+)(?:\s+as\s+(\w+))?(?=\s*[,}])/g;
const NOT_COMMONJS = /with the "cjs" output format/; // esbuild's message for `import.meta` and top-level `await`

/**
 * Compile files. `module` is the format for files whose extension and package.json do not set one. Returns the output
 * (empty after an error), and the imports and problems of each file.
 */
async function compile(files, module) {
  const [output, imports, problems] = [[], new Map(), new Map()];
  const run = async (prefix, format) => {
    const entryPoints = files.filter((file) => SOURCE.exec(file)[1] === prefix && formatOf(file, module) === format);
    if (!entryPoints.length) return;
    const setup = (build) => {
      build.onResolve({ filter: /./ }, (args) => resolve(build, args, imports));
      build.onLoad({ filter: /\.[cm]?tsx?$/ }, async (args) => ({ contents: await readSource(args.path, format), loader: loaderOf(args.path) }));
    };
    const options = {
      entryPoints,
      outdir: process.cwd(),
      outbase: process.cwd(),
      outExtension: { '.js': `.${prefix}js` },
      bundle: true,
      platform: 'node',
      target: `node${process.versions.node}`,
      format,
      sourcemap: true,
      sourcesContent: false,
      keepNames: true,
      write: false,
      logLevel: 'silent',
      logLimit: 0,
      plugins: [{ name: 'imports', setup }],
    };
    const result = await esbuild.build(options).catch((error) => {
      if (error.errors) return error;
      throw error;
    });
    output.push(...(result.outputFiles ?? []));
    for (const problem of [...result.errors, ...result.warnings.filter(({ text }) => NOT_COMMONJS.test(text))]) {
      const file = problem.location ? path.resolve(problem.location.file) : entryPoints[0];
      problems.set(file, [...(problems.get(file) ?? []), problem]);
    }
  };
  await Promise.all([run('', 'esm'), run('', 'cjs'), run('m', 'esm'), run('c', 'cjs')]);
  return { output, imports, problems };
}

/** Return the problems of a file and its transitive imports. */
function problemsOf(entry, { imports, problems }) {
  const reached = new Set([entry]);
  for (const file of reached) for (const imported of imports.get(file) ?? []) reached.add(imported);
  return [...reached].flatMap((file) => problems.get(file) ?? []);
}

function formatOf(source, module) {
  const kind = SOURCE.exec(source)[1];
  if (kind) return kind === 'm' ? 'esm' : 'cjs';
  for (let folder = path.dirname(source); ; folder = path.dirname(folder)) {
    const manifest = path.join(folder, 'package.json');
    if (fs.existsSync(manifest)) return manifestOf(manifest).type === 'module' ? 'esm' : module;
    if (folder === path.dirname(folder)) return module;
  }
}

function loaderOf(source) {
  return source.endsWith('x') ? 'tsx' : 'ts';
}

function manifestOf(file) {
  return JSON.parse(fs.readFileSync(file, 'utf8').replace(/^\ufeff/, ''));
}

/** Resolve an import: a project file to its path, anything else to its name. */
async function resolve(build, { path: name, kind, importer, resolveDir, pluginData, with: attributes }, imports) {
  if (kind === 'entry-point' || pluginData === resolve) return undefined;
  if (isBuiltin(name)) return { path: name, external: true };
  let resolved = await build.resolve(name, { kind, importer, resolveDir, with: attributes, pluginData: resolve });
  const unbuilt = resolved.errors.length && sourceOfPackage(path.join('node_modules', name));
  if (unbuilt) resolved = { path: unbuilt, errors: [] };
  const inner = path.relative(process.cwd(), resolved.path);
  const isProjectFile = !/^\.\.|(?:^|[\\/])node_modules[\\/]/.test(inner) && !path.isAbsolute(inner);
  if (resolved.errors.length && PATH.test(name)) return { errors: resolved.errors };
  if (resolved.errors.length || resolved.external || !isProjectFile) return { path: name, external: true };
  if (resolved.path.endsWith('.json')) return resolved; // inlined, to avoid an import attribute
  const source = sourceOf(resolved.path);
  if (SOURCE.test(source)) imports.set(importer, [...(imports.get(importer) ?? []), source]);
  const relative = path.relative(resolveDir, outputPath(source)).replaceAll(path.sep, '/');
  return { path: relative.startsWith('../') ? relative : `./${relative}`, external: true };
}

/** Read a source and hide its computed imports from esbuild, which would resolve them at build time. */
async function readSource(source, format) {
  const name = format === 'cjs' ? '__import(' : 'import(String() + ';
  let text = fs.readFileSync(source, 'utf8').replace(DYNAMIC, (_, call) => (call === 'import' ? name : 'require(String() + '));
  if (text.includes('__import(')) text += '\nasync function __import(name) { return require(name); }';
  if (format === 'esm' && text.match(EXPORT_LIST)) text = await markTypeExports(source, text);
  return typescript && DECORATOR.test(text) ? withMetadata(source, text) : text;
}

/** Add `type` to re-exported types, which an ES module cannot link. esbuild recognizes them only in a bundle. */
async function markTypeExports(source, text) {
  const load = (file) => ({ contents: fs.readFileSync(file), loader: SOURCE.test(file) ? loaderOf(file) : 'js' });
  const plugins = [{ name: 'sources', setup: (build) => build.onLoad({ filter: /js$/ }, (args) => load(sourceOf(args.path))) }];
  const options = { bundle: true, packages: 'external', platform: 'node', format: 'esm', write: false, logLevel: 'silent' };
  const bundle = await esbuild.build({ ...options, entryPoints: [source], plugins }).catch(() => null); // the compilation reports errors
  if (!bundle) return text;
  const values = bundle.outputFiles[0].text.match(EXPORT_LIST)?.at(-1).match(/\w+(?=\s*[,}])/g) ?? [];
  const mark = (specifier, name, alias) => (values.includes(alias ?? name) ? specifier : `type ${specifier}`);
  return text.replace(EXPORT_LIST, (list) => list.replace(EXPORT_SPECIFIER, mark));
}

/** Emit decorator metadata, which esbuild does not support. */
function withMetadata(fileName, text) {
  const host = { ...typescript.sys, onUnRecoverableConfigFileDiagnostic() {} };
  const file = typescript.findConfigFile(path.dirname(fileName), host.fileExists);
  const { options } = typescript.getParsedCommandLineOfConfigFile(file, {}, host);
  const { ES2022, ESNext } = typescript.ScriptTarget;
  const compilerOptions = {
    ...options,
    target: ESNext,
    useDefineForClassFields: options.useDefineForClassFields ?? options.target >= ES2022,
    module: typescript.ModuleKind.ESNext,
    sourceMap: false,
    inlineSourceMap: true,
  };
  return typescript.transpileModule(text, { fileName, compilerOptions }).outputText;
}

/** Return the TypeScript source of a file, which may exist next to earlier compiler output. */
function sourceOf(file) {
  const stem = /^(.*\.[cm]?)js$/.exec(file)?.[1];
  return ['ts', 'tsx'].map((extension) => stem + extension).find((candidate) => stem && fs.existsSync(candidate)) ?? file;
}

function outputPath(source) {
  return source.replace(SOURCE, '.$1js');
}

/** List the project's sources outside node_modules. If two have the same output path, the last one wins. */
function listSources(folder) {
  const files = fs.readdirSync(folder, { withFileTypes: true }).flatMap((entry) => {
    const file = path.join(folder, entry.name);
    if (entry.isDirectory()) return entry.name === 'node_modules' ? [] : listSources(file);
    return SOURCE.test(entry.name) ? [file] : [];
  });
  return [...new Map(files.map((file) => [outputPath(file), file])).values()];
}

/** Link a monorepo's packages where the package manager later installs them. Return the paths to remove afterwards. */
function linkWorkspaces() {
  const rootManifest = fs.existsSync('package.json') ? manifestOf('package.json') : {};
  if (!rootManifest.workspaces && !fs.existsSync('pnpm-workspace.yaml') && !fs.existsSync('.funcfolder')) return [];
  const isNew = !fs.existsSync('node_modules');
  fs.mkdirSync('node_modules', { recursive: true });
  const files = fs.readdirSync('.', { recursive: true }).sort();
  const manifests = files.filter((file) => /^(?!.*node_modules).+\/package\.json$/.test(file));
  const created = [];
  for (const file of manifests) {
    const link = path.join('node_modules', packageName(file));
    if (fs.existsSync(link)) continue; // the name is missing or a duplicate
    fs.mkdirSync(path.dirname(link), { recursive: true });
    fs.symlinkSync(path.resolve(path.dirname(file)), link);
    created.push(link);
  }
  return isNew ? ['node_modules'] : created;
}

/** Return a package's name, or '' if its manifest has none or is invalid, as in a test fixture. */
function packageName(manifest) {
  try {
    return String(manifestOf(manifest).name ?? '');
  } catch {
    return '';
  }
}

/** Return the main source of a linked package whose own build did not run. */
function sourceOfPackage(link) {
  const source = ['src/index.ts', 'src/index.tsx', 'index.ts'].map((name) => path.join(link, name)).find((candidate) => fs.existsSync(candidate));
  return source && fs.realpathSync(source);
}

/** Replace a source with its output. One with errors stays: Node.js reports them if the function imports it. */
async function compileInPlace(file) {
  const options = { outfile: `${file}.js`, target: `node${process.versions.node}`, sourcemap: 'inline', sourcesContent: false };
  const result = await esbuild.build({ ...options, entryPoints: [file], write: false, logLevel: 'silent' }).catch((error) => {
    if (!error.errors) throw error;
  });
  if (result) fs.writeFileSync(file, result.outputFiles[0].contents);
}

async function main(argument) {
  const [entry, files] = [path.resolve(argument), listSources(process.cwd())];
  if (argument === '--in-place') return Promise.all(files.map(compileInPlace)).then(() => 0);
  let module = 'cjs';
  let result = await compile(files, module);
  if (problemsOf(entry, result).some(({ text }) => NOT_COMMONJS.test(text))) result = await compile(files, (module = 'esm'));
  const problems = problemsOf(entry, result);
  for (const { text, location } of problems) {
    const position = location ? `${location.file}:${location.line}:${location.column + 1}: ` : '';
    process.stderr.write(`${position}error: ${text}\n`);
  }
  if (problems.length) return 1;
  // The entry does not import the remaining files with problems. They may be tests.
  if (result.problems.size) result = await compile(files.filter((file) => !result.problems.has(file)), module);
  for (const { path: file, contents } of result.output) fs.writeFileSync(file, contents);
  return 0;
}

const links = linkWorkspaces();
main(process.argv[2])
  .then((status) => {
    process.exitCode = status;
  })
  .finally(() => {
    for (const link of links) fs.rmSync(link, { recursive: true, force: true });
  });
