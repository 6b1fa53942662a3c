'use strict';
// Sends invocation records to the control plane, in batches over one connection.
// runtimes/python/wrapper/records.py explains the limits and the retries.

const { randomUUID } = require('node:crypto');
const { hostname } = require('node:os');
const { START_TYPE } = require('./events');
const logs = require('./logs');
const { ignorePort } = require('./pending_connections');

const FAILED_BYTES = 1024 * 1024;
const SAMPLE_BYTES = 2 * 1024 * 1024;
const SUCCEEDED_BYTES = 128 * 1024;
const BATCH_MS = 250;
const FAILURE_WAIT_MS = 1000;
const REQUEST_MS = 5000;
const MIN_RETRY_MS = 500;
const MAX_RETRY_MS = 8000;
const CLOSE_MS = 3000;
const MAX_REQUEST_CHARACTERS = 200;
const MAX_IMPORTS = 5;
const INVALID_BATCH_STATUSES = [400, 413];

/** The latest lines that fit into a size. */
class LineBuffer {
  lines = [];
  #maxBytes;
  #bytes = 0;

  constructor(maxBytes) {
    this.#maxBytes = maxBytes;
  }

  /** Add a line, and return how many lines were dropped. */
  add(line) {
    const size = Buffer.byteLength(line);
    if (size > this.#maxBytes) return 1;
    this.lines.push(line);
    let dropped = 0;
    for (this.#bytes += size; this.#bytes > this.#maxBytes; dropped += 1) this.#bytes -= Buffer.byteLength(this.lines.shift());
    return dropped;
  }
}

/** The records and counts that one request sends. */
class Batch {
  failed = new LineBuffer(FAILED_BYTES);
  samples = new LineBuffer(SAMPLE_BYTES);
  succeeded = new LineBuffer(SUCCEEDED_BYTES);
  invocations = 0;
  startEvents = 0;
  dropped = 0;
  beganAt = 0; // when the first record was added, or 0 if there is none
  isDone = false; // the control plane has accepted or rejected it

  get records() {
    return [...this.failed.lines, ...this.samples.lines, ...this.succeeded.lines];
  }

  encode() {
    const { invocations, startEvents, dropped, failed, samples } = this;
    const counts = { invocations, start_events: startEvents, dropped, failed: failed.lines.length, samples: samples.lines.length };
    return Buffer.from([JSON.stringify({ id: randomUUID(), ...counts, reports_start: true }), ...this.records].join('\n'));
  }
}

/** Sends one instance's records. It does not throw, and does not keep the process alive. */
class RecordSender {
  #request;
  #start;
  #batch = new Batch();
  #sending = null;
  #isAvailable = true; // false from a failed or slow request until the next successful one
  #isClosing = false;
  #waiters = new Set();

  constructor(address, pod) {
    const url = new URL(address);
    // Captured now, because outgoing_requests and the function's libraries replace `request`.
    const { Agent, request } = url.protocol === 'https:' ? require('node:https') : require('node:http');
    const headers = { 'Content-Type': 'application/jsonl', 'Knative-Lambda-Pod': pod };
    const options = { method: 'POST', headers, agent: new Agent({ keepAlive: true }), timeout: REQUEST_MS };
    this.#request = () => request(url, options);
    ignorePort(Number(url.port));
    this.#run();
  }

  /** Note that the instance is ready now. The record of its first invocation describes the start. */
  setStart(initMs, imports) {
    const totals = new Map();
    for (const [name, ms] of imports) totals.set(name, (totals.get(name) ?? 0) + Math.round(ms));
    const slowestFirst = [...totals].sort(([, first], [, second]) => second - first);
    this.#start = {
      ready_at: Date.now(),
      init_ms: Math.round(initMs),
      imports_ms: slowestFirst.reduce((sum, [, ms]) => sum + ms, 0),
      imports: Object.fromEntries(slowestFirst.slice(0, MAX_IMPORTS)),
    };
  }

  /**
   * Record the end of an invocation. `http` holds the method, path and status of a web request. For a failure, return a
   * promise for which the response must wait.
   */
  add({ event: { id, source, type, extensions }, correlationId, trace, coldStart }, ms, failure, http) {
    const record = { at: Date.now(), ms, event: { id, source, type }, correlation_id: correlationId };
    if (coldStart) record.start = this.#start;
    if (http) record.request = `${http.method} ${http.path}`.slice(0, MAX_REQUEST_CHARACTERS) + (failure ? '' : ` ${http.status}`);
    if (extensions?.causationid) record.causation_id = extensions.causationid;
    if (trace.traceId) record.trace_id = trace.traceId;
    if (failure) record.error = { code: failure.code, message: failure.message, stack: failure.stack };
    const batch = this.#currentBatch();
    batch.invocations += 1;
    if (type === START_TYPE || extensions?.invocation !== undefined) batch.startEvents += 1;
    const dropped = (failure ? batch.failed : batch.succeeded).add(JSON.stringify(record));
    // While batches arrive, newer successes only displace those that no history keeps.
    if (failure || !this.#isAvailable) batch.dropped += dropped;
    return failure ? this.#waitUntilSent(batch) : undefined;
  }

  /** Add a record with event data. */
  addSample(record) {
    const batch = this.#currentBatch();
    batch.dropped += batch.samples.add(JSON.stringify(record));
  }

  /** Send the remaining records, or log how many are lost. */
  async close() {
    this.#isClosing = true;
    this.#notify();
    await this.#waitFor(() => !this.#sending && !this.#batch.beganAt, CLOSE_MS, true);
    const lost = [this.#sending, this.#batch].reduce((sum, batch) => sum + (batch ? batch.records.length + batch.dropped : 0), 0);
    if (lost) logs.write('warning', 'wrapper', 'invocation records were dropped: the control plane is unavailable', { records: lost });
  }

  #currentBatch() {
    if (!this.#batch.beganAt) {
      this.#batch.beganAt = performance.now();
      this.#notify();
    }
    return this.#batch;
  }

  async #waitUntilSent(batch) {
    this.#notify();
    if (!(await this.#waitFor(() => batch.isDone || !this.#isAvailable, FAILURE_WAIT_MS, true))) this.#isAvailable = false;
  }

  /** Resolve to true once a condition holds, or to false after a timeout. `#notify` checks the conditions. */
  #waitFor(condition, milliseconds = Infinity, keepsAlive = false) {
    if (condition()) return Promise.resolve(true);
    return new Promise((resolve) => {
      const end = (result) => {
        clearTimeout(timer);
        this.#waiters.delete(check);
        resolve(result);
      };
      const check = () => condition() && end(true);
      const timer = milliseconds < Infinity ? setTimeout(end, Math.max(0, milliseconds), false) : undefined;
      if (!keepsAlive) timer?.unref();
      this.#waiters.add(check);
    });
  }

  #notify() {
    for (const check of this.#waiters) check();
  }

  async #run() {
    for (let notBefore = 0; ; ) {
      await this.#waitFor(() => this.#batch.beganAt);
      const delay = Math.max(notBefore, this.#batch.beganAt + BATCH_MS) - performance.now();
      await this.#waitFor(() => this.#batch.failed.lines.length || this.#isClosing, delay);
      this.#sending = this.#batch;
      this.#batch = new Batch();
      notBefore = (await this.#deliver(this.#sending)) + performance.now();
    }
  }

  /** Send a batch until the control plane accepts or rejects it. Return the milliseconds until the next. */
  async #deliver(batch) {
    const body = batch.encode();
    for (let delay = MIN_RETRY_MS; ; delay = Math.min(2 * delay, MAX_RETRY_MS)) {
      const { status, intervalMs } = await this.#post(body).catch(() => ({ status: 0 }));
      this.#isAvailable = batch.isDone = status === 204 || INVALID_BATCH_STATUSES.includes(status);
      if (batch.isDone) {
        this.#sending = null;
        if (status !== 204) this.#batch.dropped += batch.records.length + batch.dropped;
      }
      this.#notify();
      if (batch.isDone) return intervalMs;
      await (this.#isClosing ? this.#waitFor(() => false, MIN_RETRY_MS) : this.#waitFor(() => this.#isClosing, delay));
    }
  }

  #post(body) {
    return new Promise((resolve, reject) => {
      const request = this.#request();
      request.on('socket', (socket) => socket.unref());
      request.on('timeout', () => request.destroy(new Error('timed out')));
      // The server closes idle connections.
      request.on('error', (error) => (request.reusedSocket && /^(ECONNRESET|EPIPE)$/.test(error.code) ? resolve(this.#post(body)) : reject(error)));
      request.on('response', (response) => {
        const intervalMs = 1000 * Number(response.headers['knative-lambda-interval']) || 0;
        response.on('error', reject).on('end', () => resolve({ status: response.statusCode, intervalMs })).resume();
      });
      request.end(body);
    });
  }
}

/** Start sending records if KNATIVE_LAMBDA_RECORDS is set. Otherwise `sender` stays null. */
function configure(env) {
  // A pod's host name is its name. HOSTNAME is not used, because functions set it for their servers.
  if (env.KNATIVE_LAMBDA_RECORDS) module.exports.sender = new RecordSender(env.KNATIVE_LAMBDA_RECORDS, env.KNATIVE_LAMBDA_POD || hostname());
}

module.exports = { configure, sender: null };
