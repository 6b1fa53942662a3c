'use strict';
// A sample of the calls with event and answer: people look them up, and new code is tried on them. Limits and
// format are the Python wrapper's (runtimes/python/wrapper/kept_calls.py), which gives the reasons.

const { isUtf8 } = require('node:buffer');
const logs = require('./logs');
const { milliseconds } = require('./replies');

const USUAL = 100; // calls that may be kept at once
const ODD = 20;
const REFILL_MS = 10_000; // after which one more of each sort may be kept
const CALL_BYTES = 4096; // a longer call counts as several
const MAX_BYTES = 32 * 1024; // of an event or an answer
const WAIT_MS = 1000;
const PIECE_CHARACTERS = 12_000;
const MAX_FORMS = 1000;
const LOOKED_AT = 16; // one call in so many is looked at for a new form
const HEADERS = /^(ce-|content-type|content-encoding)/;

/** Read KNATIVE_LAMBDA_CALLS: { mask, requests, secrets }; null if no calls are kept. */
function keepingFrom(env) {
  const said = JSON.parse(env.KNATIVE_LAMBDA_CALLS || (env.K_REVISION ? '{}' : 'false'));
  if (!said) return null;
  const { mask = [], requests = false, secrets = [] } = said;
  return { mask, requests, secrets: secrets.map((name) => env[name]).filter(Boolean) };
}

/** Those of one instance. */
class KeptCalls {
  #keeping;
  #budgets = [USUAL, ODD];
  #filled = performance.now();
  #slowest = 0;
  #turn = 0;
  #forms = new Set();
  #waiting = [];
  #timer = null;

  constructor(keeping) {
    this.#keeping = keeping;
  }

  /** Keep a call if it is its turn. */
  add(request, data, context, outcome) {
    if (performance.now() - this.#filled > REFILL_MS) this.#refill();
    const odd = this.#budgets[0] < 1;
    if (odd && (this.#budgets[1] < 1 || !this.#standsOut(data, outcome))) return;
    let size = Math.min(request.body.length, MAX_BYTES) + Math.min(outcome.result?.length ?? 0, MAX_BYTES);
    for (const { sent, received } of context.requests ?? []) size += sent.length + received.length;
    this.#budgets[Number(odd)] -= 1 + Math.floor(size / CALL_BYTES);
    this.#waiting.push({ at: Date.now(), odd, request, context, outcome });
    this.#timer ??= setTimeout(() => this.flush(), WAIT_MS).unref();
  }

  /** Write the calls that wait, as compressed JSON. */
  flush() {
    clearTimeout(this.#timer);
    this.#timer = null;
    if (!this.#waiting.length) return;
    const calls = this.#waiting.splice(0).map((one) => this.#told(one));
    const text = require('node:zlib').deflateSync(JSON.stringify({ mask: this.#keeping.mask, calls })).toString('base64');
    for (let at = 0; at < text.length; at += PIECE_CHARACTERS) {
      const piece = text.slice(at, at + PIECE_CHARACTERS) + (at + PIECE_CHARACTERS < text.length ? '…' : '');
      logs.writeLine(`{"calls":"${piece}","level":"info","logger":"wrapper","message":"calls"}\n`);
    }
  }

  /** Say whether a call has failed, took twice as long as others, or has data or an answer of a new form. */
  #standsOut(data, { failure, seconds, result }) {
    if (failure || seconds > 2 * this.#slowest) {
      this.#slowest = Math.max(this.#slowest, seconds);
      return true;
    }
    if (++this.#turn % LOOKED_AT || this.#forms.size >= MAX_FORMS) return false;
    const fields = data?.constructor === Object ? Object.entries(data).slice(0, 50) : [['', data]];
    const known = this.#forms.size;
    this.#forms.add(`${Math.clz32(result?.length ?? 0)}${fields.map(([key, each]) => key.slice(0, 30) + typeof each)}`);
    return this.#forms.size > known;
  }

  #refill() {
    const came = (performance.now() - this.#filled) / REFILL_MS;
    this.#filled = performance.now();
    this.#budgets = [Math.min(USUAL, this.#budgets[0] + came), Math.min(ODD, this.#budgets[1] + came)];
    this.#slowest *= 0.9;
  }

  /** Return a call as it is kept: its request can be sent again as it came. */
  #told({ at, odd, request, context, outcome: { failure, result, seconds } }) {
    const { id, source, type, subject } = context.event;
    const headers = Object.fromEntries(Object.entries(request.headers).filter(([name]) => HEADERS.test(name)));
    const call = { at, id: context.invocationId, ms: milliseconds(seconds), odd, event: { id, source, type }, subject: subject ?? '', headers };
    if (request.body.length <= MAX_BYTES) call.body = contentOf(request.body);
    if (failure) call.error = { code: failure.code, message: failure.message };
    else if (result.length <= MAX_BYTES) call.answer = result;
    if (context.requests) call.requests = context.requests.map((one) => one.told());
    const { mask, secrets } = this.#keeping;
    return mask.length || secrets.length ? require('./masks').masked(call, mask, secrets) : call;
  }
}

/** Return a body as JSON can hold it. */
function contentOf(body) {
  return isUtf8(body) ? body.toString() : { base64: body.toString('base64') };
}

module.exports = { KeptCalls, MAX_BYTES, contentOf, keepingFrom };
