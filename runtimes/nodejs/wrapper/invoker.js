'use strict';
// Runs the handler with a timeout.
//
// When an async handler times out, the wrapper responds and fires its signal. The watchdog interrupts a handler that
// blocks the event loop. A handler that has not ended shortly after its timeout is stuck. The instance then rejects new
// invocations, drains the others and exits.
//
// A queued invocation starts only if its client is still connected. While a handler blocks the event loop, new requests
// and disconnects go unnoticed.

const { AsyncLocalStorage } = require('node:async_hooks');
const failures = require('./call_failures');
const { now } = require('./context');
const printedLines = require('./printed_lines');
const { outcomeOf, resultFromResponse } = require('./results');
const { Suspects } = require('./crashes');
const { Watchdog } = require('./watchdog');

const BLOCKING_THRESHOLD_MS = 100; // blocking the event loop for this long may outlast other clients
const IDLE_TICKS = 5; // ticks without a new request until all are known; each tick accepts one connection
const GRACE_MS = 500; // how long a handler may run after its timeout before it counts as stuck
const TIMEOUT_RESPONSE_MS = 5000; // how long the watchdog leaves a timeout response undisturbed
const OPENTELEMETRY = Symbol.for('opentelemetry.js.api.1'); // where every copy of the API registers the SDK
const TRACE_GETTER = { get: (trace, name) => trace[name], keys: Object.keys };

