'use strict';
// Exports invocation spans over OTLP. Loaded only if an endpoint is set.
//
// A sampled invocation has the span `receive_cloudevent` with the children `parse_event`, `handler_execution` and
// `build_response`. Spans that the collector does not accept are dropped, so exporting never delays or fails an
// invocation. runtimes/python/wrapper/tracing.py explains the variables, limits and names.

const { randomBytes } = require('node:crypto');
const { DIRECT_SOURCE } = require('./events');
const logs = require('./logs');

const BATCH_MS = 1000; // the longest wait for a batch to fill
const BATCH_SIZE = 128; // serializing a batch blocks the event loop for about a millisecond
const MAX_QUEUE_SIZE = 2048; // further invocations are dropped
const SEND_MS = 5000; // timeout for a request to the collector
const MAX_CHARACTERS = 128; // per event attribute; an error message may be twice as long

const [INTERNAL, SERVER, ERROR] = [',"kind":1', 2, 2];

/** The spans of one sampled invocation. Times are milliseconds on the clock of performance.now(). */
class Recording {
  handlerMs = 0; // how long the handler ran; 0: it was not called
  error = null;

  constructor(tracer, context, spanId, parentId, received) {
    this.tracer = tracer;
    this.trace = context.trace;
    this.attributes = spanAttributes(context);
    this.spanId = spanId;
    this.parentId = parentId;
    this.received = received;
    this.parsed = performance.now();
  }

  /** Store the invocation's outcome as soon as it is known. `http` describes a web request. */
  record({ failure, seconds }, http) {
    if (http) {
      this.attributes['http.request.method'] = http.method;
      this.attributes['url.path'] = truncate(http.path);
      this.attributes['http.response.status_code'] = http.status;
    }
    this.handled = performance.now();
    if (failure?.status !== 503) this.handlerMs = seconds * 1000; // a 503 only waited for a slot
    if (failure) this.error = { type: failure.kind, message: truncate(failure.message, 2 * MAX_CHARACTERS) };
  }

  /** Queue the spans for export after the reply is built. */
  finish() {
    this.responded = performance.now();
    this.tracer.enqueue(this);
  }
}

/** Queues recordings and exports them in batches. */
class Tracer {
  #received = 0;
  #queue = [];
  #timer = null;
  #sending = null;
  #closing = false;
  #failing = false;

  constructor(url, headers, resource, sampler) {
    Object.assign(this, { url, headers, resource: attributesOf(resource), sampler });
  }

  /** Store a request's arrival time. `begin` reads it before any other request can run. */
  receive() {
    this.#received = performance.now();
  }

