'use strict';
// Finding the parser's function.
//
// The rule, in full:
//
// 1. HANDLER is `module.function`; the module may be a path such as `lib/jobs`. Without a dot it names the
//    function alone.
// 2. The module is looked up in the code folder as .js, .mjs, .cjs, .ts, .mts or .cts, as a folder with an index, and
//    with its ending as it is; dots may stand for slashes. When HANDLER names none, or one of the conventional names
//    (parser, main, handler, index) that is not there, the first of those that exists is taken. Any other has to exist.
// 3. The function is the one named, else the first of handler, main, parse, default, lambdaHandler that the module
//    exports, else the module itself (with a warning). ECMAScript and CommonJS modules are both fine, and so is
//    TypeScript where Node.js runs that by itself.
// 4. It is called with the event's data and the context; JavaScript lets it take fewer. It may be async; it is no class,
//    no generator, and takes no callback.
// 5. In a web function the module may have an application instead, see applications.js.

const fs = require('node:fs');
const path = require('node:path');
const { createRequire } = require('node:module');
const { pathToFileURL } = require('node:url');
const { placeToWrite } = require('./call_failures');
const logs = require('./logs');

const CONVENTIONAL = ['parser', 'main', 'handler', 'index'];
const FALLBACKS = ['handler', 'main', 'parse', 'default', 'lambdaHandler'];
const ENDINGS = ['.js', '.mjs', '.cjs', '.ts', '.mts', '.cts'];
const SOURCE = /(?<!\.d)\.[mc]?[jt]s$/;
const OWN_FILE = /Cannot find (?:module|package) '(?:\.{0,2}|[@~])\//; // by its path, or an alias of TypeScript's `paths`
const SHAPES = 'export `function handler(event)` or `function handler(event, context)` (async is supported)';

/** There is no function to call; the message says what was looked for, what is there and what to do. */
class HandlerError extends Error {}

/** Load the module from the code folder and find its function: { name, call }. Rejects with HandlerError. */
async function load(wanted, code) {
  return handlerOf(wanted, await imported(wanted, code));
}

/** The same for a web function: its handler, or its application as one. */
async function loadForWeb(wanted, code) {
  const { LISTEN_SECONDS, Servers, exportedBy, fitted, listenerOf } = require('./applications');
  const servers = new Servers();
  require('./light_messages').prepare();
  try {
    const module = await imported(wanted, code);
    const listener = exportedBy(module.exported, module.functionName);
    if (listener) return fitted(wanted, listener);
    try {
      return handlerOf(wanted, module);
    } catch (error) {
      const server = await servers.awaited();
      if (server) return fitted(wanted, listenerOf(server));
      const why = `${module.found} exports no application and did not start a server within ${LISTEN_SECONDS} s`;
      throw new HandlerError(`${why}; ${error.message}`, { cause: error }); // the next start may be quicker
    }
  } finally {
    servers.release();
  }
}

async function imported(wanted, code) {
  const dot = wanted.lastIndexOf('.');
  const [moduleName, functionName] = [wanted.slice(0, Math.max(dot, 0)), wanted.slice(dot + 1)];
  const { name: found, file } = findModule(moduleName, code);
  return { found, exported: await importFile(found, file), functionName };
}

function handlerOf(wanted, { found, exported, functionName }) {
  const { name, call } = findFunction(found, exported, functionName);
  const full = `${found}.${name}`;
  if (full !== wanted) {
    logs.write('warning', 'wrapper.handlers', 'the configured handler was not found; using a fallback', { wanted, found: full });
  }
  return { name: full, call: checked(full, call) };
}

function findModule(wanted, code) {
  const candidates = wanted ? [wanted] : [];
  if (!wanted || CONVENTIONAL.includes(wanted)) candidates.push(...CONVENTIONAL);
  for (const name of candidates) {
    const file = fileOf(name, code) ?? fileOf(name.replaceAll('.', '/'), code);
    if (file) return { name, file };
  }
  const present = list(code).filter((name) => SOURCE.test(name));
  throw new HandlerError(
    `no module ${[...new Set(candidates)].join(' or ')} in the code folder; found ` +
      `${present.join(', ') || 'no JavaScript file'}; name the file parser.js, or ${named('module.function')}`,
  );
}

