'use strict';
// Converts outcomes to HTTP replies. Each reply is a response CloudEvent in binary mode. No I/O.

const { randomUUID } = require('node:crypto');
const { DIRECT_SOURCE, DIRECT_TYPE } = require('./events');
const { parse, stringifyAsSent } = require('./exact_json');
const { quoted } = require('./logs');

const PREFIX = 'io.knative.lambda.response.';
const SCHEMAS = `io.knative.lambda:/schemas/${PREFIX}`; // served by the control plane
const RESULT_FIELDS = new Set(['statusCode', 'body', 'headers', 'multiValueHeaders', 'cookies', 'isBase64Encoded']);

/** Build an invocation's reply: { status, headers, body }. It includes an error's stack only at the level `debug`. */
function buildReply(context, outcome, memoryUsedMb, { logLevel, knativeRevision }, isApplication) {
  const { failure } = outcome;
  const kind = failure ? (failure.status === 504 ? 'timeout' : 'error') : 'success';
  const status = failure ? statusOf(failure, context) : 200;
  const returned = !failure && asResponse(outcome.result);
  const middle = failure ? `"error":${errorOf(failure, logLevel === 'debug')}` : `"result":${returned || `{"statusCode":200,"body":${outcome.result}}`}`;
  // It comes early, because a dead letter keeps only the start of a response.
  const revision = knativeRevision && `,"knativeRevision":${quoted(knativeRevision)}`;
  const body =
    `{"functionName":${quoted(context.functionName)}${revision},"namespace":${quoted(context.functionNamespace)}` +
    `,"invocationId":${quoted(context.invocationId)},"correlationId":${quoted(context.correlationId)}` +
    `${context.contextId ? `,"contextId":${quoted(context.contextId)}` : ''},${middle},"metrics":{"durationMs":${milliseconds(outcome.seconds)},"coldStart":${context.coldStart}` +
    `,"memoryUsedMb":${memoryUsedMb}}}`;
  const headers = headersOf(context, kind, status);
  if (!failure && containsEvents(outcome.result)) headers.push('ce-holdsevents', 'true');
  if (returned && !isApplication) headers.push('Knative-Lambda-Returned-Response', 'true'); // for `context.invoke`
  return { status, headers, body };
}

function statusOf({ retryable, status }, { contextId, event }) {
  if (retryable || event.type === DIRECT_TYPE) return status;
  if (contextId) return 200; // a Broker forwards only the replies of successful deliveries
  return status === 504 ? 422 : status; // the event missed its deadline, and so would a retry
}

function milliseconds(seconds) {
  return Math.round(seconds * 1e6) / 1e3;
}

function errorOf({ code, message, retryable, stack }, debug) {
  return JSON.stringify({ code, message, retryable, stack: debug && stack ? stack : undefined });
}

/** Return a result that has a statusCode and a body, without its null fields. Return '' for any other. */
function asResponse(text) {
  if (text[0] === '{' && text.includes('"statusCode"')) {
    const value = parse(text);
    if (Number.isInteger(value.statusCode) && Object.keys(value).every((key) => RESULT_FIELDS.has(key))) {
      const entries = Object.entries(value).filter(([name, field]) => field !== null || name === 'body');
      return entries.length === Object.keys(value).length ? text : stringifyAsSent(Object.fromEntries(entries));
    }
  }
  return '';
}

/** Return whether a result is an event or a list of events, which the platform publishes to the Broker. */
function containsEvents(text) {
  if (!text.includes('"specversion"')) return false;
  const value = JSON.parse(text);
  const events = Array.isArray(value) ? value : [value];
  return events.every((event) => event?.specversion === '1.0' && typeof event.type === 'string' && event.type);
}

function headersOf(context, kind, status) {
  const name = quote(context.functionName);
  const headers = [
    'Content-Type', 'application/json',
    'ce-specversion', '1.0',
    'ce-id', randomUUID(),
    'ce-type', PREFIX + kind,
    'ce-source', `io.knative.lambda/${name}`,
    'ce-subject', name,
    'ce-time', time(),
    'ce-dataschema', `${SCHEMAS}${kind}/v1.0`,
    'ce-correlationid', quote(context.correlationId),
    'ce-causationid', quote(context.event.id),
    'X-Correlation-ID', context.correlationId,
  ];
  const { source, type } = context.event.source === DIRECT_SOURCE ? {} : context.event; // a plain request has neither
  if (source) headers.push('ce-causationsource', quote(source));
  if (type) headers.push('ce-causationtype', quote(type));
  if (context.trace.traceparent) {
    headers.push('ce-traceparent', context.trace.traceparent, 'X-Trace-ID', context.trace.traceId);
  }
  if (context.trace.tracestate) headers.push('ce-tracestate', quote(context.trace.tracestate));
  const { hops, lambdachain } = context.event.extensions; // the platform stops loops by these
  if (hops) headers.push('ce-hops', quote(hops));
  if (lambdachain) headers.push('ce-lambdachain', quote(lambdachain));
  if (context.thirdPartyId) headers.push('ce-thirdpartyid', quote(context.thirdPartyId));
  if (status === 503) headers.push('Retry-After', '1');
  return headers;
}

/** Percent-encode an attribute for a header, as the HTTP binding requires. */
function quote(value) {
  if (/^[\x21\x23\x24\x26-\x7e]*$/.test(value)) return value;
  let text = '';
  for (const byte of Buffer.from(value, 'utf8')) {
    const isSafe = byte > 0x20 && byte < 0x7f && byte !== 0x22 && byte !== 0x25;
    text += isSafe ? String.fromCharCode(byte) : `%${byte.toString(16).toUpperCase().padStart(2, '0')}`;
  }
  return text;
}

let second = 0;
let secondText = '';

function time() {
  const epochSecond = Math.floor(Date.now() / 1000);
  if (epochSecond !== second) {
    second = epochSecond;
    secondText = `${new Date(epochSecond * 1000).toISOString().slice(0, 19)}Z`;
  }
  return secondText;
}

module.exports = { containsEvents, milliseconds, quote, buildReply };
