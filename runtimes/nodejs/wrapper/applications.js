'use strict';
// Web applications as handlers. Loaded for the web only.
//
// An application is what a module exports: something with `fetch`, or with GET, POST and so on; one of Express or Koa; a
// server of node:http; a function of `req` and `res`. Or it is the server that the module has told to listen. An event
// reaches it as `POST /` with the event's data, and its answer becomes the call's result.

const { once } = require('node:events');
const http = require('node:http');
const { duplexPair } = require('node:stream');
const { buffer } = require('node:stream/consumers');
const fetchHandlers = require('./fetch_handlers');
const { isText } = require('./function_urls');
const { quote } = require('./replies');

const OF_NODE = /^[^(]*\(\s*_?req(?:uest)?\b[^,)]*,\s*res(?:ponse)?\b/; // the arguments of a listener
const ATTRIBUTES = ['specversion', 'id', 'source', 'type', 'subject', 'time'];
const SHOWN_BYTES = 200;
const LISTEN_SECONDS = 30; // how long a module may take to have its server listen

/** A request of the web with its answer, both of node:http, and the body that the server has taken from the parser. */
class Exchange {
  constructor(incoming, outgoing, body) {
    this.incoming = incoming;
    this.outgoing = outgoing;
    this.body = body;
  }
}

/** An application has answered an event with the status of an error. */
class EventRefused extends Error {
  name = 'EventRefused';

  constructor(status, body) {
    const said = body.toString('utf8', 0, SHOWN_BYTES).trim().replace(/\s+/g, ' ');
    super(`events and invocations are sent to a web application as POST /, which returned ${status}: ${said}`);
    this.retryable = status === 408 || status === 429 || status >= 500;
  }
}

/**
 * Keeps servers from listening while a module is loaded: the port is the wrapper's, whichever they ask for. They are told
 * that they listen, and the first one gets the requests.
 */
class Servers {
  first;
  #found = () => {};

  constructor() {
    const servers = this;
    http.Server.prototype.listen = function listen(...given) {
      if (typeof given.at(-1) === 'function') this.once('listening', given.at(-1));
      this.address = () => ({ address: '0.0.0.0', family: 'IPv4', port: Number(process.env.PORT ?? 8080) });
      process.nextTick(() => this.emit('listening'));
      servers.first ??= this;
      servers.#found();
      return this;
    };
  }

  /** Return the first server, which may listen only after a database has answered; undefined if none does in time. */
  async awaited() {
    if (this.first) return this.first;
    let timer;
    await new Promise((resolve) => (timer = setTimeout((this.#found = resolve), LISTEN_SECONDS * 1000)));
    clearTimeout(timer);
    return this.first;
  }

  /** Let servers listen again. */
  release() {
    delete http.Server.prototype.listen; // which uncovers that of net.Server
  }
}

/** Return the listener of the application that a module exports; undefined if it has none, or the name is a handler's. */
function exportedBy(exported, name) {
  const named = exported?.[name] ?? exported?.default?.[name];
  const isOfWeb = name === 'fetch' || fetchHandlers.METHODS.includes(name);
  if (typeof named === 'function' && !isOfWeb) return listenerOf(named);
  for (const each of [isOfWeb ? undefined : named, exported?.default, exported, exported?.app]) {
    const listener = listenerOf(each);
    if (listener) return listener;
  }
  return undefined;
}

function listenerOf(value) {
  if (value instanceof http.Server) {
    // Not by `emit`, which would lose the error of an async listener, and leave its caller waiting.
    return (incoming, outgoing) => {
      const returned = value.listeners('request').map((each) => each.call(value, incoming, outgoing));
      return returned.some((each) => each?.then) ? Promise.all(returned) : undefined;
    };
  }
  if (typeof value === 'function' && (value.handle || OF_NODE.test(String(value)))) {
    return (incoming, outgoing) => value(incoming, outgoing); // Express would take a third argument for `next`
  }
  return value?.middleware && typeof value.callback === 'function' ? value.callback() : fetchHandlers.listenerOf(value);
}

/** Return an application as a handler, which is called with a request's exchange or with an event's data. */
function fitted(name, listener) {
  const call = (data, context) => (data instanceof Exchange ? serve(listener, data, context) : resultOf(listener, data, context));
  return { name, call, isApplication: true };
}

/** Have a listener answer. The call ends with the answer, or with its connection; one that is sent at once needs no promise. */
function serve(listener, { incoming, outgoing, body }, context) {
  const isStream = body && !listener.takesBody;
  if (isStream) Object.setPrototypeOf(incoming, http.IncomingMessage.prototype); // as frameworks expect it
  const returned = listener(incoming, outgoing, context, body);
  if (isStream) { // also after the answer: code may begin to read it later
    if (body.length) incoming.push(body);
    incoming.push(null);
  }
  if (!returned?.then && outgoing.writableFinished) return undefined;
  return new Promise((resolve, reject) => {
    outgoing.on('close', resolve).on('error', reject);
    returned?.then?.(undefined, reject);
  });
}

/** Return the answer to an event as a handler would have returned it. Frameworks need a connection: this one is in memory. */
async function resultOf(listener, data, context) {
  const [near, far] = duplexPair();
  const failed = new Promise((resolve, reject) => {
    const served = async (incoming, outgoing) => serve(listener, { incoming, outgoing }, context);
    http.createServer((...both) => served(...both).catch(reject)).emit('connection', far);
    far.once('close', () => near.push(null));
    context.signal.addEventListener('abort', () => reject(context.signal.reason));
  });
  try {
    return await Promise.race([asked(near, data, context.event), failed]);
  } finally {
    far.destroy();
  }
}

async function asked(connection, data, event) {
  const isBytes = Buffer.isBuffer(data);
  const headers = { host: 'localhost', 'content-type': isBytes ? 'application/octet-stream' : 'application/json' };
  for (const name of ATTRIBUTES) if (event[name]) headers[`ce-${name}`] = quote(event[name]);
  const request = http.request({ method: 'POST', headers, createConnection: () => connection });
  request.on('error', () => {}).end(isBytes ? data : JSON.stringify(data));
  const [response] = await once(request, 'response');
  const { statusCode, headers: { 'content-type': type } } = response;
  const body = await buffer(response);
  if (statusCode >= 400) throw new EventRefused(statusCode, body);
  if (!body.length) return { statusCode, body: null };
  try {
    if (isText(type, body)) return { statusCode, body: type.includes('json') ? JSON.parse(body) : body.toString() };
  } catch {} // it is not what its type says
  return { statusCode, body: body.toString('base64'), isBase64Encoded: true };
}

module.exports = { Exchange, LISTEN_SECONDS, Servers, exportedBy, fitted, listenerOf };
