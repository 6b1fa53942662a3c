'use strict';
// Tests the watchdog's thread on mock timers. test_handlers.py runs this file.

const assert = require('node:assert/strict');
const { EventEmitter } = require('node:events');
const inspector = require('node:inspector');
const { test } = require('node:test');
const threads = require('node:worker_threads');

const WATCHDOG = require.resolve('../../../runtimes/nodejs/wrapper/watchdog');
const [TIMEOUT_MS, GRACE_MS, STEP_MS] = [60_000, 500, 100];

/** Load the module as its thread does, with a deadline that the main thread has set. */
function startThread({ mock }, deadline) {
  const thread = { shared: [deadline], port: new EventEmitter(), interruptions: [] };
  let pausedMs = 0;
  mock.timers.enable({ apis: ['setTimeout', 'Date'] });
  process.hrtime = () => [0, (Date.now() + pausedMs) * 1e6];
  inspector.Session = class {
    connectToMainThread() {}
    post() {}
    disconnect() {}
  };
  thread.port.postMessage = () => thread.interruptions.push(Date.now());
  thread.pause = (milliseconds) => (pausedMs += milliseconds);
  thread.runUntil = (time) => {
    while (Date.now() < time) mock.timers.tick(STEP_MS);
  };
  const workerData = { shared: thread.shared, timeoutMs: TIMEOUT_MS, graceMs: GRACE_MS };
  Object.assign(threads, { isMainThread: false, parentPort: thread.port, workerData });
  delete require.cache[WATCHDOG];
  require(WATCHDOG);
  return thread;
}

test('interrupts the main thread after the grace period', (context) => {
  const thread = startThread(context, TIMEOUT_MS);
  thread.runUntil(TIMEOUT_MS + GRACE_MS);
  assert.deepEqual(thread.interruptions, [TIMEOUT_MS + GRACE_MS]);
});

test('does not interrupt a main thread that responds within the grace period', (context) => {
  const thread = startThread(context, TIMEOUT_MS);
  thread.runUntil(TIMEOUT_MS + GRACE_MS - STEP_MS);
  thread.shared[0] = Infinity;
  thread.runUntil(2 * TIMEOUT_MS);
  assert.deepEqual(thread.interruptions, []);
});

test('counts a pause of the process as one step of the grace period', (context) => {
  const thread = startThread(context, TIMEOUT_MS);
  thread.runUntil(TIMEOUT_MS);
  thread.pause(10 * GRACE_MS);
  thread.runUntil(TIMEOUT_MS + GRACE_MS);
  assert.deepEqual(thread.interruptions, [TIMEOUT_MS + GRACE_MS]);
});

test('checks an early deadline when it is told to', (context) => {
  const thread = startThread(context, Infinity);
  thread.shared[0] = 1000;
  thread.port.emit('message');
  thread.runUntil(1000 + GRACE_MS);
  assert.deepEqual(thread.interruptions, [1000 + GRACE_MS]);
});
