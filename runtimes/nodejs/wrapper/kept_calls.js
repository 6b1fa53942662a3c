'use strict';
// Records a sample of invocations with their events and responses, for the invocation history and replay tests.
// runtimes/python/wrapper/kept_calls.py explains the limits and the format.

const { isUtf8 } = require('node:buffer');
const { milliseconds } = require('./replies');

const REGULAR_BURST = 100; // token bucket size
const OUTLIER_BURST = 20;
const REFILL_MS = 10_000; // each bucket gains one token per interval
const BYTES_PER_TOKEN = 4096; // a larger record costs several tokens
const MAX_BYTES = 32 * 1024; // per event or response
const LARGE_EVENT_BYTES = 3 * BYTES_PER_TOKEN; // the most that a larger event and its response count for
const BUILD_DELAY_MS = 100;
const MAX_SHAPES = 1000;
const SHAPE_SAMPLING_INTERVAL = 16; // every Nth invocation is checked for a new shape
const HEADERS = /^(ce-|content-type|content-encoding)/;

/** Read KNATIVE_LAMBDA_CALLS into { mask, requests, secrets }. Return null if recording is disabled. */
function readRecordingSettings(env) {
  const config = JSON.parse(env.KNATIVE_LAMBDA_CALLS || (env.K_REVISION ? '{}' : 'false'));
  if (!config) return null;
  const { mask = [], requests = false, secrets = [] } = config;
  return { mask, requests, secrets: secrets.map((name) => env[name]).filter(Boolean) };
}

/** Records the invocations of one instance. */
class InvocationRecorder {
  #settings;
  #sender;
  #budgets = [REGULAR_BURST, OUTLIER_BURST];
  #refilledAt = performance.now();
  #slowest = 0;
  #seen = 0;
  #shapes = new Set();
  #waiting = [];
  #timer = null;

  constructor(settings, sender) {
    this.#settings = settings;
    this.#sender = sender;
  }

  /** Record an invocation if the rate limit allows it. */
  add(request, data, context, outcome) {
    if (performance.now() - this.#refilledAt > REFILL_MS) this.#refill();
    const odd = this.#budgets[0] < 1;
    if (odd && (this.#budgets[1] < 1 || !this.#isOutlier(data, outcome))) return;
    let size = outcome.result?.length <= MAX_BYTES ? outcome.result.length : 0;
    size = request.body.length <= MAX_BYTES ? size + request.body.length : Math.min(size, LARGE_EVENT_BYTES);
    for (const { sent, received } of context.requests ?? []) size += sent.length + received.length;
    this.#budgets[Number(odd)] -= 1 + Math.floor(size / BYTES_PER_TOKEN);
    this.#waiting.push({ at: Date.now(), odd, request, context, outcome });
    this.#timer ??= setTimeout(() => this.flush(), BUILD_DELAY_MS).unref();
  }

  /** Pass the pending records to the sender. */
  flush() {
    clearTimeout(this.#timer);
    this.#timer = null;
    for (const entry of this.#waiting.splice(0)) this.#sender.addSample({ ...this.#buildRecord(entry), mask: this.#settings.mask });
  }

  /** Return whether an invocation failed, took twice as long as others, or has data or a result of a new shape. */
  #isOutlier(data, { failure, seconds, result }) {
    if (failure || seconds > 2 * this.#slowest) {
      this.#slowest = Math.max(this.#slowest, seconds);
      return true;
    }
    if (++this.#seen % SHAPE_SAMPLING_INTERVAL || this.#shapes.size >= MAX_SHAPES) return false;
    const fields = data?.constructor === Object ? Object.entries(data).slice(0, 50) : [['', data]];
    const known = this.#shapes.size;
    this.#shapes.add(`${Math.clz32(result?.length ?? 0)}${fields.map(([key, value]) => key.slice(0, 30) + typeof value)}`);
    return this.#shapes.size > known;
  }

  #refill() {
    const tokens = (performance.now() - this.#refilledAt) / REFILL_MS;
    this.#refilledAt = performance.now();
    this.#budgets = [Math.min(REGULAR_BURST, this.#budgets[0] + tokens), Math.min(OUTLIER_BURST, this.#budgets[1] + tokens)];
    this.#slowest *= 0.9;
  }

  /** Build an invocation's record, with enough of its request to replay it. */
  #buildRecord({ at, odd, request, context, outcome: { failure, result, seconds } }) {
    const { id, source, type, subject } = context.event;
    const headers = Object.fromEntries(Object.entries(request.headers).filter(([name]) => HEADERS.test(name)));
    const record = { at, id: context.invocationId, ms: milliseconds(seconds), odd, event: { id, source, type }, subject: subject ?? '', headers };
    if (request.body.length <= MAX_BYTES) record.body = encodeBody(request.body);
    if (failure) record.error = { code: failure.code, message: failure.message };
    else if (result.length <= MAX_BYTES) record.answer = result;
    if (context.requests) record.requests = context.requests.map((entry) => entry.toRecord());
    const { mask, secrets } = this.#settings;
    return mask.length || secrets.length ? require('./masks').maskInvocation(record, mask, secrets) : record;
  }
}

/** Return a body as a string, or as base64 if it is not UTF-8. */
function encodeBody(body) {
  return isUtf8(body) ? body.toString() : { base64: body.toString('base64') };
}

module.exports = { InvocationRecorder, MAX_BYTES, encodeBody, readRecordingSettings };
