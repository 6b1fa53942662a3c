'use strict';
// Replays of durable runs without effects: they tell what this code makes of runs that other code began.
//
// A thread loads the function once more, with a plugin of AWS's SDK that lets nothing new begin (`durable_plugin.js`). What the SDK
// records meanwhile goes to a server in the thread, which forgets it. Code outside of steps runs, as in every call. The
// function that serves is left alone: with a plugin that a later SDK does not take, no run could go on.

const { once } = require('node:events');
const { createServer } = require('node:http');
const { Worker, isMainThread, parentPort, workerData } = require('node:worker_threads');
const { follow } = require('./durable_calls');

const CHECKS = 'DurableExecutionChecks'; // key of a call's data by which the platform asks what the handler would make of runs
const PATIENCE_MS = 5000; // how long the SDK may take to load its plugins
const OTHER_SDK = 'this SDK version cannot replay without running steps; use @aws/durable-execution-sdk-js 2.3.1 or later';

/**
 * Return a handler that can also be asked what it would do, and whose long calls outlast their callers; `wanted` and `code` are
 * what it was loaded by.
 */
function checkable(handler, wanted, code) {
  const call = (event, context) => {
    if (event?.[CHECKS]) return check({ calls: event[CHECKS], wanted, code }, context.signal);
    const ending = handler.call(event, context);
    if (typeof ending?.then === 'function') follow(event, ending);
    return ending;
  };
  return { ...handler, call };
}

/** Return how each call would end; `unfit` says why that cannot be told. */
async function check(asked, signal) {
  const env = { ...process.env, DURABLE_EXECUTION_PLUGINS: require.resolve('./durable_plugin') };
  const worker = new Worker(__filename, { workerData: asked, env, stdout: true, stderr: true });
  signal.addEventListener('abort', () => worker.terminate());
  const ended = once(worker, 'exit').then(() => [{ unfit: 'the function code terminated the replay thread' }]);
  const [answer] = await Promise.race([once(worker, 'message'), ended]);
  await worker.terminate();
  return answer;
}

async function replayAll({ calls, wanted, code }) {
  process.env.AWS_ENDPOINT_URL_LAMBDA = await forgetful();
  const handler = await require('./handlers').load(wanted, code);
  const { Replay, isLoaded } = require('./durable_plugin');
  const late = new Promise((resolve) => setTimeout(resolve, PATIENCE_MS, false));
  if (!(await Promise.race([isLoaded, late]))) return { unfit: OTHER_SDK };
  const replayed = async (call) => {
    const replay = new Replay();
    const ended = replay.run(async () => handler.call(call, CONTEXT)).catch(failed);
    const { Status: status, Error: error = null } = await Promise.race([ended, replay.over]);
    return { status, error, next: replay.next };
  };
  const begun = calls.find((call) => call.InitialExecutionState.Operations.length > 1);
  // Version 2.3.0 calls it a wait when steps are others than before.
  if (begun && (await replayed(renamed(begun))).status === 'PENDING') return { unfit: OTHER_SDK };
  const replays = [];
  for (const call of calls) replays.push(await replayed(call));
  return { replays };
}

/** Return a call for which no step is as it was. */
function renamed(call) {
  const Operations = call.InitialExecutionState.Operations.map((one) => ({ ...one, Name: 'something else' }));
  return { ...call, InitialExecutionState: { Operations } };
}

const CONTEXT = { awsRequestId: 'replay', getRemainingTimeInMillis: () => 60_000 };

function failed({ name, message }) {
  return { Status: 'FAILED', Error: { ErrorType: name, ErrorMessage: message } };
}

/** Start a server that takes what the SDK records, and keeps nothing; return its address. */
async function forgetful() {
  const server = createServer(async (request, response) => {
    const { CheckpointToken } = JSON.parse(Buffer.concat(await request.toArray()).toString());
    response.setHeader('Content-Type', 'application/json');
    response.end(JSON.stringify({ CheckpointToken, NewExecutionState: { Operations: [] } }));
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return `http://127.0.0.1:${server.address().port}`;
}

if (!isMainThread && workerData?.calls) {
  process.on('unhandledRejection', () => {}); // as in the function that serves, the others go on
  replayAll(workerData).then(
    (answer) => parentPort.postMessage(answer),
    ({ message }) => parentPort.postMessage({ unfit: message }),
  );
}

module.exports = { checkable };
