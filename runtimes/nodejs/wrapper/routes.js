'use strict';
// Routes requests: events on POST /, health and metrics. Anything else is a web request.

const { randomUUID } = require('node:crypto');
const { Context, correlationId, parseTrace } = require('./context');
const durable = require('./durable');
const { createVerifier } = require('./durable_calls');
const { DIRECT_SOURCE, InvalidEvent, decode, describeRejected, isForm } = require('./events');
const failures = require('./call_failures');
const { Invoker } = require('./invoker');
const logs = require('./logs');
const { CONTENT_TYPE, OPENMETRICS_CONTENT_TYPE, Metrics, memoryMb } = require('./metrics');
const { attachRejectedEvent } = require('./dead_letters');
const { watchConnections } = require('./pending_connections');
const records = require('./records');
const { containsEvents, milliseconds, buildReply } = require('./replies');
const { enforceSizeLimit } = require('./results');
const { INTERRUPTION } = require('./watchdog');

const RESERVED_PREFIX = '/_knative-lambda'; // prefixes the health and metrics paths in a web function
const HEALTH = new Set(['/health', '/healthz', '/ready', '/readyz']);
const NO_METADATA = Object.freeze({});

/** One function's routes. `handle` accepts a request and a callback for its reply, and does not throw. */
class App {
  #settings;
  invoker;
  tracer;
  recorder = null; // records the invocation history
  web = null; // handles web requests; null rejects them
  accepting = true;
  #onStuck;
  #createEvent;
  #verifier; // verifies the invocations of a durable function
  stuck = false; // a handler did not return, so the instance must be replaced

  constructor(settings, handler, onStuck, tracer = null) {
    this.#settings = settings;
    this.handler = handler;
    this.tracer = tracer;
    this.#verifier = createVerifier(settings);
    this.#onStuck = onStuck;
    this.metrics = new Metrics(settings.functionName, settings.functionNamespace);
    const message = 'a handler timed out and cannot be stopped; exiting so that the instance is replaced';
    this.invoker = new Invoker(handler, settings, () => this.#fail(message));
    this.metrics.countCrashes(this.invoker.crashedCount);
    if (handler.isApplication) this.#createEvent = require('./data_texts').restoreText;
    else this.#createEvent = settings.handlerEvent === 'mixed' ? require('./mixed_events').createEventFactory(handler.call) : dataOf;
  }

  /** Start the watchdog and the scan for pending connections. */
  watch() {
    this.invoker.watch();
    watchConnections(() => this.metrics.hasSlowInvocation());
  }

  /** Handle a request. */
  handle(request, send) {
    const { method, path } = request;
    if (path === '/' && method === 'POST' && !(this.web && isForm(request))) {
      this.#handleEvent(request, this.#settings.reportRejected ? (response) => send(attachRejectedEvent(response, request)) : send);
    } else if (!HEALTH.has(path) && path !== '/metrics') {
      // Browsers request the icon automatically. The platform requests RESERVED_PREFIX while a function changes its
      // kind.
      if (this.web && path !== '/favicon.ico' && !path.startsWith(`${RESERVED_PREFIX}/`)) this.web(request, send);
      else if (path === '/') send(errorResponse(405, `${method} / is not allowed; POST an event`, 'Allow', 'POST'));
      else send(errorResponse(404, 'path not found'));
    } else if (method !== 'GET' && method !== 'HEAD') {
      send(errorResponse(405, `${method} ${path} is not allowed`, 'Allow', 'GET, HEAD'));
    } else if (path === '/metrics') {
      send(this.#metrics(request.headers.accept ?? ''));
    } else {
      send(this.#health());
    }
  }

  /** Reject further events with 503 and report unready. Running invocations continue. */
  stopAccepting() {
    this.accepting = false;
  }

  /** Return whether an invocation started the current code. */
  isCalling() {
    return this.invoker.current() !== undefined;
  }

  /** Handle an uncaught error. Its invocation might otherwise never end. */
  uncaught(error) {
    if (error === INTERRUPTION) return;
    const invocation = this.invoker.current();
    logs.writeBackgroundError(`uncaught exception${failures.hintForError(error)}`, error, invocation?.context);
    if (invocation) this.invoker.expectEnd(invocation, error);
  }

  /** Log an unhandled rejection. Its invocation is not affected. */
  rejected(error) {
    logs.writeBackgroundError(`unhandled promise rejection${failures.hintForError(error)}`, error, this.invoker.current()?.context);
  }

  /** Mark the instance as stuck, reject new invocations and stop the server. */
  #fail(message) {
    if (this.stuck) return;
    this.stuck = true;
    this.stopAccepting();
    logs.write('error', 'wrapper', message);
    this.#onStuck();
  }

  #metrics(accept) {
    const isOpenMetrics = accept.includes('application/openmetrics-text');
    const headers = ['Content-Type', isOpenMetrics ? OPENMETRICS_CONTENT_TYPE : CONTENT_TYPE, 'Vary', 'Accept'];
    return { status: 200, headers, body: this.metrics.text(isOpenMetrics) };
  }

  #health() {
    if (this.accepting) return { status: 200, headers: ['Content-Type', 'application/json'], body: '{"status":"healthy"}' };
    return errorResponse(503, this.stuck ? 'a handler is stuck' : 'shutting down');
  }

