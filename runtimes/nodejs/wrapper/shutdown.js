'use strict';
// Graceful shutdown: drain invocations, then wait for the function's own cleanup. Both have time limits.

const { waitForReports } = require('./durable_calls');
const logs = require('./logs');
const records = require('./records');

const SPANS_SECONDS = 2; // how long exporting the last spans can delay shutdown

/**
 * Call `stop` on the first shutdown signal. Return a function that waits for the function's own signal listeners. As in
 * a plain process, they are done when they call exit or the event loop is empty.
 */
function onSignals(stop, isCalling) {
  let exited;
  const exits = new Promise((resolve) => (exited = resolve));
  const signalled = (signal) => {
    process.exit = (status) => (isCalling() ? rejectExit(status) : exited());
    stop(signal);
  };
  // Run before the function's listeners, because process.exit throws until the signal is recorded.
  process.prependListener('SIGTERM', signalled).prependListener('SIGINT', signalled);
  return (milliseconds) => {
    process.once('beforeExit', exited);
    setTimeout(exited, milliseconds).unref();
    return exits;
  };
}

/**
 * Drain invocations and return the exit status. `waitForCleanup` waits for the function's signal listeners, for the
 * remaining milliseconds of the drain timeout.
 */
async function drain(app, server, tracer, drainSeconds, waitForCleanup) {
  const deadline = performance.now() + drainSeconds * 1000;
  app.stopAccepting();
  const drained = await server.drain(drainSeconds);
  await waitForReports(deadline - performance.now());
  if (!drained) logs.write('error', 'wrapper', 'requests were still in flight when the drain timeout expired');
  app.recorder?.flush();
  await records.sender?.close();
  await tracer?.close(SPANS_SECONDS);
  await waitForCleanup(deadline - performance.now());
  logs.write('info', 'wrapper', 'stopped');
  return drained && !app.stuck ? 0 : 1;
}

function rejectExit(status) {
  throw new Error(`the handler called process.exit(${status ?? ''}); return a result or throw an error instead`);
}

module.exports = { drain, onSignals, rejectExit };
