'use strict';
// Finds the user's handler. The rules are:
//
// 1. HANDLER is `module.function`. The module may be a path such as `lib/jobs`. Without a dot, it names only the
//    function.
// 2. The module is looked up in the code folder as .js, .mjs, .cjs, .ts, .mts or .cts, as a folder with an index, and
//    as a literal file name. Dots may stand for slashes. If HANDLER names no module, or a missing conventional one
//    (parser, main, handler, index), the first conventional module that exists is used. Any other module must exist.
// 3. The function is the named export. The fallbacks, with a warning, are handler, main, parse, default, lambdaHandler
//    and the module itself. ES modules and CommonJS are supported, and so is TypeScript if Node.js can run it.
// 4. It is called with the event's data and the context, and may declare fewer parameters. It may be async. It must
//    not be a class or a generator. It may use AWS Lambda's callback; see callbacks.js.
// 5. In a web function, the module may provide an application instead. See applications.js.
// 6. The function name `__main__` runs the module as `node FILE` does, and serves the server that it starts.

const fs = require('node:fs');
const path = require('node:path');
const Module = require('node:module');
const { fileURLToPath, pathToFileURL } = require('node:url');
const { usesCallback, withCallback } = require('./callbacks');
const { hintForError } = require('./call_failures');
const logs = require('./logs');

