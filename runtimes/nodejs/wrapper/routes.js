'use strict';
// The routes: events on POST /, health, metrics; the rest is the web. What happens between a request and its reply.

const { randomUUID } = require('node:crypto');
const { Context, correlationId, parseTrace } = require('./context');
const durable = require('./durable');
const { platformOf } = require('./durable_calls');
const { InvalidEvent, decode, described, isForm } = require('./events');
const failures = require('./call_failures');
const { Invoker } = require('./invoker');
const logs = require('./logs');
const { CONTENT_TYPE, OPEN_CONTENT_TYPE, Metrics, memoryMb } = require('./metrics');
const { withEvent } = require('./dead_letters');
const { watchConnections } = require('./pending_connections');
const { milliseconds, reply } = require('./replies');
const { deliverable } = require('./results');
const { INTERRUPTION } = require('./watchdog');

const OWN = '/_knative-lambda'; // before the paths of health and metrics in a web function
const HEALTH = new Set(['/health', '/healthz', '/ready', '/readyz']);
const NO_METADATA = Object.freeze({});

/** One function. `handle` takes a request and a callback for its reply; it does not throw. */
class App {
  #settings;
  invoker;
  tracer;
  kept = null; // what keeps a sample of the calls
  web = null; // answers requests of the web; null: they are refused
  accepting = true;
  #onStuck;
  #eventOf;
  #platform; // who calls a durable function
  stuck = false; // a handler did not end; the instance has to be replaced

  constructor(settings, handler, onStuck, tracer = null) {
    this.#settings = settings;
    this.handler = handler;
    this.tracer = tracer;
    this.#platform = platformOf(settings);
    this.#onStuck = onStuck;
    this.metrics = new Metrics(settings.functionName, settings.functionNamespace);
    const message = 'a handler timed out and cannot be stopped; exiting so that the instance is replaced';
    this.invoker = new Invoker(handler, settings, () => this.#fail(message));
    const isMixed = settings.handlerEvent === 'mixed' && !handler.isApplication;
    this.#eventOf = isMixed ? require('./mixed_events').mixedFor(handler.call) : dataOf;
  }

  /** Guard the calls from now on. */
  watch() {
    this.invoker.watch();
    watchConnections(() => this.metrics.isSlow());
  }

  /** Answer a request. */
  handle(request, send) {
    const { method, path } = request;
    if (path === '/' && method === 'POST' && !(this.web && isForm(request))) {
      this.#event(request, this.#settings.reportRefused ? (answer) => send(withEvent(answer, request)) : send);
    } else if (!HEALTH.has(path) && path !== '/metrics') {
      // Browsers ask for an icon unbidden, and the platform for OWN while a function changes its kind.
      if (this.web && path !== '/favicon.ico' && !path.startsWith(`${OWN}/`)) this.web(request, send);
      else if (path === '/') send(problem(405, `${method} / is not allowed; POST an event`, 'Allow', 'POST'));
      else send(problem(404, 'path not found'));
    } else if (method !== 'GET' && method !== 'HEAD') {
      send(problem(405, `${method} ${path} is not allowed`, 'Allow', 'GET, HEAD'));
    } else if (path === '/metrics') {
      send(this.#metrics(request.headers.accept ?? ''));
    } else {
      send(this.#health());
    }
  }

  /** Answer further events with 503 and be unready; calls that run go on. */
  stopAccepting() {
    this.accepting = false;
  }

  /** Say whether what runs now was begun by a call. */
  isCalling() {
    return this.invoker.current() !== undefined;
  }

  /** Handle an error that no code could catch: its call may wait for ever. */
  uncaught(error) {
    if (error === INTERRUPTION) return;
    const call = this.invoker.current();
    logs.writeLate('uncaught exception', error, call?.context);
    if (call) this.invoker.expectEnd(call, error);
  }

  /** Log the rejection of a promise that no code awaits; its call goes on, or is over. */
  rejected(error) {
    logs.writeLate('unhandled promise rejection', error, this.invoker.current()?.context);
  }

  /** Give up the instance: take no new calls, and have the server ended. */
  #fail(message) {
    if (this.stuck) return;
    this.stuck = true;
    this.stopAccepting();
    logs.write('error', 'wrapper', message);
    this.#onStuck();
  }

  #metrics(accept) {
    const open = accept.includes('application/openmetrics-text');
    const headers = ['Content-Type', open ? OPEN_CONTENT_TYPE : CONTENT_TYPE, 'Vary', 'Accept'];
    return { status: 200, headers, body: this.metrics.text(open) };
  }

  #health() {
    if (this.accepting) return { status: 200, headers: ['Content-Type', 'application/json'], body: '{"status":"healthy"}' };
    return problem(503, this.stuck ? 'a handler is stuck' : 'shutting down');
  }

