'use strict';
// `node wrapper/main.js`: find the handler and serve it.
//
// It stands in the image beside `code` (the parser's files, and their packages in node_modules), which is where the
// function runs, as on its author's machine. node: modules only; Node.js 20 or newer. Exit status: 0 after SIGTERM when
// every request in flight was answered; 78 when the function cannot be started and never will be, such as for a missing
// package; 1 when it may be the next time, a handler got stuck, or requests were still in flight at the end of the drain
// time. The last log line says why it cannot be started.

const fs = require('node:fs');
const path = require('node:path');
const { App } = require('./routes');
const handlers = require('./handlers');
const { KeptCalls, keepingFrom } = require('./kept_calls');
const logs = require('./logs');
const { Guard } = require('./public_requests');
const { Server } = require('./server');
const { InvalidSettings, settingsFrom } = require('./settings');
const { finish, onSignals, refuseExit } = require('./shutdown');

process.on('exit', logs.flush);
const exit = process.exit.bind(process);
// EX_CONFIG of sysexits.h. The platform gives such a revision up without waiting for more restarts.
const NEVER_STARTS = 78;

async function main() {
  const leave = () => exit(0); // nothing is served yet, so nothing has to be finished
  process.on('SIGTERM', leave);
  const settings = settingsFrom(process.env);
  logs.configure(settings);
  const code = functionFolder(path.join(__dirname, '..', 'code'));
  process.chdir(code);
  process.env.PATH = [path.join(code, 'node_modules', '.bin'), process.env.PATH].join(path.delimiter);
  // Runs have their journal, and requests of the web hold cookies and keys.
  const isPlain = !settings.web && settings.durable === 'false';
  const keeping = isPlain ? keepingFrom(process.env) : null;
  let app = null;
  // Before the function's code takes what sends requests.
  if (keeping?.requests) require('./outgoing_requests').keep(() => app?.invoker.current()?.context);
  const trial = process.env.KNATIVE_LAMBDA_TRIAL;
  const replayed = trial && new (require('./outgoing_requests').Replayed)(trial);
  const load = settings.web ? handlers.loadForWeb : handlers.load;
  const isServer = settings.web && settings.handler === 'Procfile';
  let handler = await (isServer ? require('./own_server').started(settings) : load(settings.handler, code));
  if (settings.durable !== 'false') handler = require('./durable_checks').checkable(handler, settings.handler, code);
  process.exit = refuseExit;
  let stop;
  const stopped = new Promise((resolve) => (stop = resolve));
  const tracer = tracerOf(process.env, settings);
  const Routes = settings.web ? require('./web_routes').WebApp : App;
  app = new Routes(settings, handler, stop, tracer);
  app.kept = keeping && new KeptCalls(keeping);
  if (isPlain) app.web = (request, send) => require('./web_routes').answer(app, request, send); // not loaded for nothing
  const handle = (request, send) => app.handle(request, send);
  const guard = new Guard(settings, process.env, Boolean(handler.isApplication));
  const server = new Server(replayed ? replayed.around(handle) : handle, guard, settings.maxBodyBytes);
  const port = await server.listen(settings.host, settings.port);
  const finished = onSignals(stop, () => app.isCalling());
  process.off('SIGTERM', leave);
  process.on('uncaughtException', (error) => app.uncaught(error));
  process.on('unhandledRejection', (error) => app.rejected(error));
  app.metrics.ready(performance.now() / 1000);
  logs.write('info', 'wrapper', 'ready', { handler: handler.name, port, start_ms: Math.round(performance.now()) });
  app.watch();
  const signal = await stopped;
  const ownEnd = (milliseconds) => (process.listenerCount(signal) > 1 ? finished(milliseconds) : handler.end?.(milliseconds));
  exit(await finish(app, server, tracer, settings.drainSeconds, ownEnd));
}

/** Return the function's folder: in the code of a monorepo a file names it. */
function functionFolder(code) {
  const file = path.join(code, '.funcfolder');
  return fs.existsSync(file) ? path.join(code, fs.readFileSync(file, 'utf8').trim()) : code;
}

/** Return what sends spans; without an endpoint its module is not even loaded. */
function tracerOf(env, settings) {
  const disabled = env.OTEL_SDK_DISABLED?.toLowerCase() === 'true';
  if (disabled || !(env.OTEL_EXPORTER_OTLP_ENDPOINT || env.OTEL_EXPORTER_OTLP_TRACES_ENDPOINT)) return null;
  return require('./tracing').create(env, settings);
}

/**
 * Whether what the parser's own code has thrown may be gone with the next start, as of a database. So may a SyntaxError of
 * JSON.parse, whose messages all say so: it is about data, such as an answer that is an error page.
 */
function mayPass(cause) {
  const isOfCode = cause instanceof SyntaxError && !cause.message.includes('JSON');
  return cause !== undefined && !isOfCode && !/MODULE_NOT_FOUND$/.test(cause?.code);
}

main().catch((error) => {
  const explained = error instanceof InvalidSettings || error instanceof handlers.HandlerError;
  let message = `the function failed to start: ${error?.stack ?? error}`;
  if (explained) message = error.message;
  else if (error?.syscall) message = `cannot listen on the port: ${error.message}`;
  if (error?.cause?.stack) logs.write('debug', 'wrapper', 'cause of the startup failure', { stack: error.cause.stack });
  logs.write('critical', 'wrapper', message);
  exit(explained && !mayPass(error.cause) ? NEVER_STARTS : 1);
});
