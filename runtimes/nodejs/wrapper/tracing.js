'use strict';
// Spans of calls, sent over OTLP. Loaded only where an endpoint is set.
//
// A sampled call is `receive_cloudevent`, and below it `parse_event`, `handler_execution` and `build_response`. What
// a collector does not take is dropped: no call waits for it or fails. Variables, limits and names are the Python
// wrapper's (runtimes/python/wrapper/tracing.py), which says where they are from.

const { randomBytes } = require('node:crypto');
const { DIRECT_SOURCE } = require('./events');
const logs = require('./logs');

const BATCH_MS = 1000; // how long the first call of a batch waits for others
const BATCH_CALLS = 128; // making the JSON of one holds up other calls for about a millisecond
const MAX_CALLS = 2048; // calls that wait to be sent; further ones are dropped
const SEND_MS = 5000; // how long a collector may be silent
const MAX_CHARACTERS = 128; // of each attribute of an event; of an error's text twice as many

const [INTERNAL, SERVER, ERROR] = [',"kind":1', 2, 2];

/** The spans of one sampled call; times are milliseconds on the clock of performance.now(). */
class Recording {
  handlerMs = 0; // how long the handler ran; 0: it was not called
  error = null;

  constructor(tracer, context, spanId, parentId, received) {
    this.tracer = tracer;
    this.trace = context.trace;
    this.attributes = described(context);
    this.spanId = spanId;
    this.parentId = parentId;
    this.received = received;
    this.parsed = performance.now();
  }

  /** Note how the call went, as soon as that is known. */
  record({ failure, seconds }) {
    this.handled = performance.now();
    if (failure?.status !== 503) this.handlerMs = seconds * 1000; // for want of a place, after a wait
    if (failure) this.error = { type: failure.kind, message: beginning(failure.message, 2 * MAX_CHARACTERS) };
  }

  /** Hand over what is recorded: the reply is made. */
  finish() {
    this.answered = performance.now();
    this.tracer.take(this);
  }
}

/** Takes calls and sends them in batches. */
class Tracer {
  #received = 0;
  #waiting = [];
  #timer = null;
  #sending = null;
  #closing = false;
  #failing = false;

  constructor(url, headers, resource, sampler) {
    Object.assign(this, { url, headers, resource: attributesOf(resource), sampler });
  }

  /** Note that a request has come; what is made of it begins before anything else runs. */
  receive() {
    this.#received = performance.now();
  }