  #event(request, send) {
    const { headers, body } = request;
    this.tracer?.receive();
    let call;
    try {
      call = decode(headers, body, randomUUID);
    } catch (error) {
      if (!(error instanceof InvalidEvent)) throw error;
      const refused = { envelope: described(headers, body, randomUUID) };
      this.#refuse(this.contextOf(headers, refused, false), failures.invalidRequest(error.message, error.status), send);
      return;
    }
    if (!this.accepting) {
      this.#refuse(this.contextOf(headers, call, false), failures.shuttingDown(), send);
      return;
    }
    const leftMs = call.deadlineAt === undefined ? Infinity : call.deadlineAt - Date.now();
    if (leftMs <= 0) {
      this.#refuse(this.contextOf(headers, call, false), failures.pastDeadline(), send);
      return;
    }
    if (!this.#platform) {
      this.#invoke(request, call, leftMs, send);
      return;
    }
    this.#platform.calls(call.data).then(
      (isItsOwn) => {
        if (isItsOwn) this.#invoke(request, call, leftMs, send);
        else this.#passOn(this.contextOf(headers, call, false), call.data, send);
      },
      ({ message }) => this.#refuse(this.contextOf(headers, call, false), failures.platformAway(message), send),
    );
  }

  #invoke(request, call, leftMs, send) {
    const context = this.contextOf(request.headers, call, this.metrics.begin());
    this.invoker.call(this.#eventOf(call), context, leftMs, request.caller, (ended) => {
      const outcome = deliverable(context, ended);
      this.kept?.add(request, call.data, context, outcome);
      this.count(context, outcome);
      this.#answer(context, outcome, send);
    });
  }

  /** Count a call out. */
  count({ trace: { traceId, flags } }, outcome) {
    const sampled = traceId && parseInt(flags, 16) & 1 ? traceId : '';
    this.metrics.end(outcome.seconds, outcome.failure?.kind, sampled);
  }

  /** Hand an event for a durable function to the platform. */
  #passOn(context, data, send) {
    const answer = durable.passedOn(context, data);
    if (!answer) {
      this.#refuse(context, failures.invalidRequest(durable.REFUSAL), send);
      return;
    }
    context.recording?.record({ seconds: 0 });
    context.recording?.finish();
    send(answer);
  }

  /** Return the context of a call, and begin its spans. */
  contextOf(headers, call, coldStart) {
    const { envelope } = call;
    const { correlationid } = envelope.extensions;
    const context = new Context(this.#settings, envelope, {
      invocationId: call.invocationId ?? randomUUID(),
      correlationId:
        correlationId(headers['x-correlation-id'], correlationid, call.correlationId, envelope.id) ?? randomUUID(),
      trace: parseTrace(headers, envelope.extensions, call),
      metadata: call.metadata ?? NO_METADATA,
      coldStart,
      contextId: this.#settings.reportContext ? contextIdOf(call.data) : '',
    });
    this.tracer?.begin(context);
    return context;
  }

  #refuse(context, failure, send) {
    this.metrics.error(failure.kind);
    this.#answer(context, { failure, seconds: 0 }, send);
  }

  #answer(context, outcome, send) {
    context.recording?.record(outcome);
    logOutcome(context, outcome);
    const answer = reply(context, outcome, memoryMb(), this.#settings.logLevel === 'debug');
    context.recording?.finish();
    send(answer);
  }
}

/** Return the first argument of the handler: no data and null are an object, so that `event.name` never fails. */
function dataOf({ data }) {
  return data ?? {};
}

function contextIdOf(data) {
  return typeof data?.contextId === 'string' ? data.contextId : '';
}

/** Write the last line of a call; `http` has method, path and status of a request of the web. */
function logOutcome(context, { failure, seconds }, http) {
  const duration_ms = milliseconds(seconds);
  if (!failure) {
    logs.writeSuccess(context, duration_ms, http);
    return;
  }
  const fields = { duration_ms, error_code: failure.code, error: failure.message };
  if (http) fields.http = http;
  if (failure.stack) fields.stack = failure.stack;
  logs.write('error', 'wrapper', 'the event was not handled', fields, context);
}

function problem(status, message, ...headers) {
  return { status, headers: ['Content-Type', 'application/json', ...headers], body: JSON.stringify({ error: message }) };
}

module.exports = { App, HEALTH, OWN, logOutcome, problem };
