'use strict';
// Interrupts JavaScript that blocks the event loop indefinitely.
//
// A second thread sleeps until the earliest deadline. If the main thread does not respond within the grace period, it
// is in a loop. The thread calls the inspector's Runtime.terminateExecution, which aborts the current code and lets the
// event loop continue. Code that blocks in a system call (execSync) cannot be interrupted. Knative then sends the
// timeout response, and routes no requests to the instance meanwhile.
//
// CPU throttling can pause the whole process, so that a healthy main thread cannot respond. The grace period is
// therefore counted in short steps, and a pause of any length counts as one step.
//
// A handler in a worker thread could also be terminated, but each invocation would cost two messages and two data
// copies.
//
// Up to Node.js 22, a process that uses AsyncLocalStorage aborts when a callback is terminated silently. The watchdog
// therefore first raises INTERRUPTION there as an `uncaughtException`.

const { Worker, isMainThread, parentPort, workerData } = require('node:worker_threads');

const INTERRUPTION = 'interrupted a handler that did not return';
const GRACE_STEP_MS = 100;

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
let missed = null; // the deadline that has passed, and how much of its grace period is used

function watch({ shared, timeoutMs, graceMs }) {
  const [seconds, nanoseconds] = process.hrtime();
  const now = seconds * 1000 + nanoseconds / 1e6;
  const deadline = shared[0];
  if (now >= deadline) {
    const usedMs = missed?.deadline === deadline ? missed.usedMs + Math.min(now - missed.checkedAt, GRACE_STEP_MS) : 0;
    missed = usedMs < graceMs ? { deadline, usedMs, checkedAt: now } : null;
    if (usedMs >= graceMs) interrupt(() => shared[0] === deadline);
  }
  // An invocation that starts from now on has its deadline a full timeout ahead.
  const next = now >= deadline ? GRACE_STEP_MS : Math.min(deadline - now, timeoutMs);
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
