'use strict';
// The invocation context that handlers receive, and the IDs for log lines.

const { logger } = require('./logs');
const { emit } = require('./publishing');

const TRACEPARENT = /^(?!ff)[0-9a-f]{2}-(?!0{32})([0-9a-f]{32})-(?!0{16})([0-9a-f]{16})-([0-9a-f]{2})(?:(?<!^00.{53})-[\x21-\x7e]*)?$/;
const TRACESTATE = /^[\t\x20-\x7e]{0,512}$/; // W3C requires 512 characters; longer values are dropped
const CORRELATION = /^[\x21-\x7e]{1,256}$/;

/** The second argument of `handler(event, context)`. */
class Context {
  #deadline = Infinity;
  #abort = null;
  #logger = null;

  constructor(settings, envelope, fields) {
    this.event = envelope; // the event's context attributes
    this.functionName = settings.functionName;
    this.functionNamespace = settings.functionNamespace;
    this.thirdPartyId = settings.thirdPartyId;
    this.parserId = settings.parserId;
    this.invocationId = fields.invocationId; // unique per invocation, even for a redelivery
    this.correlationId = fields.correlationId; // shared by everything that one event causes
    // W3C trace context, { traceparent, traceId, spanId, flags, tracestate }. It identifies the handler's span if
    // tracing is enabled, and the sender's span otherwise.
    this.trace = fields.trace;
    this.recording = undefined; // the invocation's spans; undefined if it is not sampled
    this.metadata = fields.metadata; // from an invocation event: retryCount, deadlineAt, ...; else empty
    this.coldStart = fields.coldStart;
    this.contextId = fields.contextId; // the scheduler's, if the reply must contain it; else empty
  }

  /** How much time the handler has left, in seconds; never negative. */
  remainingSeconds() {
    return Math.max(0, (this.#deadline - now()) / 1000);
  }

  /** `emit(type, data, attributes)` publishes an event, and resolves to its ID once it is stored. It can be destructured. */
  get emit() {
    return (type, data, attributes) => emit(type, data, attributes, this.emitOptions());
  }

  /** Return the attributes that link a published event to this invocation, and the signal. For the wrapper only. */
  emitOptions() {
    const { correlationId: correlationid, event, trace: { traceparent, tracestate } } = this;
    const { hops, lambdachain } = event.extensions;
    const attributes = { correlationid, causationid: event.id, hops, lambdachain, traceparent, tracestate };
    return { inherited: Object.fromEntries(Object.entries(attributes).filter(([, value]) => value)), signal: this.signal };
  }

  /** Alias of `invocationId`. The members up to `signal` provide AWS Lambda compatibility. */
  get awsRequestId() {
    return this.invocationId;
  }

  get functionVersion() {
    return '$LATEST';
  }

  /** The region and the account are placeholders. */
  get invokedFunctionArn() {
    return `arn:aws:lambda:local:000000000000:function:${this.functionName}`;
  }

  /** A string, as on AWS. It is 128 if the container has no limit. */
  get memoryLimitInMB() {
    const limit = process.constrainedMemory();
    return String(limit > 0 && limit < 2 ** 50 ? Math.floor(limit / 2 ** 20) : 128);
  }

  get logGroupName() {
    return `/aws/lambda/${this.functionName}`;
  }

  get logStreamName() {
    return process.env.HOSTNAME ?? this.functionName;
  }

  get tenantId() {
    return undefined;
  }

  getRemainingTimeInMillis() {
    return this.remainingSeconds() * 1000;
  }

  /** An AbortSignal that fires on timeout. Pass it to fetch and timers. */
  get signal() {
    this.#abort ??= new AbortController();
    return this.#abort.signal;
  }

  /** Writes JSON lines with the invocation's IDs. debug, info, warning and error accept a message and fields. */
  get logger() {
    this.#logger ??= logger('function', this);
    return this.#logger;
  }

  /** Set the deadline, on the clock of now(). For the invoker only. */
  endAt(deadline) {
    this.#deadline = deadline;
  }

  /** Fire the signal; for the invoker. */
  abort(reason) {
    this.#abort?.abort(reason);
  }
}

/** Milliseconds on the clock that all threads of the process share, without process.hrtime's array. */
function now() {
  return CLOCK_ORIGIN + performance.now();
}

const [startSeconds, startNanoseconds] = process.hrtime();
const CLOCK_ORIGIN = startSeconds * 1000 + startNanoseconds / 1e6 - performance.now();

const NO_TRACE = Object.freeze({ traceparent: '', traceId: '', spanId: '', flags: '', tracestate: '' });

/** Return the trace context of the first carrier with a well-formed traceparent, or an empty trace. */
function parseTrace(...carriers) {
  for (const { traceparent, tracestate = '' } of carriers) {
    const match = traceparent && TRACEPARENT.exec(traceparent);
    if (!match) continue;
    const [, traceId, spanId, flags] = match;
    return { traceparent, traceId, spanId, flags, tracestate: TRACESTATE.test(tracestate) ? tracestate : '' };
  }
  return NO_TRACE;
}

/** Return the first candidate that is safe in a header and a log line, or undefined. */
function correlationId(...candidates) {
  return candidates.find((text) => text && CORRELATION.test(text));
}

module.exports = { Context, correlationId, now, parseTrace };