  /** Give a call its place in its trace: what the handler hands on is its own span. */
  begin(context) {
    const before = context.trace;
    const traceId = before.traceId || newId(32);
    const sampled = wants(this.sampler, before, traceId);
    const [spanId, flags] = [newId(16), sampled ? '01' : '00'];
    const traceparent = `00-${traceId}-${spanId}-${flags}`;
    context.trace = { traceparent, traceId, spanId, flags, tracestate: before.tracestate };
    if (sampled) context.recording = new Recording(this, context, newId(16), before.spanId, this.#received);
  }

  /** Let a call wait for others, unless too many do. */
  take(recording) {
    if (this.#waiting.length < MAX_CALLS) this.#waiting.push(recording);
    if (this.#waiting.length >= BATCH_CALLS) this.#flush();
    else this.#flushLater();
  }

  /** Send what waits, for at most this long. */
  close(seconds) {
    this.#closing = true;
    return Promise.race([this.#flush(), new Promise((resolve) => setTimeout(resolve, seconds * 1000))]);
  }

  #flushLater() {
    this.#timer ??= setTimeout(() => this.#flush(), BATCH_MS).unref();
  }

  #flush() {
    clearTimeout(this.#timer);
    this.#timer = null;
    this.#sending ??= this.#sendWaiting();
    return this.#sending;
  }

  async #sendWaiting() {
    do await this.#send(this.#waiting.splice(0, BATCH_CALLS));
    while (this.#waiting.length >= (this.#closing ? 1 : BATCH_CALLS));
    this.#sending = null;
    if (this.#waiting.length) this.#flushLater();
  }

  async #send(calls) {
    if (!calls.length) return;
    const began = Date.now() - performance.now();
    const scope = `{"scope":{"name":"knative-lambda"},"spans":[${calls.map((call) => spansOf(call, began))}]}`;
    const resource = `{"attributes":${this.resource}}`;
    try {
      await post(this.url, this.headers, `{"resourceSpans":[{"resource":${resource},"scopeSpans":[${scope}]}]}`);
      this.#failing = false;
    } catch (error) {
      const fields = { endpoint: this.url.href, error: error.message || error.code };
      if (!this.#failing) logs.write('warning', 'wrapper', 'spans were dropped', fields);
      this.#failing = true;
    }
  }
}

function post(url, headers, body) {
  const { request } = require(url.protocol === 'https:' ? 'node:https' : 'node:http');
  return new Promise((resolve, reject) => {
    const sent = request(url, { method: 'POST', headers, timeout: SEND_MS }, (response) => {
      response.resume().on('close', resolve);
      if (response.statusCode >= 300) reject(new Error(`the collector returned ${response.statusCode}`));
    });
    sent.on('error', reject).on('timeout', () => sent.destroy(new Error('the collector is not responding')));
    sent.end(body);
  });
}

/** Return the tracer that the environment describes; null, and a line in the log, if there can be none. */
function create(env, settings) {
  const ofTraces = (name) => env[`OTEL_EXPORTER_OTLP_TRACES_${name}`] || env[`OTEL_EXPORTER_OTLP_${name}`] || '';
  const base = env.OTEL_EXPORTER_OTLP_ENDPOINT || '';
  const endpoint = env.OTEL_EXPORTER_OTLP_TRACES_ENDPOINT || `${base.replace(/\/+$/, '')}/v1/traces`;
  if (ofTraces('PROTOCOL') === 'grpc' || !/^https?:\/\//.test(endpoint) || !URL.canParse(endpoint)) {
    const message = 'span export is disabled: it requires OTLP over HTTP and an http(s) URL';
    logs.write('warning', 'wrapper', message, { endpoint });
    return null;
  }
  const headers = { ...pairs(ofTraces('HEADERS')), 'Content-Type': 'application/json' };
  return new Tracer(new URL(endpoint), headers, resourceOf(env, settings), samplerOf(env));
}

/** Return the sampler; what is not understood counts as not said, as the specification has it. */
function samplerOf(env) {
  const name = env.OTEL_TRACES_SAMPLER || 'parentbased_always_on';
  const base = name.replace(/^parentbased_/, '');
  const share = Number(env.OTEL_TRACES_SAMPLER_ARG || 1);
  const shares = { always_off: 0, traceidratio: Number.isNaN(share) ? 1 : share };
  return { follows: base !== name, share: shares[base] ?? 1 };
}

/** Say whether a call is sampled that came with this trace and is in the trace of that id. */
function wants({ follows, share }, trace, traceId) {
  if (trace.traceId && follows) return (parseInt(trace.flags, 16) & 1) === 1;
  return parseInt(traceId.slice(16), 16) < share * 2 ** 64;
}

function resourceOf(env, { functionName, functionNamespace, thirdPartyId, parserId }) {
  const known = {
    'service.name': functionName,
    'service.version': env.K_REVISION,
    'k8s.namespace.name': functionNamespace,
    'host.name': env.HOSTNAME,
    'lambda.function': `${thirdPartyId}/${parserId}`,
    ...pairs(env.OTEL_RESOURCE_ATTRIBUTES || ''),
  };
  if (env.OTEL_SERVICE_NAME) known['service.name'] = env.OTEL_SERVICE_NAME;
  return Object.fromEntries(Object.entries(known).filter(([, value]) => value));
}

/** Return `a=1,b=2` as an object; values are percent-encoded. */
function pairs(text) {
  const found = text.split(',').map((part) => /^\s*([^=]+?)\s*=\s*(.*?)\s*$/.exec(part));
  return Object.fromEntries(found.filter(Boolean).map(([, name, value]) => [name, unquote(value)]));
}

function unquote(value) {
  try {
    return decodeURIComponent(value);
  } catch {
    return value;
  }
}

function described({ event, correlationId, invocationId, coldStart }) {
  return {
    'ce.type': beginning(event.type),
    'ce.source': beginning(event.source),
    'ce.id': beginning(event.id),
    'correlation.id': beginning(correlationId),
    'faas.trigger': event.source === DIRECT_SOURCE ? 'http' : 'pubsub',
    'faas.invocation_id': beginning(invocationId),
    'faas.coldstart': coldStart,
  };
}

/** Return so much of a text, without half characters, which a collector would refuse the whole batch for. */
function beginning(text, length = MAX_CHARACTERS) {
  // By way of a buffer, because a slice would keep the whole text in memory.
  return text.length <= length ? text.toWellFormed() : Buffer.from(text.slice(0, length)).toString();
}

/**
 * Return the spans of a call in OTLP's JSON, parted by commas: ids in hex, whole numbers of 64 bits as text. `began` is
 * when the process's clock began, in milliseconds since 1970. Written as text, since other calls wait meanwhile.
 */
function spansOf(call, began) {
  const { trace, spanId: own, received, parsed, handled, answered, handlerMs, error } = call;
  const at = (time) => `${Math.round((began + time) * 1000)}000`;
  const span = (name, spanId, from, to, more = '', parentId = own) =>
    `{"traceId":"${trace.traceId}","spanId":"${spanId}","parentSpanId":"${parentId}"` +
    `,"traceState":${logs.quoted(trace.tracestate)},"name":"${name}"` +
    `,"startTimeUnixNano":"${at(from)}","endTimeUnixNano":"${at(to)}"${more}}`;
  const status = error ? `,"status":{"code":${ERROR},"message":${logs.quoted(error.message)}}` : '';
  const told = attributesOf(error ? { ...call.attributes, 'error.type': error.type } : call.attributes);
  const server = `,"kind":${SERVER},"attributes":${told}${status}`;
  const spans = [
    span('receive_cloudevent', own, received, answered, server, call.parentId),
    span('parse_event', newId(16), received, parsed, INTERNAL),
  ];
  if (handlerMs) {
    const from = Math.max(parsed, handled - handlerMs);
    spans.push(span('handler_execution', trace.spanId, from, handled, INTERNAL + status));
  }
  // The reply names the handler's span as its parent: without a handler it is this one.
  spans.push(span('build_response', handlerMs ? newId(16) : trace.spanId, handled, answered, INTERNAL));
  return spans.join();
}

function attributesOf(values) {
  const written = Object.entries(values).map(([key, value]) => {
    const typed = typeof value === 'boolean' ? `"boolValue":${value}` : `"stringValue":${logs.quoted(value)}`;
    return `{"key":${logs.quoted(key)},"value":{${typed}}}`;
  });
  return `[${written}]`;
}

let digits = '';
let used = 0;

/** Return random hex digits; asking the system for each id would cost more than all else of a span. */
function newId(length) {
  if (used + length > digits.length) [digits, used] = [randomBytes(4096).toString('hex'), 0];
  used += length;
  return digits.slice(used - length, used);
}

module.exports = { create };
