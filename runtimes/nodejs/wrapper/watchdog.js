'use strict';
// Interrupts JavaScript that blocks the event loop indefinitely.
//
// A second thread sleeps until the earliest deadline. If the main thread has not responded by then, it is in a loop.
// The thread calls the inspector's Runtime.terminateExecution, which aborts the current code and lets the event loop
// continue. Code that blocks in a system call (execSync) cannot be interrupted. Knative then sends the timeout
// response, and routes no requests to the instance meanwhile.
//
// A handler in a worker thread could also be terminated, but each invocation would cost two messages and two data
// copies.
//
// Up to Node.js 22, a process that uses AsyncLocalStorage aborts when a callback is terminated silently. The watchdog
// therefore first raises INTERRUPTION there as an `uncaughtException`.

const { Worker, isMainThread, parentPort, workerData } = require('node:worker_threads');

const INTERRUPTION = 'interrupted a handler that did not return';

class Watchdog {
  #shared = new Float64Array(new SharedArrayBuffer(8));
  #timeoutMs;
  #graceMs;
  #onInterruption;
  #worker = null;

  constructor(timeoutMs, graceMs, onInterruption) {
    this.deadline = Infinity;
    this.#timeoutMs = timeoutMs;
    this.#graceMs = graceMs;
    this.#onInterruption = onInterruption;
  }

  /** The time by which the main thread must respond, in milliseconds on the clock of process.hrtime. */
  set deadline(milliseconds) {
    this.#shared[0] = milliseconds;
  }

  /** Start the thread. It does not keep the process alive. */
  start() {
    const worker = new Worker(__filename, {
      workerData: { shared: this.#shared, timeoutMs: this.#timeoutMs, graceMs: this.#graceMs },
      env: {},
      execArgv: [],
    });
    worker.on('message', () => this.#onInterruption());
    worker.unref();
    this.#worker = worker;
  }

  /** Make the thread check the deadline now, because it is earlier than expected. */
  checkNow() {
    this.#worker?.postMessage('look');
  }
}

let timer = null;

function watch({ shared, timeoutMs, graceMs }) {
  const [seconds, nanoseconds] = process.hrtime();
  const now = seconds * 1000 + nanoseconds / 1e6;
  const due = shared[0] + graceMs;
  if (now >= due) interrupt(() => now >= shared[0] + graceMs);
  // An invocation that starts from now on has its deadline a full timeout ahead.
  const next = now >= due ? graceMs : Math.min(due - now, timeoutMs + graceMs);
  clearTimeout(timer);
  timer = setTimeout(watch, Math.max(1, next), { shared, timeoutMs, graceMs });
}

function interrupt(isStillDue) {
  const { Session } = require('node:inspector');
  if (!isStillDue()) return; // the main thread may have responded while the module loaded
  const session = new Session();
  session.connectToMainThread();
  session.post('Runtime.evaluate', { expression: `process._fatalException?.('${INTERRUPTION}')` });
  session.post('Runtime.terminateExecution');
  // Disconnect first: a process that exits with an open session prints that it is waiting for a debugger.
  session.disconnect();
  parentPort.postMessage('interrupted');
}

if (!isMainThread && workerData?.shared) {
  parentPort.on('message', () => watch(workerData));
  watch(workerData);
}

module.exports = { INTERRUPTION, Watchdog };
