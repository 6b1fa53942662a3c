'use strict';
// Running the handler within its time.
//
// An async handler that is late is answered for and its signal fires; one that stays in a loop is ended by the
// watchdog. Either way a handler that has not ended shortly after its time is stuck: the instance then takes
// no new calls, lets the others finish and is replaced.
//
// A call that had to wait begins only if its caller is still there. While a handler holds up the event loop, calls wait
// unseen, and so do the ends of their connections.

const { AsyncLocalStorage } = require('node:async_hooks');
const failures = require('./call_failures');
const { now } = require('./context');
const { outcomeOf, unpacked } = require('./results');
const { Suspects } = require('./crashes');
const { Watchdog } = require('./watchdog');

const LONG_MS = 100; // from which on a handler that holds up the event loop may outlast the callers of others
const TURNS = 5; // of the event loop without a new call, after which it has heard of all; it accepts one connection in each
const GRACE_MS = 500; // how long after its time a handler may still end without being taken for stuck
const ANSWER_MS = 5000; // how long the watchdog leaves the answer for a late handler alone

class Invoker {
  #handler;
  #timeoutMs;
  #maxConcurrency;
  #onStuck;
  #older;
  #watchdog;
  #suspects = new Suspects();
  #running = new Set(); // in the order in which they began, which is that of their deadlines unless some are hurried
  #hurried = 0; // calls among them whose event has a deadline of its own, before that of the function's time
  #waiting = new Set();
  #hearing = false; // no call begins now
  #quietTurns = 0;
  #current = new AsyncLocalStorage();

  constructor(handler, { timeoutSeconds, maxConcurrency, handlerEvent }, onStuck) {
    this.#handler = handler;
    this.#timeoutMs = timeoutSeconds * 1000;
    this.#maxConcurrency = maxConcurrency;
    this.#onStuck = onStuck;
    this.#older = handlerEvent === 'mixed';
    this.#watchdog = new Watchdog(this.#timeoutMs, GRACE_MS, () => this.#afterInterruption());
  }

  /** Start what ends handlers that never return. */
  watch() {
    this.#watchdog.start();
  }

  /** Return the call that what runs now was begun by, be it over or not; undefined outside of any. */
  current() {
    return this.#current.getStore();
  }

