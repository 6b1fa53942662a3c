'use strict';
// Adapts Fetch API handlers (`fetch`, and exports such as GET and POST) to node:http listeners.

const { buffer } = require('node:stream/consumers');
const { setImmediate: nextTurn } = require('node:timers/promises');
const logs = require('./logs');
const { STALE_FETCH_HEADERS } = require('./results');

const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'];
const HOP_BY_HOP_HEADERS = new Set(['connection', 'keep-alive', 'transfer-encoding']);

/** Return the listener for an object with `fetch` or with functions named as methods; undefined if it has neither. */
function listenerOf(exported) {
  if (typeof exported?.fetch === 'function') {
    return toListener((request, context) => exported.fetch(request, process.env, createExecutionContext(context)));
  }
  const allowed = METHODS.filter((method) => typeof exported?.[method] === 'function');
  if (!allowed.length) return undefined;
  return toListener((request, context) => {
    const method = request.method === 'HEAD' && !allowed.includes('HEAD') ? 'GET' : request.method;
    if (allowed.includes(method)) return exported[method](request, context);
    return new Response(null, { status: 405, headers: { allow: allowed.join(', ') } });
  });
}

/** Return the third argument of `fetch`, as in Cloudflare Workers. */
function createExecutionContext(context) {
  const logFailure = (error) => logs.writeBackgroundError('a background task of an invocation failed', error, context);
  return { waitUntil: (promise) => void Promise.resolve(promise).catch(logFailure), passThroughOnException() {} };
}

/** Adapt a handler to a listener, which accepts the request body if it has already been read. */
function toListener(handler) {
  const listener = (incoming, outgoing, context, body) => {
    if (!body) return buffer(incoming).then((fullBody) => listener(incoming, outgoing, context, fullBody));
    const response = handler(toRequest(incoming, outgoing, body), context);
    return typeof response?.then === 'function'
      ? response.then((resolved) => writeResponse(resolved, outgoing))
      : writeResponse(response, outgoing);
  };
  return Object.assign(listener, { takesBody: true });
}

/** Return the Request for a message whose body has arrived. Its signal fires if the client disconnects early. */
function toRequest({ method, url, rawHeaders, headers: { host, 'x-forwarded-proto': proto } }, outgoing, body) {
  const headers = new Headers();
  for (let index = 0; index < rawHeaders.length; index += 2) headers.append(rawHeaders[index], rawHeaders[index + 1]);
  const controller = new AbortController();
  const address = url[0] === '/' ? `${proto === 'https' ? 'https' : 'http'}://${host || 'localhost'}${url}` : url;
  const hasBody = body.length > 0 && method !== 'GET' && method !== 'HEAD';
  const request = new Request(address, { method, headers, signal: controller.signal, body: hasBody ? body : null });
  // The listener refers to the Request, because its signal stops following the controller once it is collected.
  outgoing.once('close', () => outgoing.writableEnded || request.signal.aborted || controller.abort());
  return request;
}

/** Send a Response; returns a promise if its body is a stream. */
function writeResponse(response, outgoing) {
  if (!(Number.isInteger(response?.status) && response.headers)) {
    throw new Error('the handler did not return a Response; return one, such as Response.json(data)');
  }
  if (outgoing.writableEnded || outgoing.destroyed) return response.body?.cancel(); // too late
  outgoing.statusCode = response.status;
  setHeaders(outgoing, response.headers, response.url);
  if (response.body && outgoing.req.method !== 'HEAD') return send(response.body.getReader(), outgoing);
  outgoing.end();
  return response.body?.cancel();
}

function setHeaders(outgoing, headers, isFetched) {
  for (const [name, value] of headers) {
    if (!HOP_BY_HOP_HEADERS.has(name) && !(isFetched && STALE_FETCH_HEADERS.has(name))) outgoing.appendHeader(name, value);
  }
}

/** Send a body with a Content-Length if it is available immediately. Otherwise stream it. */
async function send(reader, outgoing) {
  outgoing.once('close', () => reader.cancel().catch(() => {}));
  const chunks = [];
  const tick = nextTurn();
  let reading = reader.read();
  for (let read; chunks.length < 2 && (read = await Promise.race([reading, tick])); reading = reader.read()) {
    if (read.done) return void outgoing.end(chunks[0]);
    chunks.push(read.value);
  }
  outgoing.flushHeaders();
  for (const chunk of chunks) outgoing.write(chunk);
  for (let read = await reading; !read.done && !outgoing.destroyed; read = await reader.read()) {
    if (!outgoing.write(read.value)) await waitForDrain(outgoing);
  }
  outgoing.end();
}

function waitForDrain(outgoing) {
  return new Promise((resolve) => {
    const onReady = () => resolve(void outgoing.off('drain', onReady).off('close', onReady));
    outgoing.on('drain', onReady).on('close', onReady);
  });
}

module.exports = { METHODS, listenerOf };
