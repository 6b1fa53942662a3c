'use strict';
// Light stand-ins for the web's Request and Response, which cost more than all else of a small request.
//
// A stand-in is an instance of the real class. It answers what most handlers ask by itself, and makes the real object for
// anything else. The real classes hide their state, so `fetch` and `new Request` are given the real object.

const REAL = Symbol('real');
// Not a private field, which a Proxy around the object would not have.
const STATE = Symbol('state');
const TEXT = 'text/plain;charset=UTF-8';
const WITHOUT_BODY = new Set([204, 205, 304]);
const BUILT_IN = {
  Request: Object.getOwnPropertyDescriptor(globalThis, 'Request'),
  Response: Object.getOwnPropertyDescriptor(globalThis, 'Response'),
};
const decoder = new TextDecoder();

let NativeRequest;
let NativeResponse;

/** A request of node:http whose body has arrived. */
class LightRequest {
  constructor(incoming, outgoing, body) {
    this[STATE] = { incoming, outgoing, body, isRead: false, url: '', headers: null, signal: null, real: null };
  }

  get method() {
    return this[STATE].incoming.method;
  }

  get url() {
    const { url, headers } = this[STATE].incoming;
    const scheme = headers['x-forwarded-proto'] === 'https' ? 'https' : 'http';
    return (this[STATE].url ||= new URL(url[0] === '/' ? `${scheme}://${headers.host || 'localhost'}${url}` : url).href);
  }

  get headers() {
    const state = this[STATE];
    if (!state.headers) {
      const raw = state.incoming.rawHeaders;
      state.headers = new Headers();
      for (let index = 0; index < raw.length; index += 2) state.headers.append(raw[index], raw[index + 1]);
    }
    return state.headers;
  }

  /** Fires when the caller goes before the answer is whole. */
  get signal() {
    const state = this[STATE];
    if (!state.signal) {
      const gone = new AbortController();
      const closed = () => state.outgoing.writableEnded || gone.abort();
      if (state.outgoing.closed) closed();
      else state.outgoing.once('close', closed);
      state.signal = gone.signal;
    }
    return state.signal;
  }

  async text() {
    const state = this[STATE];
    if (state.real || state.isRead) return this[REAL]().text();
    state.isRead = true;
    return decoder.decode(state.body);
  }

  async json() {
    return JSON.parse(await this.text());
  }

  [REAL]() {
    const state = this[STATE];
    if (state.real) return withHeaders(state.real, state.headers);
    const { url, method, headers, signal } = this;
    state.real = new NativeRequest(url, { method, headers, signal, body: state.body.length ? state.body : null });
    if (state.isRead) state.real.arrayBuffer(); // so that it is used up, too
    return state.real;
  }
}

/** An answer whose body is a text, or null. */
class LightResponse {
  constructor(text, { status = 200, headers } = {}, type) {
    this[STATE] = { text, status, type, headers: headers === undefined ? null : typed(headers, type), real: null };
  }

  get status() {
    return this[STATE].status;
  }

  get headers() {
    return (this[STATE].headers ??= typed(undefined, this[STATE].type));
  }

  [REAL]() {
    const state = this[STATE];
    state.real ??= new NativeResponse(state.text, { status: state.status });
    return withHeaders(state.real, this.headers);
  }
}

function typed(given, type) {
  const headers = new Headers(given);
  if (type && !headers.has('content-type')) headers.set('content-type', type);
  return headers;
}

/** Return a real object with the headers of its stand-in, which code may change at any time. */
function withHeaders(real, headers) {
  for (const name of [...real.headers.keys()]) real.headers.delete(name);
  for (const [name, value] of headers) real.headers.append(name, value);
  return real;
}

function realOf(value) {
  return value?.[REAL]?.() ?? value;
}

/** Make a class stand in for another, whose own methods then take stand-ins: code may borrow or replace them. */
function standIn({ prototype }, Native) {
  delete prototype.constructor;
  for (const [name, { get, value, enumerable }] of Object.entries(Object.getOwnPropertyDescriptors(Native.prototype))) {
    const member = get ?? value;
    if (name === 'constructor' || typeof member !== 'function') continue;
    function passed(...given) {
      return member.apply(realOf(this), given);
    }
    Object.defineProperty(Native.prototype, name, get ? { get: passed } : { value: passed });
    if (Object.hasOwn(prototype, name)) Object.defineProperty(prototype, name, { enumerable });
  }
  Object.setPrototypeOf(prototype, Native.prototype);
}

/** Put a constructor in the place of a global class, with its prototype and its static methods. */
function replace(Native, constructor) {
  constructor.prototype = Native.prototype;
  Native.prototype.constructor = Object.setPrototypeOf(constructor, Native);
  Object.defineProperty(globalThis, Native.name, { value: constructor, writable: true, configurable: true });
  return constructor;
}

/** Have `fetch` and `Request` take stand-ins; before the function's code is loaded, which may keep them. */
function prepare() {
  const { fetch: send } = globalThis;
  globalThis.fetch = function fetch(target, ...others) {
    return send(realOf(target), ...others);
  };
  // Only when they are named: that loads all of fetch, which other applications do without.
  for (const name of Object.keys(BUILT_IN)) {
    const get = () => (load(), globalThis[name]);
    Object.defineProperty(globalThis, name, { get, set: (value) => (load(), (globalThis[name] = value)) });
  }
}

/** Load the real classes, and have `new Response` and `Response.json` make stand-ins where they can. */
function load() {
  if (NativeRequest) return;
  ({ Request: NativeRequest, Response: NativeResponse } = Object.defineProperties(globalThis, BUILT_IN));
  standIn(LightRequest, NativeRequest);
  replace(NativeRequest, function Request(target, ...others) {
    return Reflect.construct(NativeRequest, [realOf(target), ...others], new.target);
  });
  standIn(LightResponse, NativeResponse);
  const Light = replace(NativeResponse, function Response(body = null, init) {
    const isLight = new.target === Light && (body === null || typeof body === 'string') && isUsual(init, body);
    return isLight ? new LightResponse(body, init, body === null ? '' : TEXT) : Reflect.construct(NativeResponse, [body, init], new.target);
  });
  Light.json = (data, init) => {
    const text = JSON.stringify(data);
    return text && isUsual(init, text) ? new LightResponse(text, init, 'application/json') : NativeResponse.json(data, init);
  };
}

/** Say whether the real class would take these options as they are. */
function isUsual(init, body) {
  if (init === undefined) return true;
  if (init?.constructor !== Object || init.statusText !== undefined) return false;
  const { status = 200 } = init;
  return Number.isInteger(status) && status >= 200 && status <= 599 && (body === null || !WITHOUT_BODY.has(status));
}

/** Return { status, text, type, headers } of a stand-in whose body nobody has touched; `type` counts without headers. */
function untouched(response) {
  const state = response?.[STATE];
  return state?.status && !state.real && !Object.hasOwn(response, 'headers') ? state : undefined;
}

module.exports = { LightRequest, load, prepare, untouched };