  #handleEvent(request, send) {
    const { headers, body } = request;
    this.tracer?.receive();
    let invocation;
    try {
      invocation = decode(headers, body, randomUUID);
    } catch (error) {
      if (!(error instanceof InvalidEvent)) throw error;
      const rejected = describeRejected(headers, body, randomUUID);
      this.#reject(this.createContext(headers, rejected, false), failures.invalidRequest(error.message, error.status), send);
      return;
    }
    if (!this.accepting) {
      this.#reject(this.createContext(headers, invocation, false), failures.shuttingDown(), send);
      return;
    }
    const remainingMs = invocation.deadlineAt === undefined ? Infinity : invocation.deadlineAt - Date.now();
    if (remainingMs <= 0) {
      this.#reject(this.createContext(headers, invocation, false), failures.pastDeadline(), send);
      return;
    }
    if (!this.#verifier) {
      this.#invoke(request, invocation, remainingMs, send);
      return;
    }
    this.#verifier.isGenuine(invocation.data).then(
      (isGenuine) => {
        if (isGenuine) this.#invoke(request, invocation, remainingMs, send);
        else this.#forwardToControlPlane(this.createContext(headers, invocation, false), invocation.data, send);
      },
      ({ message }) => this.#reject(this.createContext(headers, invocation, false), failures.controlPlaneUnavailable(message), send),
    );
  }

  #invoke(request, invocation, remainingMs, send) {
    const context = this.createContext(request.headers, invocation, this.metrics.begin());
    this.invoker.call(this.#createEvent(invocation, request), context, remainingMs, request.caller, (rawOutcome) => {
      const outcome = enforceSizeLimit(context, rawOutcome);
      this.recorder?.add(request, invocation.data, context, outcome);
      this.measure(context, this.#verifier ? durable.readRunOutcome(outcome) : outcome);
      this.#respond(context, outcome, send);
    });
  }

  /** Record the end of an invocation in the metrics and in its span, so that the two agree. */
  measure({ recording, trace: { traceId, flags } }, outcome, http) {
    recording?.record(outcome, http);
    const sampled = traceId && parseInt(flags, 16) & 1 ? traceId : '';
    this.metrics.end(outcome.seconds, outcome.failure?.kind, sampled);
  }

  /** Forward an event for a durable function to the control plane. */
  #forwardToControlPlane(context, data, send) {
    const response = durable.forwardToControlPlane(context, data);
    if (!response) {
      this.#reject(context, failures.invalidRequest(durable.DIRECT_INVOCATION_ERROR), send);
      return;
    }
    context.recording?.record({ seconds: 0 });
    context.recording?.finish();
    send(response);
  }

  /** Create an invocation's context and start its spans. */
  createContext(headers, invocation, coldStart) {
    const { envelope } = invocation;
    const { correlationid } = envelope.extensions;
    const context = new Context(this.#settings, envelope, {
      invocationId: invocation.invocationId ?? randomUUID(),
      correlationId:
        correlationId(headers['x-correlation-id'], correlationid, invocation.correlationId, envelope.id) ?? randomUUID(),
      trace: parseTrace(headers, envelope.extensions, invocation),
      metadata: invocation.metadata ?? NO_METADATA,
      coldStart,
      contextId: this.#settings.reportContext ? contextIdOf(invocation.data) : '',
    });
    this.tracer?.begin(context);
    return context;
  }

  #reject(context, failure, send) {
    this.metrics.error(failure.kind);
    context.recording?.record({ failure, seconds: 0 });
    this.#respond(context, { failure, seconds: 0 }, send);
  }

  #respond(context, outcome, send) {
    const recorded = logOutcome(context, outcome);
    const response = buildReply(context, outcome, memoryMb(), this.#settings, this.handler.isApplication);
    context.recording?.finish();
    if (recorded) recorded.then(() => send(response));
    else send(response);
  }
}

/** Return the handler's first argument. Missing data becomes {}, so that `event.name` never throws. */
function dataOf({ data = {} }) {
  return data;
}

function contextIdOf(data) {
  return typeof data?.contextId === 'string' ? data.contextId : '';
}

/**
 * Write an invocation's last log line, and record it. `http` holds the method, path and status of a web request. For a
 * failure, it may return a promise for which the response must wait.
 */
function logOutcome(context, { failure, result, seconds }, http) {
  const duration_ms = milliseconds(seconds);
  if (failure) {
    const fields = { duration_ms, error_code: failure.code, error: failure.message };
    if (http) fields.http = http;
    if (failure.stack) fields.stack = failure.stack;
    logs.write('error', 'wrapper', 'the event was not handled', fields, context);
  } else {
    if (context.event.source === DIRECT_SOURCE && result && containsEvents(result)) warnAboutUnpublishedEvent();
    logs.writeSuccess(context, duration_ms, http);
  }
  return records.sender?.add(context, duration_ms, failure, http);
}

let hasWarned = false;

/** Warn once. The caller may be the event's intended receiver. */
function warnAboutUnpublishedEvent() {
  if (!hasWarned) logs.write('warning', 'wrapper', 'the return value looks like an event, but a response to an HTTP request is not published; use `emit`');
  hasWarned = true;
}

function errorResponse(status, message, ...headers) {
  return { status, headers: ['Content-Type', 'application/json', ...headers], body: JSON.stringify({ error: message }) };
}

module.exports = { App, HEALTH, RESERVED_PREFIX, logOutcome, errorResponse };
