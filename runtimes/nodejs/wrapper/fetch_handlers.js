'use strict';
// Functions from the web's Request to its Response as listeners of node:http: `fetch`, and exports such as GET and POST.

const { buffer } = require('node:stream/consumers');
const { setImmediate: nextTurn } = require('node:timers/promises');
const light = require('./light_messages');
const logs = require('./logs');
const { UNDONE } = require('./results');

const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'];
const OF_CONNECTION = new Set(['connection', 'keep-alive', 'transfer-encoding']);
const NOTHING = Buffer.alloc(0);

/** Return the listener for an object with `fetch` or with functions named as methods; undefined if it has neither. */
function listenerOf(holder) {
  if (typeof holder?.fetch === 'function') {
    return listening((request, context) => holder.fetch(request, process.env, executionOf(context)));
  }
  const allowed = METHODS.filter((method) => typeof holder?.[method] === 'function');
  if (!allowed.length) return undefined;
  return listening((request, context) => {
    const method = request.method === 'HEAD' && !allowed.includes('HEAD') ? 'GET' : request.method;
    if (allowed.includes(method)) return holder[method](request, context);
    return new Response(null, { status: 405, headers: { allow: allowed.join(', ') } });
  });
}

/** Return the third argument of `fetch`, as Cloudflare's Workers have it. */
function executionOf(context) {
  const failed = (error) => logs.writeLate('a background task of an invocation failed', error, context);
  return { waitUntil: (promise) => void Promise.resolve(promise).catch(failed), passThroughOnException() {} };
}

/** Return a handler as a listener, which takes the request's body where that has arrived. */
function listening(handler) {
  light.load();
  const listener = (incoming, outgoing, context, body) => {
    if (!body) return buffer(incoming).then((whole) => listener(incoming, outgoing, context, whole));
    const hasBody = incoming.method !== 'GET' && incoming.method !== 'HEAD';
    const response = handler(new light.LightRequest(incoming, outgoing, hasBody ? body : NOTHING), context);
    return typeof response?.then === 'function' ? response.then((made) => answer(made, outgoing)) : answer(response, outgoing);
  };
  return Object.assign(listener, { takesBody: true });
}

/** Send a Response; returns a promise if its body is a stream. */
function answer(response, outgoing) {
  const whole = light.untouched(response);
  if (!whole && !(Number.isInteger(response?.status) && response.headers)) {
    throw new Error('the handler did not return a Response; return one, such as Response.json(data)');
  }
  if (outgoing.writableEnded || outgoing.destroyed) return response.body?.cancel(); // too late
  outgoing.statusCode = response.status;
  if (whole) {
    if (whole.headers) setHeaders(outgoing, whole.headers);
    else if (whole.type) outgoing.setHeader('content-type', whole.type);
    if (outgoing.req.method === 'HEAD') return void outgoing.end();
    // Node.js writes the head in the encoding of a text, and a header's characters are its bytes.
    return void outgoing.end(whole.headers && whole.text ? Buffer.from(whole.text) : whole.text);
  }
  setHeaders(outgoing, response.headers, response.url);
  if (response.body && outgoing.req.method !== 'HEAD') return send(response.body.getReader(), outgoing);
  outgoing.end();
  return response.body?.cancel();
}

function setHeaders(outgoing, headers, isFetched) {
  for (const [name, value] of headers) {
    if (!OF_CONNECTION.has(name) && !(isFetched && UNDONE.has(name))) outgoing.appendHeader(name, value);
  }
}

/** Send a body: with its length if it is there at once, else piece by piece as it comes. */
async function send(reader, outgoing) {
  outgoing.once('close', () => reader.cancel().catch(() => {}));
  const pieces = [];
  const turn = nextTurn();
  let reading = reader.read();
  for (let read; pieces.length < 2 && (read = await Promise.race([reading, turn])); reading = reader.read()) {
    if (read.done) return void outgoing.end(pieces[0]);
    pieces.push(read.value);
  }
  outgoing.flushHeaders();
  for (const piece of pieces) outgoing.write(piece);
  for (let read = await reading; !read.done && !outgoing.destroyed; read = await reader.read()) {
    if (!outgoing.write(read.value)) await drained(outgoing);
  }
  outgoing.end();
}

function drained(outgoing) {
  return new Promise((resolve) => {
    const go = () => resolve(void outgoing.off('drain', go).off('close', go));
    outgoing.on('drain', go).on('close', go);
  });
}

module.exports = { METHODS, listenerOf };
