'use strict';
// Replays durable runs without side effects, to check that this code is compatible with runs that other code started.
//
// A worker thread loads the function again, with an AWS SDK plugin that blocks new steps (`durable_plugin.js`). The
// SDK's checkpoints go to a server in the thread, which discards them. Code outside of steps runs as usual. The serving
// instance does not load the plugin, because an SDK version that rejects it would stop all runs.

const { once } = require('node:events');
const { createServer } = require('node:http');
const { Worker, isMainThread, parentPort, workerData } = require('node:worker_threads');
const { trackInvocation } = require('./durable_calls');
const { redactCheckpoints, redactError } = require('./durable_errors');
const { callWithChecks, watchConversions } = require('./durable_values');
const { defineGlobal } = require('./publishing');

const CHECKS = 'DurableExecutionChecks'; // the data key with which the control plane requests replays
const PLUGIN_LOAD_TIMEOUT_MS = 5000; // how long the SDK may take to load its plugins
const EXIT_TIMEOUT_MS = 5000; // how long the thread may take to exit by itself
const UNSUPPORTED_SDK_ERROR = 'this SDK version cannot replay without running steps; use @aws/durable-execution-sdk-js 2.3.1 or later';

/**
 * Wrap a handler so that it supports replay checks and reports long invocations. `wanted` and `code` are the arguments
 * that loaded it.
 */
function withReplayChecks(handler, wanted, code) {
  if (process.env.KNATIVE_LAMBDA_SECRETS) redactCheckpoints();
  watchConversions();
  const call = (event, context) => {
    if (event?.[CHECKS]) return check({ calls: event[CHECKS], wanted, code }, context.signal);
    const output = callWithChecks(() => handler.call(event, context));
    // The SDK returns a failed run as a value.
    const outputPromise = output.then((value) => (value?.Error instanceof Object ? { ...value, Error: redactError(value.Error) } : value));
    trackInvocation(event, outputPromise);
    return outputPromise;
  };
  return { ...handler, call };
}

/** Return how each invocation would end. `unfit` gives the reason if that cannot be determined. */
async function check(request, signal) {
  const env = { ...process.env, DURABLE_EXECUTION_PLUGINS: require.resolve('./durable_plugin') };
  const worker = new Worker(__filename, { workerData: request, env, stdout: true, stderr: true });
  const exited = new Promise((resolve) => worker.once('exit', resolve));
  const aborted = once(signal, 'abort').then(() => [{ unfit: 'the replay did not finish in time' }]);
  const ended = once(worker, 'exit').then(() => [{ unfit: 'the function code terminated the replay thread' }]);
  const [result] = await Promise.race([once(worker, 'message'), ended, aborted]);
  // After its timeout, a handler must return at once, or it counts as stuck and ends the instance.
  await Promise.race([stopWorker(worker, exited), aborted]);
  return result;
}

/**
 * Ask the thread to exit, and terminate it only if it is stuck. Node.js aborts the whole process if a thread is
 * terminated inside the HTTP parser, and the SDK's checkpoints may still be in flight.
 */
async function stopWorker(worker, exited) {
  worker.postMessage('exit');
  const timer = setTimeout(() => worker.terminate(), EXIT_TIMEOUT_MS);
  await exited;
  clearTimeout(timer);
}

async function replayAll({ calls, wanted, code }) {
  process.env.AWS_ENDPOINT_URL_LAMBDA = await startNullServer();
  defineGlobal(() => ({ isReplayCheck: true }));
  watchConversions();
  const handler = await require('./handlers').load(wanted, code);
  const { Replay, isLoaded } = require('./durable_plugin');
  const timeout = new Promise((resolve) => setTimeout(resolve, PLUGIN_LOAD_TIMEOUT_MS, false));
  if (!(await Promise.race([isLoaded, timeout]))) return { unfit: UNSUPPORTED_SDK_ERROR };
  const runReplay = async (call) => {
    const replay = new Replay();
    const ended = replay.run(async () => handler.call(call, CONTEXT)).catch(failedOutput);
    const { Status: status, Error: error = null } = await Promise.race([ended, replay.over]);
    return { status, error: error && redactError(error), next: replay.next };
  };
  const started = calls.find((call) => call.InitialExecutionState.Operations.length > 1);
  // Version 2.3.0 reports PENDING when the steps have changed.
  if (started && (await runReplay(withRenamedSteps(started))).status === 'PENDING') return { unfit: UNSUPPORTED_SDK_ERROR };
  const replays = [];
  for (const call of calls) replays.push(await runReplay(call));
  return { replays };
}

/** Return a copy of an invocation with every step renamed. */
function withRenamedSteps(call) {
  const Operations = call.InitialExecutionState.Operations.map((operation) => ({ ...operation, Name: 'something else' }));
  return { ...call, InitialExecutionState: { Operations } };
}

const CONTEXT = { awsRequestId: 'replay', getRemainingTimeInMillis: () => 60_000, emit: (...args) => globalThis.knLambda.emit(...args) };

function failedOutput({ name, message }) {
  return { Status: 'FAILED', Error: { ErrorType: name, ErrorMessage: message } };
}

/** Start a server that accepts and discards the SDK's checkpoints. Return its URL. */
async function startNullServer() {
  const server = createServer(async (request, response) => {
    const { CheckpointToken } = JSON.parse(Buffer.concat(await request.toArray()).toString());
    response.setHeader('Content-Type', 'application/json');
    response.end(JSON.stringify({ CheckpointToken, NewExecutionState: { Operations: [] } }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${server.address().port}`;
}

if (!isMainThread && workerData?.calls) {
  process.on('unhandledRejection', () => {}); // as when serving, other replays continue
  const exit = process.exit.bind(process); // it is replaced while the function's code loads
  parentPort.once('message', () => exit());
  replayAll(workerData).then(
    (result) => parentPort.postMessage(result),
    ({ message }) => parentPort.postMessage({ unfit: message }),
  );
}

module.exports = { withReplayChecks };
