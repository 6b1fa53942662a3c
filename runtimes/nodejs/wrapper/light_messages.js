'use strict';
// Lightweight substitutes for the Fetch API's Request and Response, which cost more than the rest of a small request.
//
// A substitute is an instance of the native class. It implements the most common members, and creates the native object
// for any other. The native classes have private state, so `fetch` and `new Request` receive the native object.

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

  /** Fires when the client disconnects before the response is complete. */
  get signal() {
    const state = this[STATE];
    if (!state.signal) {
      const controller = new AbortController();
      const onClose = () => state.outgoing.writableEnded || controller.abort();
      if (state.outgoing.closed) onClose();
      else state.outgoing.once('close', onClose);
      state.signal = controller.signal;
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
    if (state.isRead) state.real.arrayBuffer(); // mark its body as used too
    return state.real;
  }
}

/** A response whose body is a string or null. */
class LightResponse {
  constructor(text, { status = 200, headers } = {}, type) {
    this[STATE] = { text, status, type, headers: headers === undefined ? null : headersWithType(headers, type), real: null };
  }

  get status() {
    return this[STATE].status;
  }

  get headers() {
    return (this[STATE].headers ??= headersWithType(undefined, this[STATE].type));
  }

  [REAL]() {
    const state = this[STATE];
    state.real ??= new NativeResponse(state.text, { status: state.status });
    return withHeaders(state.real, this.headers);
  }
}

function headersWithType(init, type) {
  const headers = new Headers(init);
  if (type && !headers.has('content-type')) headers.set('content-type', type);
  return headers;
}

/** Copy a substitute's headers, which code may change at any time, to its native object. */
function withHeaders(real, headers) {
  for (const name of [...real.headers.keys()]) real.headers.delete(name);
  for (const [name, value] of headers) real.headers.append(name, value);
  return real;
}

function realOf(value) {
  return value?.[REAL]?.() ?? value;
}

/** Make a class a substitute for a native one. The native methods accept substitutes, because code may borrow them. */
function delegateToNative({ prototype }, Native) {
  delete prototype.constructor;
  for (const [name, { get, value, enumerable }] of Object.entries(Object.getOwnPropertyDescriptors(Native.prototype))) {
    const member = get ?? value;
    if (name === 'constructor' || typeof member !== 'function') continue;
    function passed(...args) {
      return member.apply(realOf(this), args);
    }
    Object.defineProperty(Native.prototype, name, get ? { get: passed } : { value: passed });
    if (Object.hasOwn(prototype, name)) Object.defineProperty(prototype, name, { enumerable });
  }
  Object.setPrototypeOf(prototype, Native.prototype);
}

/** Replace a global class with a constructor that has the same prototype and static methods. */
function replaceGlobal(Native, constructor) {
  constructor.prototype = Native.prototype;
  Native.prototype.constructor = Object.setPrototypeOf(constructor, Native);
  Object.defineProperty(globalThis, Native.name, { value: constructor, writable: true, configurable: true });
  return constructor;
}

/** Make `fetch` and `Request` accept substitutes. Call this before the function's code can capture them. */
function prepare() {
  const { fetch: send } = globalThis;
  globalThis.fetch = function fetch(target, ...rest) {
    return send(realOf(target), ...rest);
  };
  // Patch lazily: accessing these classes loads all of fetch, which other applications do not need.
  for (const name of Object.keys(BUILT_IN)) {
    const get = () => (load(), globalThis[name]);
    const set = (value) => {
      load();
      globalThis[name] = value;
    };
    Object.defineProperty(globalThis, name, { get, set });
  }
}

/** Load the native classes, and make `new Response` and `Response.json` return substitutes where possible. */
function load() {
  if (NativeRequest) return;
  ({ Request: NativeRequest, Response: NativeResponse } = Object.defineProperties(globalThis, BUILT_IN));
  delegateToNative(LightRequest, NativeRequest);
  replaceGlobal(NativeRequest, function Request(target, ...rest) {
    return Reflect.construct(NativeRequest, [realOf(target), ...rest], new.target);
  });
  delegateToNative(LightResponse, NativeResponse);
  const Light = replaceGlobal(NativeResponse, function Response(body = null, init) {
    const isLight = new.target === Light && (body === null || typeof body === 'string') && isSimpleInit(init, body);
    return isLight ? new LightResponse(body, init, body === null ? '' : TEXT) : Reflect.construct(NativeResponse, [body, init], new.target);
  });
  Light.json = (data, init) => {
    const text = JSON.stringify(data);
    return text && isSimpleInit(init, text) ? new LightResponse(text, init, 'application/json') : NativeResponse.json(data, init);
  };
}

/** Return whether the native class would accept these options unchanged. */
function isSimpleInit(init, body) {
  if (init === undefined) return true;
  if (init?.constructor !== Object || init.statusText !== undefined) return false;
  const { status = 200 } = init;
  return Number.isInteger(status) && status >= 200 && status <= 599 && (body === null || !WITHOUT_BODY.has(status));
}

/** Return { status, text, type, headers } of a substitute whose body is unread. `type` applies without headers. */
function unreadState(response) {
  const state = response?.[STATE];
  return state?.status && !state.real && !Object.hasOwn(response, 'headers') ? state : undefined;
}

module.exports = { LightRequest, load, prepare, unreadState };
