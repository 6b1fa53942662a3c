'use strict';
// Implements `emit`, which publishes a custom event through the control plane.
// runtimes/python/wrapper/publishing.py explains the attributes, the limits and the retries.
//
// Code without the handler's context uses the global `knLambda`. Unlike a package, a global needs no installation, and
// works alike in CommonJS, ES modules and bundles.

const { randomUUID } = require('node:crypto');
const dns = require('node:dns');
// Captured now, because outgoing_requests and the function's libraries replace `request`.
const { request: httpRequest } = require('node:http');
const { MAX_EVENT_BYTES } = require('./limits');

const TIMEOUT_MS = 10_000;
const CONNECT_INTERVAL_MS = 1000;
const LOOKUP_THREADS = 2; // libuv queues further lookups, which cannot be canceled and would delay everyone's
const RETRY_DELAYS_MS = [100, 500, 2000];
const PERMANENT_STATUSES = [400, 403, 413];
const MAX_ERROR_CHARACTERS = 500;
const ATTRIBUTES_HEADER = 'knative-lambda-attributes'; // gives a project's own server the invocation's attributes
const { FUNCTION_NAME, K_SERVICE, KNATIVE_LAMBDA_RECORDS, KNATIVE_LAMBDA_TRIAL, THIRD_PARTY_ID = '', PARSER_ID = '' } = process.env;
const request = KNATIVE_LAMBDA_RECORDS?.startsWith('https:') ? require('node:https').request : httpRequest;
let pendingLookups = 0;

/** An event was not published, or it is unknown whether it was. `retryable` says whether a later attempt may succeed. */
class EmitError extends Error {
  name = 'EmitError';

  constructor(message, retryable = false) {
    super(message);
    this.retryable = retryable;
  }
}

/** Define `knLambda`. `current` returns the options of `emit` for the running code, or undefined. */
function defineGlobal(current) {
  globalThis.knLambda = { EmitError, emit: (type, data, attributes) => emit(type, data, attributes, current()) };
}

/** Publish an event, and resolve to its ID. Rejects with EmitError. */
async function emit(type, data, attributes, { inherited, signal, isReplayCheck } = {}) {
  if (typeof type !== 'string' || !type) throw new EmitError(`the event type is ${JSON.stringify(type)}; it must be a string such as 'order.paid'`);
  const defaults = { id: randomUUID(), source: `io.knative.lambda/${FUNCTION_NAME || K_SERVICE}`, time: `${new Date().toISOString().slice(0, 19)}Z` };
  const explicit = Object.entries(attributes ?? {}).filter(([, value]) => value !== undefined && value !== null);
  const event = { ...defaults, ...dataFields(data), ...Object.fromEntries(explicit), ...inherited, specversion: '1.0', type };
  const body = encode(event);
  if (!KNATIVE_LAMBDA_TRIAL && !isReplayCheck) await deliver(type, body, signal);
  return event.id;
}

function dataFields(data) {
  if (data instanceof Uint8Array) return { datacontenttype: 'application/octet-stream', data_base64: Buffer.from(data).toString('base64') };
  return data === undefined ? {} : { datacontenttype: 'application/json', data };
}

function encode(event) {
  const { serialize } = require('./results'); // a project's own server may never need it
  const { json, fault } = serialize(event);
  if (fault) throw new EmitError(`the event ${event.type} is not JSON-serializable: ${fault}`);
  const body = Buffer.from(json);
  if (body.length <= MAX_EVENT_BYTES) return body;
  throw new EmitError(`the event ${event.type} is ${body.length} bytes, but at most ${MAX_EVENT_BYTES} are allowed; store the data and publish its location`);
}

async function deliver(type, body, signal) {
  const prefix = `cannot publish ${type}`;
  if (!KNATIVE_LAMBDA_RECORDS) throw new EmitError(`${prefix}: no control plane is configured; use \`kn-lambda deploy\` or \`kn-lambda dev\``);
  const deadline = performance.now() + TIMEOUT_MS;
  for (const delay of [...RETRY_DELAYS_MS, TIMEOUT_MS]) {
    const { status, reason, retryAfterMs } = await post(body, deadline, signal).catch(({ message }) => {
      return { status: 0, reason: `the control plane is unavailable: ${message}` };
    });
    if (status === 202) return;
    const [pause, isRetryable] = [Math.max(delay, retryAfterMs || 0), !PERMANENT_STATUSES.includes(status)];
    if (!isRetryable || signal?.aborted || performance.now() + pause >= deadline) throw new EmitError(`${prefix}: ${reason}`, isRetryable);
    await require('node:timers/promises').setTimeout(pause);
  }
}

async function post(body, deadline, signal) {
  const url = new URL(`/publish/${encodeURIComponent(THIRD_PARTY_ID)}/${encodeURIComponent(PARSER_ID)}`, KNATIVE_LAMBDA_RECORDS);
  const options = { method: 'POST', headers: { 'Content-Type': 'application/cloudevents+json' }, agent: false, lookup, signal };
  const response = await sendOnFirstConnection(() => request(url, { ...options, timeout: Math.max(10, deadline - performance.now()) }), body);
  const { statusCode: status, headers } = response;
  return { status, reason: errorMessage(status, Buffer.concat(await response.toArray())), retryAfterMs: 1000 * Number(headers['retry-after']) };
}

/** Start requests until one connects or fails, and resolve to its response. The others have sent nothing by then. */
function sendOnFirstConnection(createRequest, body) {
  const attempts = [];
  let first, timer;

  function select(outgoing) {
    first ??= outgoing;
    clearInterval(timer);
    for (const attempt of attempts) if (attempt !== first) attempt.destroy();
  }

  return new Promise(function startAttempt(resolve, reject) {
    const outgoing = createRequest();
    attempts.push(outgoing);
    outgoing.on('socket', (socket) => {
      socket.once('connect', () => select(outgoing));
      if (socket.connecting) timer ??= setInterval(() => pendingLookups < LOOKUP_THREADS && startAttempt(resolve, reject), CONNECT_INTERVAL_MS);
    });
    outgoing.on('error', (error) => {
      select(outgoing);
      if (outgoing === first) reject(error);
    });
    outgoing.on('timeout', () => outgoing.destroy(new Error('timed out'))).on('response', resolve).end(body);
  });
}

function lookup(host, options, callback) {
  pendingLookups += 1;
  dns.lookup(host, options, (...result) => {
    pendingLookups -= 1;
    callback(...result);
  });
}

function errorMessage(status, content) {
  try {
    const { error, details = [] } = JSON.parse(content);
    if (error) return [error, ...details].join('; ').slice(0, MAX_ERROR_CHARACTERS);
  } catch {
    // the response comes from a proxy
  }
  return `the control plane responded with status ${status}`;
}

module.exports = { ATTRIBUTES_HEADER, defineGlobal, emit };