const MAIN = '__main__';
const CONVENTIONAL = ['parser', 'main', 'handler', 'index'];
const FALLBACKS = ['handler', 'main', 'parse', 'default', 'lambdaHandler'];
const CALLBACK_SETTINGS = ['auto', 'true', 'false'];
const MIDDLEWARE_SIGNATURE = /^[^(]*\(\s*req(?:uest)?\s*,\s*res(?:ponse)?\s*,/; // Express's, whose `next` is no callback for results
const EXTENSIONS = ['.js', '.mjs', '.cjs', '.ts', '.mts', '.cts'];
const SOURCE = /(?<!\.d)\.[mc]?[jt]s$/;
const MISSING_PROJECT_FILE = /Cannot find (?:module|package) '(?:\.{0,2}|[@~])\//; // by its path, or an alias of TypeScript's `paths`
const SYNTAX_ERROR_HEADER = /^((?:file:)?\/.*\.[mc]?[jt]s):([0-9]+)$/m;
const PARSE_MILLISECONDS = 10_000;
const SIGNATURE_HINT = 'export `function handler(event)` or `function handler(event, context)` (async is supported)';

/** No handler was found. The message says what was expected, what exists and how to fix it. */
class HandlerError extends Error {}

/** Load the module from the code folder and find its function: { name, call }. Rejects with HandlerError. */
async function load(wanted, code) {
  return handlerOf(wanted, await importModule(wanted, code));
}

/** Load a web function's handler, or its application adapted to a handler. */
async function loadForWeb(wanted, code) {
  const { LISTEN_SECONDS, ListenInterceptor, findExportedListener, adaptApplication, listenerOf } = require('./applications');
  const interceptor = new ListenInterceptor();
  try {
    const module = await importModule(wanted, code);
    const listener = findExportedListener(module.exported, module.functionName);
    const isMain = module.functionName === MAIN;
    if (listener && !isMain) return adaptApplication(wanted, listener);
    let problem = new HandlerError('it must call `listen` on the port in $PORT');
    try {
      if (!isMain) return handlerOf(wanted, module);
    } catch (error) {
      problem = error;
    }
    const servers = await interceptor.waitForServers(Boolean(listener));
    // Functions of earlier releases have another name than MAIN, and rely on the first server being served.
    if (isMain && servers.length > 1) {
      const ports = servers.map(({ port }) => port).join(', ');
      throw new HandlerError(`${module.moduleName} listens on several ports (${ports}); the application must listen on the port in $PORT`);
    }
    if (servers.length || listener) return adaptApplication(wanted, servers.length ? listenerOf(servers[0].server) : listener);
    const reason = `${module.moduleName} exports no application and did not start a server within ${LISTEN_SECONDS} s`;
    throw new HandlerError(`${reason}; ${problem.message}`, { cause: problem }); // the next start may be quicker
  } finally {
    interceptor.release();
  }
}

async function importModule(wanted, code) {
  const dot = wanted.lastIndexOf('.');
  const [wantedModule, functionName] = [wanted.slice(0, Math.max(dot, 0)), wanted.slice(dot + 1)];
  const isMain = functionName === MAIN;
  const executable = path.join(code, wantedModule); // such as bin/www
  const isExecutable = isMain && fs.statSync(executable, { throwIfNoEntry: false })?.isFile();
  const { name: moduleName, file } = isExecutable ? { name: wantedModule, file: executable } : findModule(wantedModule, code);
  if (isMain) process.argv[1] = file;
  defineAwsGlobal();
  return { moduleName, file, exported: await importFile(moduleName, file, isMain), functionName };
}

/** Define AWS Lambda's global `awslambda`. Few functions use it, so its module is loaded on demand. */
function defineAwsGlobal() {
  const streams = () => require('./response_streams');
  globalThis.awslambda = Object.assign(globalThis.awslambda ?? {}, {
    streamifyResponse: (handler) => streams().streamifyResponse(handler),
    HttpResponseStream: { from: (stream, head) => Object.assign(stream, { head }) },
  });
}

function handlerOf(wanted, { moduleName, file, exported, functionName }) {
  const { name, call } = findFunction(moduleName, exported, functionName);
  const fullName = `${moduleName}.${name}`;
  if (![fullName, fullName.replace(/\.lambdaHandler$/, '.handler')].includes(wanted)) { // AWS Lambda's name needs no warning
    logs.write('warning', 'wrapper.handlers', 'the configured handler was not found; using a fallback', { wanted, found: fullName });
  }
  validateSignature(fullName, call);
  return { name: fullName, call: needsCallback(call, file) ? withCallback(call) : call };
}

function needsCallback(call, file) {
  const setting = process.env.HANDLER_CALLBACK || 'auto';
  if (!CALLBACK_SETTINGS.includes(setting)) throw new HandlerError(`HANDLER_CALLBACK is '${setting}'; allowed values: ${CALLBACK_SETTINGS.join(', ')}`);
  return setting === 'auto' ? usesCallback(call, file) : setting === 'true';
}

function findModule(wanted, code) {
  const candidates = wanted ? [wanted] : [];
  if (!wanted || CONVENTIONAL.includes(wanted)) candidates.push(...CONVENTIONAL);
  for (const name of candidates) {
    const file = findModuleFile(name, code) ?? findModuleFile(name.replaceAll('.', '/'), code);
    if (file) return { name, file };
  }
  const present = listFolder(code).filter((name) => SOURCE.test(name));
  throw new HandlerError(
    `no module ${[...new Set(candidates)].join(' or ')} in the code folder; found ` +
      `${present.join(', ') || 'no JavaScript file'}; name the file parser.js, or ${handlerFlagHint('module.function')}`,
  );
}

function findModuleFile(name, code) {
  const stem = path.resolve(code, name);
  if (!stem.startsWith(code + path.sep)) return undefined;
  const files = [...EXTENSIONS, ...EXTENSIONS.map((extension) => `/index${extension}`)].map((extension) => stem + extension);
  if (SOURCE.test(stem)) files.unshift(stem);
  return files.find((file) => fs.statSync(file, { throwIfNoEntry: false })?.isFile());
}

function listFolder(folder) {
  try {
    return fs.readdirSync(folder).sort();
  } catch {
    return [];
  }
}

async function importFile(name, file, isMain) {
  if (/ts$/.test(file) && !process.features.typescript) {
    throw new HandlerError(
      `${path.basename(file)} is TypeScript, which requires Node.js 22.18 or later, but this is ${process.version}; ` +
        'use a newer runtime, or deploy the compiled JavaScript',
    );
  }
  const exit = process.exit;
  process.exit = (status) => {
    throw new HandlerError(
      `${name} called process.exit(${status ?? ''}) during import; ` +
        `it appears to be a script: ${SIGNATURE_HINT}`,
    );
  };
  try {
    return isEsm(file) ? await import(pathToFileURL(file).href) : await requireFile(file, isMain);
  } catch (error) {
    if (error instanceof HandlerError) throw error;
    throw new HandlerError(`${name} cannot be imported: ${importProblem(error, file)}`, { cause: error });
  } finally {
    process.exit = exit;
  }
}

/** Node.js detects an untyped ES module by itself, but one with top-level await needs import(). */
async function requireFile(file, isMain) {
  try {
    return isMain ? requireAsMain(file) : Module.createRequire(file)(file);
  } catch (error) {
    if (!/^ERR_REQUIRE_(?:ESM|ASYNC_MODULE)$/.test(error?.code)) throw error;
    return import(pathToFileURL(file).href);
  }
}

/** Load a module so that `require.main === module` holds. Module.runMain would hide its errors and exports. */
function requireAsMain(file) {
  const resolved = Module.createRequire(file).resolve(file);
  process.mainModule = require.cache[resolved] = new Module(resolved);
  process.mainModule.load(resolved);
  return process.mainModule.exports;
}

/** require() is ten milliseconds faster than import(), so only what needs import() gets it. */
function isEsm(file) {
  if (/\.m[jt]s$/.test(file)) return true;
  if (/\.c[jt]s$/.test(file)) return false;
  for (let folder = path.dirname(file); ; folder = path.dirname(folder)) {
    const manifest = path.join(folder, 'package.json');
    if (fs.existsSync(manifest)) return typeOf(manifest) === 'module';
    if (folder === path.dirname(folder)) return false;
  }
}

function typeOf(manifest) {
  return JSON.parse(fs.readFileSync(manifest, 'utf8').replace(/^\ufeff/, '')).type;
}

function importProblem(error, file) {
  const text = error instanceof Error ? `${error.name}: ${error.message.split('\n')[0]}` : `thrown: ${String(error)}`;
  const location = errorLocation(error, file);
  if (/MODULE_NOT_FOUND$/.test(error?.code)) {
    const hint = MISSING_PROJECT_FILE.test(text) ? 'does the file exist, and does the import include its extension?' : 'is it in package.json?';
    return `${text}${location}; ${hint}`;
  }
  if (/(import statement|Unexpected token 'export')/.test(text)) {
    return `${text}${location}; name the file .mjs or set "type": "module" in package.json`;
  }
  if (/does not provide an export named/.test(text)) {
    const hint = file.endsWith('.ts') && !isEsm(file) ? '; if the package is CommonJS, set "type": "commonjs" in package.json' : '';
    return `${text}${location}; if that is a type, write \`import type\` or \`export type\`${hint}`;
  }
  return text + location + hintForError(error);
}

/** Return the file and line of an error, in the TypeScript source if there is one. */
function errorLocation(error, file) {
  const stack = String(error?.stack ?? '');
  if (error instanceof SyntaxError) {
    const [, source, line] = SYNTAX_ERROR_HEADER.exec(stack) ?? SYNTAX_ERROR_HEADER.exec(parseModules(file)) ?? [];
    if (source) return ` (${path.relative(path.dirname(file), source.startsWith('file:') ? fileURLToPath(source) : source)}, line ${line})`;
  }
  for (const candidate of [file, file.replace(/js$/, 'ts')]) {
    const line = stack.includes(`${candidate}:`) && /^[0-9]+/.exec(stack.split(`${candidate}:`)[1]);
    if (line) return ` (${path.basename(candidate)}, line ${line})`;
  }
  return '';
}

/**
 * Return what Node.js prints when it parses a module and its imports. It reveals the position of an ES module's syntax
 * error only if that is uncaught. The second import cannot be linked, so none of the function's code runs.
 */
function parseModules(file) {
  const script = `import ${JSON.stringify(pathToFileURL(file).href)}; import { missing } from 'data:text/javascript,';`;
  const options = { encoding: 'utf8', env: { ...process.env, NODE_OPTIONS: '' }, timeout: PARSE_MILLISECONDS };
  return require('node:child_process').spawnSync(process.execPath, ['--input-type=module', '--eval', script], options).stderr ?? '';
}

function findFunction(module, exported, wanted) {
  const holders = [exported, exported?.default].filter((candidate) => candidate !== null && candidate !== undefined);
  const names = [...new Set([wanted, ...FALLBACKS])];
  for (const name of names) {
    const holder = holders.find((candidate) => isPlainFunction(candidate[name]));
    if (holder) return { name, call: holder[name] };
    if (wanted === 'default' && isPlainFunction(exported)) break; // the module itself
  }
  if (isPlainFunction(exported)) return { name: 'default', call: exported };
  const exportedNames = holders.flatMap((candidate) => Object.keys(candidate).filter((name) => isPlainFunction(candidate[name])));
  throw new HandlerError(
    exportedNames.length
      ? `${module} exports none of the functions ${names.join(', ')}; found ` +
          `${[...new Set(exportedNames)].sort().join(', ')}; rename one of them, or ${handlerFlagHint(`${module}.${exportedNames[0]}`)}`
      : `${module} exports no function; it appears to be a script: ${SIGNATURE_HINT}`,
  );
}

function handlerFlagHint(handler) {
  return `set spec.runtime.handler (CLI: --handler) to ${handler}`;
}

function isPlainFunction(value) {
  return typeof value === 'function' && !/^class\b/.test(Function.prototype.toString.call(value));
}

function validateSignature(name, call) {
  if (/GeneratorFunction$/.test(call.constructor?.name)) {
    throw new HandlerError(`${name} is a generator; return the whole result instead of yielding it: ${SIGNATURE_HINT}`);
  }
  if (call.length > 3 || (call.length === 3 && MIDDLEWARE_SIGNATURE.test(call))) {
    throw new HandlerError(`${name} takes ${call.length} arguments; it must accept (event), (event, context) or (event, context, callback): ${SIGNATURE_HINT}`);
  }
}

module.exports = { HandlerError, load, loadForWeb };