  /** Assign an invocation its trace context. The handler propagates its own span. */
  begin(context) {
    const parent = context.trace;
    const traceId = parent.traceId || newId(32);
    const sampled = shouldSample(this.sampler, parent, traceId);
    const [spanId, flags] = [newId(16), sampled ? '01' : '00'];
    const traceparent = `00-${traceId}-${spanId}-${flags}`;
    context.trace = { traceparent, traceId, spanId, flags, tracestate: parent.tracestate };
    if (sampled) context.recording = new Recording(this, context, newId(16), parent.spanId, this.#received);
  }

  /** Queue a recording, unless the queue is full. */
  enqueue(recording) {
    if (this.#queue.length < MAX_QUEUE_SIZE) this.#queue.push(recording);
    if (this.#queue.length >= BATCH_SIZE) this.#flush();
    else this.#flushLater();
  }

  /** Export the queued spans, waiting at most this long. */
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
    this.#sending ??= this.#sendQueued();
    return this.#sending;
  }

  async #sendQueued() {
    do await this.#send(this.#queue.splice(0, BATCH_SIZE));
    while (this.#queue.length >= (this.#closing ? 1 : BATCH_SIZE));
    this.#sending = null;
    if (this.#queue.length) this.#flushLater();
  }

  async #send(recordings) {
    if (!recordings.length) return;
    const clockOrigin = Date.now() - performance.now();
    const scope = `{"scope":{"name":"knative-lambda"},"spans":[${recordings.map((recording) => spansOf(recording, clockOrigin))}]}`;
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

/** Return the tracer that the environment configures. If the configuration is unsupported, log it and return null. */
function create(env, settings) {
  const exporterVariable = (name) => env[`OTEL_EXPORTER_OTLP_TRACES_${name}`] || env[`OTEL_EXPORTER_OTLP_${name}`] || '';
  const base = env.OTEL_EXPORTER_OTLP_ENDPOINT || '';
  const endpoint = env.OTEL_EXPORTER_OTLP_TRACES_ENDPOINT || `${base.replace(/\/+$/, '')}/v1/traces`;
  if (exporterVariable('PROTOCOL') === 'grpc' || !/^https?:\/\//.test(endpoint) || !URL.canParse(endpoint)) {
    const message = 'span export is disabled: it requires OTLP over HTTP and an http(s) URL';
    logs.write('warning', 'wrapper', message, { endpoint });
    return null;
  }
  const headers = { ...parsePairs(exporterVariable('HEADERS')), 'Content-Type': 'application/json' };
  return new Tracer(new URL(endpoint), headers, resourceOf(env, settings), samplerOf(env));
}

/** Return the sampler. Unrecognised values count as unset, as the specification requires. */
function samplerOf(env) {
  const name = env.OTEL_TRACES_SAMPLER || 'parentbased_always_on';
  const base = name.replace(/^parentbased_/, '');
  const share = Number(env.OTEL_TRACES_SAMPLER_ARG || 1);
  const shares = { always_off: 0, traceidratio: Number.isNaN(share) ? 1 : share };
  return { follows: base !== name, share: shares[base] ?? 1 };
}

/** Return whether to sample an invocation with this incoming trace and trace ID. */
function shouldSample({ follows, share }, trace, traceId) {
  if (trace.traceId && follows) return (parseInt(trace.flags, 16) & 1) === 1;
  return parseInt(traceId.slice(16), 16) < share * 2 ** 64;
}

function resourceOf(env, { functionName, functionNamespace, thirdPartyId, parserId }) {
  const attributes = {
    'service.name': functionName,
    'service.version': env.K_REVISION,
    'k8s.namespace.name': functionNamespace,
    'host.name': env.HOSTNAME,
    'lambda.function': `${thirdPartyId}/${parserId}`,
    ...parsePairs(env.OTEL_RESOURCE_ATTRIBUTES || ''),
  };
  if (env.OTEL_SERVICE_NAME) attributes['service.name'] = env.OTEL_SERVICE_NAME;
  return Object.fromEntries(Object.entries(attributes).filter(([, value]) => value));
}

/** Return `a=1,b=2` as an object; values are percent-encoded. */
function parsePairs(text) {
  const matches = text.split(',').map((part) => /^\s*([^=]+?)\s*=\s*(.*?)\s*$/.exec(part));
  return Object.fromEntries(matches.filter(Boolean).map(([, name, value]) => [name, unquote(value)]));
}

function unquote(value) {
  try {
    return decodeURIComponent(value);
  } catch {
    return value;
  }
}

function spanAttributes({ event, correlationId, invocationId, coldStart }) {
  return {
    'ce.type': truncate(event.type),
    'ce.source': truncate(event.source),
    'ce.id': truncate(event.id),
    'correlation.id': truncate(correlationId),
    'faas.trigger': event.source === DIRECT_SOURCE ? 'http' : 'pubsub',
    'faas.invocation_id': truncate(invocationId),
    'faas.coldstart': coldStart,
  };
}

/** Truncate a string without leaving a lone surrogate, for which a collector would reject the whole batch. */
function truncate(text, length = MAX_CHARACTERS) {
  // Copy through a buffer, because a slice would keep the whole string in memory.
  return text.length <= length ? text.toWellFormed() : Buffer.from(text.slice(0, length)).toString();
}

/**
 * Return an invocation's spans as comma-separated OTLP JSON, with IDs in hex and 64-bit integers as strings.
 * `clockOrigin` is the start of the process's clock in epoch milliseconds. The JSON is concatenated for speed.
 */
function spansOf(recording, clockOrigin) {
  const { trace, spanId: rootSpanId, received, parsed, handled, responded, handlerMs, error } = recording;
  const at = (time) => `${Math.round((clockOrigin + time) * 1000)}000`;
  const span = (name, spanId, from, to, more = '', parentId = rootSpanId) =>
    `{"traceId":"${trace.traceId}","spanId":"${spanId}","parentSpanId":"${parentId}"` +
    `,"traceState":${logs.quoted(trace.tracestate)},"name":"${name}"` +
    `,"startTimeUnixNano":"${at(from)}","endTimeUnixNano":"${at(to)}"${more}}`;
  const status = error ? `,"status":{"code":${ERROR},"message":${logs.quoted(error.message)}}` : '';
  const attributes = attributesOf(error ? { ...recording.attributes, 'error.type': error.type } : recording.attributes);
  const server = `,"kind":${SERVER},"attributes":${attributes}${status}`;
  const spans = [
    span('receive_cloudevent', rootSpanId, received, responded, server, recording.parentId),
    span('parse_event', newId(16), received, parsed, INTERNAL),
  ];
  if (handlerMs) {
    const from = Math.max(parsed, handled - handlerMs);
    spans.push(span('handler_execution', trace.spanId, from, handled, INTERNAL + status));
  }
  // The reply's parent is the handler's span ID. If the handler did not run, this span uses that ID.
  spans.push(span('build_response', handlerMs ? newId(16) : trace.spanId, handled, responded, INTERNAL));
  return spans.join();
}

function attributesOf(values) {
  const encoded = Object.entries(values).map(([key, value]) => {
    if (typeof value === 'number') return `{"key":"${key}","value":{"intValue":"${value}"}}`;
    const typed = typeof value === 'boolean' ? `"boolValue":${value}` : `"stringValue":${logs.quoted(value)}`;
    return `{"key":${logs.quoted(key)},"value":{${typed}}}`;
  });
  return `[${encoded}]`;
}

let digits = '';
let used = 0;

/** Return random hex digits from a pool. A system call per ID would cost more than the rest of a span. */
function newId(length) {
  if (used + length > digits.length) [digits, used] = [randomBytes(4096).toString('hex'), 0];
  used += length;
  return digits.slice(used - length, used);
}

module.exports = { create };