  /** End a call with this error unless it ends soon: at home the error would have ended the program. */
  expectEnd(call, error) {
    if (!this.#running.has(call)) return;
    setTimeout(() => this.#end(call, { failure: failures.fromError(error) }), GRACE_MS).unref();
  }

  /**
   * Run the handler and call `done` once with how it ended: { result, failure, seconds }, the result as JSON text.
   * `withinMs` is the time that the event itself leaves; `caller` is the request, which is destroyed when its peer goes.
   */
  call(event, context, withinMs, caller, done) {
    const began = now();
    const latest = began + withinMs;
    const call = { event, context, caller, done, began, latest, due: 0, hurried: false, timer: null, slot: null };
    if (this.#suspects.found.size) this.#beginInTurn(call);
    else this.#begin(call);
  }

  async #beginInTurn(call) {
    await this.#suspects.turn(call, this.#running);
    if (call.latest <= now()) answer(call, { failure: failures.pastDeadline() });
    else if (call.caller.destroyed) answer(call, { failure: failures.callerGone() });
    else this.#begin(call);
  }

  /** Run the handler, or have the call wait for a place. */
  #begin(call) {
    if (this.#running.size < this.#maxConcurrency && !this.#hearing) {
      this.#run(call);
      return;
    }
    this.#waiting.add(call);
    this.#quietTurns = 0;
    call.timer = setTimeout(() => {
      this.#waiting.delete(call);
      answer(call, { failure: failures.saturated(this.#maxConcurrency) });
    }, Math.min(this.#timeoutMs, call.latest - now()));
  }

  /** Begin the calls that wait, as far as there are places, unless one of them holds up the event loop. */
  #beginWaiting() {
    for (const call of this.#waiting) {
      if (this.#running.size >= this.#maxConcurrency || this.#hearing) return;
      this.#waiting.delete(call);
      clearTimeout(call.timer);
      call.timer = null;
      if (call.caller.destroyed) answer(call, { failure: failures.callerGone() });
      else this.#run(call);
    }
  }

  /** Begin no call until the event loop has heard of all that came, and of callers that have gone. */
  #hear() {
    if (this.#hearing) return;
    this.#hearing = true;
    this.#quietTurns = 0;
    const turn = () => {
      this.#quietTurns += 1;
      this.#hearing = this.#quietTurns < TURNS;
      if (this.#hearing) setImmediate(turn);
      else this.#beginWaiting();
    };
    setImmediate(turn);
  }

  #run(call) {
    call.began = now();
    call.hurried = call.latest < call.began + this.#timeoutMs;
    call.due = call.hurried ? call.latest : call.began + this.#timeoutMs;
    call.context.endAt(call.due);
    this.#running.add(call);
    this.#suspects.note(this.#running);
    if (call.hurried) this.#hurried += 1;
    this.#reportDeadline();
    if (call.hurried) this.#watchdog.look();
    let value;
    try {
      value = this.#current.run(call, () => this.#handler.call(call.event, call.context));
    } catch (error) {
      this.#end(call, { failure: failures.fromError(error) });
      return;
    }
    if (isResponse(value)) value = unpacked(value);
    if (typeof value?.then !== 'function') {
      this.#end(call, outcomeOf(value, this.#older));
      return;
    }
    const returned = now();
    if (returned - call.began > LONG_MS) this.#hear();
    call.timer = setTimeout(() => this.#late(call), call.due - returned);
    const end = (result) => this.#end(call, outcomeOf(result, this.#older));
    const fail = (error) => this.#end(call, { failure: failures.fromError(error) });
    value.then((result) => (isResponse(result) ? unpacked(result).then(end, fail) : end(result)), fail);
  }

  /** The handler has ended, in time or not: answer unless that is done, and give its place to the next. */
  #end(call, outcome) {
    if (!this.#remove(call)) return;
    this.#reportDeadline();
    const ended = now();
    const heldUp = call.timer === null && ended - call.began > LONG_MS;
    answer(call, ended <= call.due ? outcome : this.#timedOut(call), ended - call.began);
    if (heldUp || this.#waiting.size) this.#hear();
  }

  #remove(call) {
    if (!this.#running.delete(call)) return false;
    if (call.hurried) this.#hurried -= 1;
    this.#suspects.release(call);
    return true;
  }

  #late(call) {
    this.#answerFor(call);
    this.#watchdog.deadline = now(); // the signal's listeners are the handler's code
    call.context.abort(new DOMException('the invocation timed out', 'TimeoutError'));
    this.#reportDeadline();
    call.timer = setTimeout(() => this.#running.has(call) && this.#onStuck(), GRACE_MS);
  }

  /** Code was interrupted at any place; calls that are over their time will never end. */
  #afterInterruption() {
    const time = now();
    for (const call of this.#running) {
      if (call.due > time) continue;
      this.#answerFor(call);
      this.#remove(call);
    }
    this.#reportDeadline();
    this.#onStuck();
  }

  /** Answer for a late handler. On a throttled CPU the watchdog would cut that off, and the caller would hear nothing. */
  #answerFor(call) {
    this.#watchdog.deadline = now() + ANSWER_MS;
    answer(call, this.#timedOut(call));
  }

  #timedOut(call) {
    if (!call.hurried) return { failure: failures.timedOut(this.#timeoutMs / 1000) };
    const seconds = Math.max(0, call.due - call.began) / 1000;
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
      if (this.#hurried === 0) break;
    }
    this.#watchdog.deadline = first;
  }
}

/** Return whether a value is a Response of any fetch library: naming the global class would load all of fetch. */
function isResponse(value) {
  return typeof value?.arrayBuffer === 'function' && Number.isInteger(value.status);
}

function answer(call, outcome, took = now() - call.began) {
  if (call.timer !== null) clearTimeout(call.timer);
  const { done } = call;
  call.done = null;
  outcome.seconds = took / 1000;
  done?.(outcome);
}

module.exports = { Invoker };
