'use strict';
// Entry point: `node wrapper/main.js` finds the handler and serves it.
//
// In the image, the wrapper is next to `code`, which holds the function's files and node_modules and is the working
// directory. The wrapper uses only built-in modules and needs Node.js 20 or newer.
//
// The exit status is 0 after SIGTERM if all requests in flight completed. It is 78 for a permanent startup failure,
// such as a missing package. It is 1 for a temporary startup failure, a stuck handler, or requests still in flight
// after the drain timeout. After a startup failure, the last log line gives the reason.

require('./exits');

if (require('./redacted_output').startRelay()) return; // before other imports, to keep the relay small

const fs = require('node:fs');
const path = require('node:path');
const { App } = require('./routes');
const handlers = require('./handlers');
const importTimes = require('./import_times');
const { replaceGlobalJson } = require('./json_copies');
const { InvocationRecorder, readRecordingSettings } = require('./kept_calls');
const logs = require('./logs');
const printedLines = require('./printed_lines');
const { Guard } = require('./public_requests');
const publishing = require('./publishing');
const records = require('./records');
const { Server } = require('./server');
const { InvalidSettings, readSettings } = require('./settings');
const { drain, onSignals, rejectExit } = require('./shutdown');

process.on('exit', logs.flush);
const exit = process.exit.bind(process);
// EX_CONFIG from sysexits.h. The platform fails such a revision without waiting for restarts.
const EXIT_PERMANENT_FAILURE = 78;

async function main() {
  const exitImmediately = () => exit(0); // there is nothing to drain yet
  process.on('SIGTERM', exitImmediately);
  const settings = readSettings(process.env);
  logs.configure(settings);
  records.configure(process.env);
  const code = functionFolder(path.join(__dirname, '..', 'code'));
  process.chdir(code);
  process.env.PATH = [path.join(code, 'node_modules', '.bin'), process.env.PATH].join(path.delimiter);
  // Do not record durable runs, which have a journal, or web requests, which contain cookies and keys.
  const isPlain = !settings.web && settings.durable === 'false';
  const recording = isPlain && records.sender ? readRecordingSettings(process.env) : null;
  let app = null;
  if (records.sender) printedLines.install(() => app?.invoker.current()); // otherwise no control plane reads the log
  publishing.defineGlobal(() => app?.invoker.current()?.context.emitOptions());
  // Patch the HTTP clients before the function's code captures them.
  if (recording?.requests) require('./outgoing_requests').startRecording(() => app?.invoker.current()?.context);
  const replayPath = process.env.KNATIVE_LAMBDA_TRIAL;
  const replayer = replayPath && new (require('./outgoing_requests').RequestReplayer)(replayPath);
  replaceGlobalJson(() => app?.invoker.current());
  let handler = await loadHandler(settings, code);
  if (settings.durable !== 'false') handler = require('./durable_checks').withReplayChecks(handler, settings.handler, code);
  process.exit = rejectExit;
  let stop;
  const stopped = new Promise((resolve) => (stop = resolve));
  const tracer = createTracer(process.env, settings);
  const Routes = settings.web ? require('./web_routes').WebApp : App;
  app = new Routes(settings, handler, stop, tracer);
  app.recorder = recording && new InvocationRecorder(recording, records.sender);
  if (isPlain) app.web = (request, send) => require('./web_routes').handleWebRequest(app, request, send); // loaded lazily
  const handle = (request, send) => app.handle(request, send);
  const guard = new Guard(settings, process.env, Boolean(handler.isApplication));
  const server = new Server(replayer ? replayer.wrap(handle) : handle, guard, settings.maxBodyBytes);
  const port = await server.listen(settings.host, settings.port);
  const finished = onSignals(stop, () => app.isCalling());
  process.off('SIGTERM', exitImmediately);
  process.on('uncaughtException', (error) => app.uncaught(error));
  process.on('unhandledRejection', (error) => app.rejected(error));
  app.metrics.ready(performance.now() / 1000);
  records.sender?.setStart(performance.now(), importTimes.measured);
  logs.write('info', 'wrapper', 'ready', { handler: handler.name, port, start_ms: Math.round(performance.now()) });
  app.watch();
  const signal = await stopped;
  const waitForCleanup = (milliseconds) => (process.listenerCount(signal) > 1 ? finished(milliseconds) : handler.end?.(milliseconds));
  exit(await drain(app, server, tracer, settings.drainSeconds, waitForCleanup));
}

/** Load the handler or start the project's own server, and measure its imports. */
function loadHandler(settings, code) {
  if (settings.hasAwsVariables) require('./aws_variables').setAwsVariables(settings, code);
  if (settings.web && settings.handler === 'Procfile') {
    return importTimes.collectFromChildren((variables) => require('./own_server').startServer(settings, variables));
  }
  const stopTiming = importTimes.startTiming((time) => importTimes.measured.push(time));
  const load = settings.web ? handlers.loadForWeb : handlers.load;
  return load(settings.handler, code).finally(stopTiming);
}

/** Return the function's folder. In a monorepo, .funcfolder names it. */
function functionFolder(code) {
  const file = path.join(code, '.funcfolder');
  return fs.existsSync(file) ? path.join(code, fs.readFileSync(file, 'utf8').trim()) : code;
}

/** Create the tracer. Without an endpoint, its module is not loaded. */
function createTracer(env, settings) {
  const disabled = env.OTEL_SDK_DISABLED?.toLowerCase() === 'true';
  if (disabled || !(env.OTEL_EXPORTER_OTLP_ENDPOINT || env.OTEL_EXPORTER_OTLP_TRACES_ENDPOINT)) return null;
  return require('./tracing').create(env, settings);
}

/**
 * Return whether an error from the function's code may be gone after a restart, such as a database error. A SyntaxError
 * from JSON.parse counts too, because it is caused by data such as an error page.
 */
function isTemporary(cause) {
  const isCodeError = cause instanceof SyntaxError && !cause.message.includes('JSON');
  return cause !== undefined && !isCodeError && !/MODULE_NOT_FOUND$/.test(cause?.code);
}

main().catch((error) => {
  const isKnownError = error instanceof InvalidSettings || error instanceof handlers.HandlerError;
  let message = `the function failed to start: ${error?.stack ?? error}`;
  if (isKnownError) message = error.message;
  else if (error?.syscall) message = `cannot listen on the port: ${error.message}`;
  if (error?.cause?.stack) logs.write('debug', 'wrapper', 'cause of the startup failure', { stack: error.cause.stack });
  logs.write('critical', 'wrapper', message);
  exit(isKnownError && !isTemporary(error.cause) ? EXIT_PERMANENT_FAILURE : 1);
});
