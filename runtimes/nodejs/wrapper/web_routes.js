'use strict';
// Routes for web functions. The function serves everything except events and the paths under RESERVED_PREFIX.
//
// A web request or a WebSocket is an ordinary invocation: it waits for a slot, has a timeout, and is counted and logged.
// It is not recorded, because it contains cookies and keys. Other functions load this module on their first web request.

const { randomUUID } = require('node:crypto');
const { Exchange } = require('./applications');
const failures = require('./call_failures');
const { DIRECT_SOURCE, DIRECT_TYPE } = require('./events');
const functionUrls = require('./function_urls');
const { responses } = require('./response_streams');
const { App, RESERVED_PREFIX, logOutcome, errorResponse } = require('./routes');

const CLIENT_CLOSED_REQUEST = 499; // logged when the client disconnects before the response, as in nginx
const SWITCHING_PROTOCOLS = 101;
const RESPONSE_WRITERS = ['writeHead', 'flushHeaders', 'write', 'end'];
const EVENT_STREAM = /^content-type: text\/event-stream/im;
const STRUCTURED = /^application\/cloudevents\+json/i;

/** One web function. */
class WebApp extends App {
  handle(request, send) {
    const { method, path, headers } = request;
    if (path.startsWith(`${RESERVED_PREFIX}/`) && path !== `${RESERVED_PREFIX}/`) {
      super.handle({ ...request, path: path.slice(RESERVED_PREFIX.length) }, send);
    } else if (path === '/' && method === 'POST' && ('ce-specversion' in headers || STRUCTURED.test(headers['content-type']))) {
      super.handle(request, send);
    } else {
      handleWebRequest(this, request, send);
    }
  }
}

/** Handle a web request. */
function handleWebRequest(app, request, send) {
  const { headers, body, caller } = request;
  const { response } = caller;
  app.tracer?.receive();
  const envelope = { specversion: '1.0', id: randomUUID(), source: DIRECT_SOURCE, type: DIRECT_TYPE, extensions: {} };
  const context = app.createContext(headers, { envelope }, app.metrics.begin());
  if (!app.accepting) {
    completeRequest(app, request, context, { failure: failures.shuttingDown(), seconds: 0 }, send);
    return;
  }
  const { isApplication } = app.handler;
  const data = isApplication ? new Exchange(caller, response, body) : functionUrls.buildEvent(request, context);
  if (!isApplication) responses.set(context, response);
  app.invoker.call(data, context, Infinity, caller, (outcome) => {
    try {
      if (!isApplication && !outcome.failure && !response.headersSent) functionUrls.writeResponse(response, outcome.result);
    } catch ({ message }) {
      outcome.failure = failures.badResponse(message);
    }
    completeRequest(app, request, context, outcome, send);
  });
}

/** Count and log a request. After a failure, send an error response, or abort the response if it has started. */
function completeRequest(app, { method, path, caller: { response, socket } }, context, outcome, send) {
  let status = response.headersSent ? response.statusCode : CLIENT_CLOSED_REQUEST;
  if (outcome.failure?.kind === 'timeout') { // how every WebSocket and event stream ends if its client keeps it open
    // A stream in response to POST has an end, and can miss it. getHeader lacks the headers that writeHead was given.
    if (method === 'GET' && EVENT_STREAM.test(response._header)) context.isEventStream = true;
    if (context.isEventStream || status === SWITCHING_PROTOCOLS) outcome.failure = undefined;
  }
  const rejection = outcome.failure && !response.headersSent && failureResponse(outcome.failure, context);
  if (rejection) {
    status = rejection.status;
  } else if (!app.accepting || context.isEventStream || (outcome.failure && !response.writableEnded)) {
    socket?.destroySoon();
  }
  if (status >= 500) outcome.failure ??= failures.badResponse(`the response has status ${status}`);
  const http = { method, path, status };
  app.measure(context, outcome, http);
  const recorded = logOutcome(context, outcome, http);
  if (rejection) reject(response, rejection, recorded, send);
  context.recording?.finish();
}

/** Send an error response once its failure is recorded. Meanwhile, a handler that still runs must not respond. */
function reject(response, rejection, recorded, send) {
  const muted = recorded ? RESPONSE_WRITERS.map((name) => [name, response[name]]) : [];
  for (const [name] of muted) response[name] = () => response;
  const respond = () => {
    for (const [name, method] of muted) response[name] = method;
    for (const name of response.getHeaderNames()) response.removeHeader(name);
    send(rejection);
  };
  if (recorded) recorded.then(respond);
  else respond();
}

/** Return the response for a failed request. It omits the error message, which may be sensitive. */
function failureResponse({ code, status }, context) {
  const message = `${code}; for details, search the function's log for ${context.correlationId}`;
  return status === 503 ? errorResponse(503, message, 'Retry-After', '1') : errorResponse(status === 504 ? 504 : 500, message);
}

module.exports = { WebApp, handleWebRequest };
