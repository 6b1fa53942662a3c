'use strict';
// The routes of a web function: all are its own, but for events and the platform's paths below OWN.
//
// A request is a call like any other: it waits for a place, has its time, and is counted and logged. It is not kept, as it
// holds cookies and keys. Other functions load this at their first request.

const { randomUUID } = require('node:crypto');
const { Exchange } = require('./applications');
const failures = require('./call_failures');
const { DIRECT_SOURCE, DIRECT_TYPE } = require('./events');
const functionUrls = require('./function_urls');
const { App, OWN, logOutcome, problem } = require('./routes');

const GONE = 499; // status in the log of a request whose caller did not wait for one, as nginx has it
const STRUCTURED = /^application\/cloudevents\+json/i;

/** One web function. */
class WebApp extends App {
  handle(request, send) {
    const { method, path, headers } = request;
    if (path.startsWith(`${OWN}/`) && path !== `${OWN}/`) {
      super.handle({ ...request, path: path.slice(OWN.length) }, send);
    } else if (path === '/' && method === 'POST' && ('ce-specversion' in headers || STRUCTURED.test(headers['content-type']))) {
      super.handle(request, send);
    } else {
      answer(this, request, send);
    }
  }
}

/** Answer a request of the web. */
function answer(app, request, send) {
  const { headers, body, caller } = request;
  const { response } = caller;
  app.tracer?.receive();
  const envelope = { specversion: '1.0', id: randomUUID(), source: DIRECT_SOURCE, type: DIRECT_TYPE, extensions: {} };
  const context = app.contextOf(headers, { envelope }, app.metrics.begin());
  if (!app.accepting) {
    conclude(app, request, context, { failure: failures.shuttingDown(), seconds: 0 }, send);
    return;
  }
  const { isApplication } = app.handler;
  const data = isApplication ? new Exchange(caller, response, body) : functionUrls.eventOf(request, context);
  app.invoker.call(data, context, Infinity, caller, (outcome) => {
    try {
      if (!isApplication && !outcome.failure) functionUrls.answer(response, outcome.result);
    } catch ({ message }) {
      outcome.failure = failures.badAnswer(message);
    }
    conclude(app, request, context, outcome, send);
  });
}

/** Count and log a request, and end its answer if it has failed: one that has begun is broken off. */
function conclude(app, { method, path, caller: { response, socket } }, context, outcome, send) {
  let status = response.headersSent ? response.statusCode : GONE;
  if (outcome.failure && !response.headersSent) {
    const refused = refusal(outcome.failure, context);
    for (const name of response.getHeaderNames()) response.removeHeader(name);
    status = refused.status;
    send(refused);
  } else if (!app.accepting || (outcome.failure && !response.writableEnded)) {
    socket?.destroySoon();
  }
  if (status >= 500) outcome.failure ??= failures.badAnswer(`the response has status ${status}`);
  app.count(context, outcome);
  logOutcome(context, outcome, { method, path, status });
  context.recording?.record(outcome);
  context.recording?.finish();
}

/** Return the answer to a failed request. Its error may tell what callers must not know. */
function refusal({ code, status }, context) {
  const message = `${code}; for details, search the function's log for ${context.correlationId}`;
  return status === 503 ? problem(503, message, 'Retry-After', '1') : problem(status === 504 ? 504 : 500, message);
}

module.exports = { WebApp, answer };