class Invoker {
  #handler;
  #timeoutMs;
  #maxConcurrency;
  #onStuck;
  #isLegacy;
  #watchdog;
  #suspects = new Suspects();
  crashedCount = [...this.#suspects.slotsByDigest.values()].flat().length; // invocations that ended with earlier processes
  #running = new Set(); // in start order, which is deadline order unless some have early deadlines
  #earlyDeadlines = 0; // running invocations whose event deadline precedes the function's timeout
  #waiting = new Set();
  #polling = false; // no invocation starts while this is true
  #idleTicks = 0;
  #current = new AsyncLocalStorage();

  constructor(handler, { timeoutSeconds, maxConcurrency, handlerEvent }, onStuck) {
    this.#handler = handler;
    this.#timeoutMs = timeoutSeconds * 1000;
    this.#maxConcurrency = maxConcurrency;
    this.#onStuck = onStuck;
    this.#isLegacy = handlerEvent === 'mixed';
    this.#watchdog = new Watchdog(this.#timeoutMs, GRACE_MS, () => this.#afterInterruption());
  }

  /** Start the watchdog, which interrupts handlers that never return. */
  watch() {
    this.#watchdog.start();
  }

  /** Return the invocation that started the current code, even if it has ended. Undefined outside of any. */
  current() {
    return this.#current.getStore();
  }

  /** Fail an invocation with this error unless it ends soon. Outside the wrapper, the error would crash the program. */
  expectEnd(call, error) {
    if (!this.#running.has(call)) return;
    setTimeout(() => this.#end(call, { failure: failures.fromError(error) }), GRACE_MS).unref();
  }

  /**
   * Run the handler and call `done` once with { result, failure, seconds }. The result is a JSON string. `withinMs` is
   * the time until the event's deadline. `caller` is the request, which is destroyed when the client disconnects.
   */
  call(event, context, withinMs, caller, done) {
    const startedAt = now();
    const eventDeadline = startedAt + withinMs;
    const call = { event, context, caller, done, startedAt, eventDeadline, due: 0, hasEarlyDeadline: false, timer: null, slot: null, unfinishedLines: null };
    if (this.#suspects.slotsByDigest.size) this.#beginIsolated(call);
    else this.#begin(call);
  }

  async #beginIsolated(call) {
    await this.#suspects.isolate(call, this.#running);
    if (call.eventDeadline <= now()) complete(call, { failure: failures.pastDeadline() });
    else if (call.caller.destroyed) complete(call, { failure: failures.clientDisconnected() });
    else this.#begin(call);
  }

  /** Run the handler, or queue the invocation until a slot is free. */
  #begin(call) {
    if (this.#running.size < this.#maxConcurrency && !this.#polling) {
      this.#run(call);
      return;
    }
    this.#waiting.add(call);
    this.#idleTicks = 0;
    call.timer = setTimeout(() => {
      this.#waiting.delete(call);
      complete(call, { failure: failures.saturated(this.#maxConcurrency) });
    }, Math.min(this.#timeoutMs, call.eventDeadline - now()));
  }

  /** Start queued invocations while slots are free, unless one of them blocks the event loop. */
  #beginWaiting() {
    for (const call of this.#waiting) {
      if (this.#running.size >= this.#maxConcurrency || this.#polling) return;
      this.#waiting.delete(call);
      clearTimeout(call.timer);
      call.timer = null;
      if (call.caller.destroyed) complete(call, { failure: failures.clientDisconnected() });
      else this.#run(call);
    }
  }

  /** Start no invocation until the event loop has processed all pending requests and disconnects. */
  #pollConnections() {
    if (this.#polling) return;
    this.#polling = true;
    this.#idleTicks = 0;
    const tick = () => {
      this.#idleTicks += 1;
      this.#polling = this.#idleTicks < IDLE_TICKS;
      if (this.#polling) setImmediate(tick);
      else this.#beginWaiting();
    };
    setImmediate(tick);
  }

  #run(call) {
    call.startedAt = now();
    call.hasEarlyDeadline = call.eventDeadline < call.startedAt + this.#timeoutMs;
    call.due = call.hasEarlyDeadline ? call.eventDeadline : call.startedAt + this.#timeoutMs;
    call.context.endAt(call.due);
    this.#running.add(call);
    this.#suspects.track(this.#running);
    if (call.hasEarlyDeadline) this.#earlyDeadlines += 1;
    this.#reportDeadline();
    if (call.hasEarlyDeadline) this.#watchdog.checkNow();
    let value;
    try {
      value = this.#current.run(call, joinTrace, call.context.trace, () => this.#handler.call(call.event, call.context));
    } catch (error) {
      this.#end(call, { failure: failures.fromError(error) });
      return;
    }
    if (isResponse(value)) value = resultFromResponse(value);
    if (typeof value?.then !== 'function') {
      this.#end(call, outcomeOf(value, this.#isLegacy));
      return;
    }
    const returned = now();
    if (returned - call.startedAt > BLOCKING_THRESHOLD_MS) this.#pollConnections();
    call.timer = setTimeout(() => this.#onTimeout(call), call.due - returned);
    const end = (result) => this.#end(call, outcomeOf(result, this.#isLegacy));
    const fail = (error) => this.#end(call, { failure: failures.fromError(error) });
    value.then((result) => (isResponse(result) ? resultFromResponse(result).then(end, fail) : end(result)), fail);
  }

  /**
   * Respond if that has not happened yet, and release the slot. Called when the handler ends, even after its timeout.
   */
  #end(call, outcome) {
    if (!this.#remove(call)) return;
    this.#reportDeadline();
    const ended = now();
    const blockedEventLoop = call.timer === null && ended - call.startedAt > BLOCKING_THRESHOLD_MS;
    complete(call, ended <= call.due ? outcome : this.#timedOut(call), ended - call.startedAt);
    if (blockedEventLoop || this.#waiting.size) this.#pollConnections();
  }

  #remove(call) {
    if (!this.#running.delete(call)) return false;
    if (call.hasEarlyDeadline) this.#earlyDeadlines -= 1;
    this.#suspects.release(call);
    return true;
  }

  #onTimeout(call) {
    this.#respondWithTimeout(call);
    this.#watchdog.deadline = now(); // the signal's listeners are the handler's code
    call.context.abort(new DOMException('the invocation timed out', 'TimeoutError'));
    this.#reportDeadline();
    call.timer = setTimeout(() => this.#checkStopped(call), call.context.isEventStream ? this.#timeoutMs : GRACE_MS);
  }

  /** The handler of a closed event stream may stop only at its next event. Such handlers may hold half of the slots. */
  #checkStopped(call) {
    if (!this.#running.has(call)) return;
    const closedCount = [...this.#running].filter(({ context }) => context.isEventStream).length;
    if (!call.context.isEventStream || 2 * closedCount >= this.#maxConcurrency) this.#onStuck();
  }

  /** Handle an interruption by the watchdog. Invocations that are past their deadline will never end. */
  #afterInterruption() {
    const time = now();
    for (const call of this.#running) {
      if (call.due > time) continue;
      this.#respondWithTimeout(call);
      this.#remove(call);
    }
    this.#reportDeadline();
    this.#onStuck();
  }

  /** Send a timeout response. Postpone the watchdog first, or it could interrupt this on a throttled CPU. */
  #respondWithTimeout(call) {
    this.#watchdog.deadline = now() + TIMEOUT_RESPONSE_MS;
    complete(call, this.#timedOut(call));
  }

  #timedOut(call) {
    if (!call.hasEarlyDeadline) return { failure: failures.timedOut(this.#timeoutMs / 1000) };
    const seconds = Math.max(0, call.due - call.startedAt) / 1000;
    return { failure: failures.timedOut(seconds, "the event's metadata.deadlineAt") };
  }

  /** Set the next deadline of the watchdog. */
  #reportDeadline() {
    if (this.#running.size === 0) {
      this.#watchdog.deadline = Infinity;
      return;
    }
    let first = Infinity;
    for (const call of this.#running) {
      if (call.done === null) continue;
      first = Math.min(first, call.due);
      if (this.#earlyDeadlines === 0) break;
    }
    this.#watchdog.deadline = first;
  }
}

/** Run a handler with its span as the parent of the spans of the function's own OpenTelemetry SDK. */
function joinTrace(trace, run) {
  const api = globalThis[OPENTELEMETRY];
  if (!api?.context || !api.propagation) return run();
  return api.context.with(api.propagation.extract(api.context.active(), trace, TRACE_GETTER), run);
}

/** Return whether a value is a Response of any fetch library: naming the global class would load all of fetch. */
function isResponse(value) {
  return typeof value?.arrayBuffer === 'function' && Number.isInteger(value.status);
}

function complete(call, outcome, elapsedMs = now() - call.startedAt) {
  if (call.timer !== null) clearTimeout(call.timer);
  if (call.unfinishedLines) printedLines.end(call);
  const { done } = call;
  call.done = null;
  outcome.seconds = elapsedMs / 1000;
  done?.(outcome);
}

module.exports = { Invoker };
