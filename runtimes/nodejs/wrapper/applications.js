'use strict';
// Web applications as handlers. Loaded only for web requests.
//
// An application is a module export: an object with `fetch` or with GET, POST and so on, an Express or Koa app, a
// node:http server, or a function of `req` and `res`. It can also be the server on which the module calls `listen`. It
// receives an event as `POST /` with the event's data. Its response becomes the invocation's result.

const { once } = require('node:events');
const http = require('node:http');
const { duplexPair } = require('node:stream');
const { buffer } = require('node:stream/consumers');
const { setImmediate: nextTurn, setTimeout: sleep } = require('node:timers/promises');
const { UNKNOWN_ADDRESS, reportClient } = require('./clients');
const { JsonText } = require('./data_texts');
const { parse, stringifyAsSent } = require('./exact_json');
const fetchHandlers = require('./fetch_handlers');
const { isText } = require('./function_urls');
const { expectsAssignedPort } = require('./listening_ports');
const { quote } = require('./replies');
const { redactSecrets } = require('./secret_values');

const NODE_LISTENER_SIGNATURE = /^[^(]*\(\s*_?req(?:uest)?\b[^,)]*,\s*res(?:ponse)?\b/; // the arguments of a listener
const ATTRIBUTES = ['specversion', 'id', 'source', 'type', 'subject', 'time'];
const MAX_ERROR_BODY_BYTES = 200;
const LISTEN_SECONDS = 30; // how long a module may take to have its server listen
const SETTLE_MILLISECONDS = 500; // how long a module that ignores $PORT may take to start a second server
const IDLE_CHECKS = 3;
const LOOPBACK = /^(?:localhost|127\..*|::1)$/;

/** A node:http request and response, with the body that the server has already read. */
class Exchange {
  constructor(incoming, outgoing, body) {
    this.incoming = incoming;
    this.outgoing = outgoing;
    this.body = body;
  }
}

/** An application responded to an event with an error status. */
class EventRefused extends Error {
  name = 'EventRefused';

  constructor(status, body) {
    const excerpt = Buffer.from(redactSecrets(body)).toString('utf8', 0, MAX_ERROR_BODY_BYTES).trim().replace(/\s+/g, ' ');
    super(`events and invocations are sent to a web application as POST /, which returned ${status}: ${excerpt}`);
    this.retryable = status === 408 || status === 429 || status >= 500;
  }
}

/** Intercepts `listen` while a module loads, because the wrapper owns the port. Servers still emit `listening`. */
class ListenInterceptor {
  #calls = [];
  #port = Number(process.env.PORT ?? 8080);

  constructor() {
    const interceptor = this;
    http.Server.prototype.listen = function listen(...args) {
      if (typeof args.at(-1) === 'function') this.once('listening', args.at(-1));
      const { port, host } = typeof args[0] === 'object' && args[0] ? args[0] : { port: args[0], host: args[1] };
      this.address = () => ({ address: '0.0.0.0', family: 'IPv4', port: interceptor.#port });
      Object.defineProperty(this, 'listening', { value: true, configurable: true });
      process.nextTick(() => this.emit('listening'));
      interceptor.#calls.push({ server: this, port: Number(port), isLocal: typeof host === 'string' && LOOPBACK.test(host) });
      return this;
    };
  }

  /**
   * Wait for the server on $PORT, which may listen only after connecting to a database. Without one, return the
   * other servers with their ports. `mayGiveUp` says whether to stop waiting once the module has no work left.
   */
  async waitForServers(mayGiveUp) {
    let [deadline, idleChecks, hasSearched] = [Date.now() + LISTEN_SECONDS * 1000, 0, false];
    for (;;) {
      const assigned = this.#calls.find(({ port }) => port === this.#port);
      if (assigned) return [assigned];
      if (Date.now() > deadline || (idleChecks >= IDLE_CHECKS && (mayGiveUp || this.#calls.length))) break;
      if (this.#calls.length && !hasSearched && idleChecks === 0) {
        hasSearched = true;
        if (!expectsAssignedPort()) deadline = Date.now() + SETTLE_MILLISECONDS;
      }
      await sleep(5);
      await nextTurn(); // until then, the timer may count as pending work
      idleChecks = isIdle() ? idleChecks + 1 : 0;
    }
    const reachable = this.#calls.filter(({ isLocal }) => !isLocal);
    return reachable.length ? reachable : this.#calls;
  }

  /** Restore `listen`. */
  release() {
    delete http.Server.prototype.listen; // exposes net.Server's method again
  }
}

/** Return whether nothing is pending but the standard streams. */
function isIdle() {
  return process.getActiveResourcesInfo().every((name) => ['PipeWrap', 'TTYWrap', 'Immediate'].includes(name));
}

/** Return the listener of the exported application, or undefined if there is none or the name is a plain handler. */
function findExportedListener(exported, name) {
  const named = exported?.[name] ?? exported?.default?.[name];
  const isFetchExport = name === 'fetch' || fetchHandlers.METHODS.includes(name);
  if (typeof named === 'function' && !isFetchExport) return listenerOf(named);
  const defaultExport = exported?.default ?? exported;
  if (name === 'fetch' && !named && typeof defaultExport === 'function') return fetchHandlers.listenerOf({ fetch: defaultExport });
  for (const candidate of [isFetchExport ? undefined : named, exported?.default, exported, exported?.app]) {
    const listener = listenerOf(candidate);
    if (listener) return listener;
  }
  return undefined;
}

function listenerOf(value) {
  if (value instanceof http.Server) {
    return (incoming, outgoing, context) => {
      const isAccepted = incoming.isWebSocket && value.listenerCount('upgrade') > 0;
      if (isAccepted) return require('./forwarding').forwardInProcess(value, incoming, outgoing, context); // loaded lazily
      // `emit` would lose the error of an async listener and leave the client waiting.
      const returned = value.listeners('request').map((listener) => listener.call(value, incoming, outgoing));
      return returned.some((result) => result?.then) ? Promise.all(returned) : undefined;
    };
  }
  if (typeof value === 'function' && (value.handle || NODE_LISTENER_SIGNATURE.test(String(value)))) {
    return (incoming, outgoing) => value(incoming, outgoing); // Express would treat a third argument as `next`
  }
  return value?.middleware && typeof value.callback === 'function' ? value.callback() : fetchHandlers.listenerOf(value);
}

/** Adapt an application to a handler that accepts an Exchange or event data. */
function adaptApplication(name, listener) {
  const call = (data, context) => (data instanceof Exchange ? serve(listener, data, context) : invokeWithEvent(listener, data, context));
  return { name, call, isApplication: true };
}

/** Run a listener until the response ends or the connection closes. A synchronous response needs no promise. */
function serve(listener, { incoming, outgoing, body }, context) {
  const isStream = body && !listener.takesBody;
  if (isStream) Object.setPrototypeOf(incoming, http.IncomingMessage.prototype); // as frameworks expect it
  const { traceparent } = context.trace;
  if (traceparent) incoming.headers.traceparent = traceparent; // an instrumented server reads its parent from there
  const returned = listener(incoming, outgoing, context, body);
  if (isStream) { // even after the response, because code may read it later
    if (body.length) incoming.push(body);
    incoming.push(null);
  }
  if (!returned?.then && outgoing.writableFinished) return undefined;
  return new Promise((resolve, reject) => {
    outgoing.on('close', resolve).on('error', reject);
    returned?.then?.(undefined, reject);
  });
}

/** Send an event to an application and return a handler result. Frameworks need a connection, so use one in memory. */
async function invokeWithEvent(listener, data, context) {
  const [clientSide, serverSide] = duplexPair();
  const failed = new Promise((resolve, reject) => {
    const handleRequest = async (incoming, outgoing) => {
      reportClient(incoming);
      return serve(listener, { incoming, outgoing }, context);
    };
    http.createServer((...args) => handleRequest(...args).catch(reject)).emit('connection', serverSide);
    serverSide.once('close', () => clientSide.push(null));
    context.signal.addEventListener('abort', () => reject(context.signal.reason));
  });
  try {
    return await Promise.race([sendEventRequest(clientSide, data, context.event), failed]);
  } finally {
    serverSide.destroy();
  }
}

async function sendEventRequest(connection, data, event) {
  const isBytes = Buffer.isBuffer(data);
  const headers = { host: 'localhost', 'content-type': isBytes ? 'application/octet-stream' : 'application/json' };
  headers['x-forwarded-for'] = UNKNOWN_ADDRESS; // the sender of an event must not pass for localhost
  for (const name of ATTRIBUTES) if (event[name]) headers[`ce-${name}`] = quote(event[name]);
  const request = http.request({ method: 'POST', headers, createConnection: () => connection });
  request.on('error', () => {}).end(isBytes ? data : data instanceof JsonText ? data.text : stringifyAsSent(data));
  const [response] = await once(request, 'response');
  const { statusCode, headers: { 'content-type': type } } = response;
  const body = await buffer(response);
  if (statusCode >= 400) throw new EventRefused(statusCode, body);
  if (!body.length) return { statusCode, body: null };
  try {
    if (isText(type || 'text/plain', body)) return { statusCode, body: type?.includes('json') ? parse(body) : body.toString() };
  } catch {
    // the body does not match its content type
  }
  return { statusCode, body: body.toString('base64'), isBase64Encoded: true };
}

module.exports = { Exchange, LISTEN_SECONDS, ListenInterceptor, findExportedListener, adaptApplication, listenerOf };
