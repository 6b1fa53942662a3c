'use strict';
// The end of an instance: calls finish, then what the function's own code has left to do, each for its time.

const { unfollowed } = require('./durable_calls');
const logs = require('./logs');

const SPANS_SECONDS = 2; // how long a collector may hold up the end for the last spans

/**
 * Call `stop` with the first signal that asks for the end. Returns what waits for the function's own listeners of it: as at
 * home they have ended when they exit, or nothing is left to do.
 */
function onSignals(stop, isCalling) {
  let exited;
  const exits = new Promise((resolve) => (exited = resolve));
  const signalled = (signal) => {
    process.exit = (status) => (isCalling() ? refuseExit(status) : exited());
    stop(signal);
  };
  // Before the function's own: one that exits at once throws until the signal is recorded.
  process.prependListener('SIGTERM', signalled).prependListener('SIGINT', signalled);
  return (milliseconds) => {
    process.once('beforeExit', exited);
    setTimeout(exited, milliseconds).unref();
    return exits;
  };
}

/**
 * Let calls finish, and accept no more; return the exit status. `ownEnd` waits for the function's own listeners of the
 * signal, for the milliseconds that are left of the drain time.
 */
async function finish(app, server, tracer, drainSeconds, ownEnd) {
  const latest = performance.now() + drainSeconds * 1000;
  app.stopAccepting();
  const drained = await server.drain(drainSeconds);
  await unfollowed(latest - performance.now());
  if (!drained) logs.write('error', 'wrapper', 'requests were still in flight when the drain timeout expired');
  app.kept?.flush();
  await tracer?.close(SPANS_SECONDS);
  await ownEnd(latest - performance.now());
  logs.write('info', 'wrapper', 'stopped');
  return drained && !app.stuck ? 0 : 1;
}

function refuseExit(status) {
  throw new Error(`the handler called process.exit(${status ?? ''}); return a result or throw an error instead`);
}

module.exports = { finish, onSignals, refuseExit };