function fileOf(name, code) {
  const stem = path.resolve(code, name);
  if (!stem.startsWith(code + path.sep)) return undefined;
  const files = [...ENDINGS, ...ENDINGS.map((ending) => `/index${ending}`)].map((ending) => stem + ending);
  if (SOURCE.test(stem)) files.unshift(stem);
  return files.find((file) => fs.statSync(file, { throwIfNoEntry: false })?.isFile());
}

function list(folder) {
  try {
    return fs.readdirSync(folder).sort();
  } catch {
    return [];
  }
}

async function importFile(name, file) {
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
        `it appears to be a script: ${SHAPES}`,
    );
  };
  try {
    return isEsm(file) ? await import(pathToFileURL(file).href) : await requireFile(file);
  } catch (error) {
    if (error instanceof HandlerError) throw error;
    throw new HandlerError(`${name} cannot be imported: ${importProblem(error, file)}`, { cause: error });
  } finally {
    process.exit = exit;
  }
}

/** Node.js finds out by itself that a file without a type is an ECMAScript module; one that awaits it only imports. */
async function requireFile(file) {
  try {
    return createRequire(file)(file);
  } catch (error) {
    if (!/^ERR_REQUIRE_(?:ESM|ASYNC_MODULE)$/.test(error?.code)) throw error;
    return import(pathToFileURL(file).href);
  }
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
  const place = placeOf(error, file);
  if (/MODULE_NOT_FOUND$/.test(error?.code)) {
    const hint = OWN_FILE.test(text) ? 'does the file exist, and does the import include its extension?' : 'is it in package.json?';
    return `${text}${place}; ${hint}`;
  }
  if (/(import statement|Unexpected token 'export')/.test(text)) {
    return `${text}${place}; name the file .mjs or set "type": "module" in package.json`;
  }
  if (/does not provide an export named/.test(text)) return `${text}${place}; if that is a type, write \`import type\` or \`export type\``;
  return text + place + placeToWrite(error);
}

/** Tell the line of the file that the error came by, in the TypeScript that the file was made of if there is some. */
function placeOf(error, file) {
  const stack = String(error?.stack ?? '');
  for (const each of [file, file.replace(/js$/, 'ts')]) {
    const line = stack.includes(`${each}:`) && /^[0-9]+/.exec(stack.split(`${each}:`)[1]);
    if (line) return ` (${path.basename(each)}, line ${line})`;
  }
  return '';
}

function findFunction(module, exported, wanted) {
  const holders = [exported, exported?.default].filter((each) => each !== null && each !== undefined);
  const names = [...new Set([wanted, ...FALLBACKS])];
  for (const name of names) {
    const holder = holders.find((each) => isPlain(each[name]));
    if (holder) return { name, call: holder[name] };
  }
  if (isPlain(exported)) return { name: 'default', call: exported };
  const own = holders.flatMap((each) => Object.keys(each).filter((name) => isPlain(each[name])));
  throw new HandlerError(
    own.length
      ? `${module} exports none of the functions ${names.join(', ')}; found ` +
          `${[...new Set(own)].sort().join(', ')}; rename one of them, or ${named(`${module}.${own[0]}`)}`
      : `${module} exports no function; it appears to be a script: ${SHAPES}`,
  );
}

function named(handler) {
  return `deploy with --handler ${handler} (spec.runtime.handler)`;
}

function isPlain(value) {
  return typeof value === 'function' && !/^class\b/.test(Function.prototype.toString.call(value));
}

function checked(name, call) {
  if (/GeneratorFunction$/.test(call.constructor?.name)) {
    throw new HandlerError(`${name} is a generator; return the whole result instead of yielding it: ${SHAPES}`);
  }
  if (call.length > 2) {
    throw new HandlerError(
      `${name} takes ${call.length} arguments; it must accept (event) or (event, context) ` +
        `and return its result instead of using a callback: ${SHAPES}`,
    );
  }
  return call;
}

module.exports = { HandlerError, load, loadForWeb };
