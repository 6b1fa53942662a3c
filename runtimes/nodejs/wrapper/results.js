'use strict';
// Serializes handler results to JSON, or returns a failure that names the value that cannot be serialized.

const { isUtf8 } = require('node:buffer');
const { DIRECT_SOURCE } = require('./events');
const { parse, stringify } = require('./exact_json');
const failures = require('./call_failures');
const { copyForJson } = require('./json_values');
const { MAX_RESULT_BYTES } = require('./limits');

const RESULT_HINT = 'return objects, arrays, strings, numbers, booleans and null, or a Response';
const JSON_TYPE = /^application\/(?:[^;]+\+)?json\b/i;
const TEXT_TYPE = /^text\/|[/+](?:javascript|x-www-form-urlencoded|xml|yaml)\b|;\s*charset=/i;
// Invalid after fetch decodes a body.
const STALE_FETCH_HEADERS = new Set(['content-encoding', 'content-length', 'transfer-encoding']);

/**
 * Return { result } or { failure }. `isLegacy` marks a function older than HANDLER_EVENT. It keeps the output of
 * JSON.stringify for bytes, invalid dates and most opaque objects.
 */
function outcomeOf(value, isLegacy = false) {
  const { json, fault } = serialize(value, isLegacy);
  return fault ? notJsonOutcome(fault) : { result: json };
}

/** Return { json }, or { fault } with the reason why a value is not JSON-serializable. */
function serialize(value, isLegacy = false) {
  const reject = (loss, isLegacyLoss) => {
    if (isLegacyLoss || !isLegacy) throw new TypeError(loss);
  };
  try {
    return { json: stringify(copyForJson(value, reject) ?? null) };
  } catch (error) {
    return { fault: String(error?.message).split('\n')[0] || 'it cannot be converted' };
  }
}

function notJsonOutcome(reason) {
  const message = `the handler's result is not JSON-serializable: ${reason}; ${RESULT_HINT}`;
  return { failure: failures.fromError(new failures.ResultNotJson(message)) };
}

/** Fail a result that the Broker would reject and retry. Direct invocations have no limit. */
function enforceSizeLimit(context, outcome) {
  const { result = '', seconds } = outcome;
  if (result.length * 3 <= MAX_RESULT_BYTES || context.event.source === DIRECT_SOURCE) return outcome;
  const size = Buffer.byteLength(result);
  return size <= MAX_RESULT_BYTES ? outcome : { failure: failures.resultTooLarge(size, MAX_RESULT_BYTES), seconds };
}

/**
 * Convert a Fetch API Response, as handlers for other platforms return, to { statusCode, headers, body }. Bytes become
 * base64. Rejects if the body cannot be read.
 */
async function resultFromResponse(response) {
  const bytes = Buffer.from(await response.arrayBuffer());
  const headers = {};
  const cookies = [];
  for (const [name, value] of response.headers) {
    if (name === 'set-cookie') cookies.push(value);
    else if (!response.url || !STALE_FETCH_HEADERS.has(name)) headers[name] = value;
  }
  const result = { statusCode: response.status, headers, ...bodyOf(bytes, headers['content-type'] || 'text/plain') };
  return cookies.length ? { ...result, cookies } : result;
}

function bodyOf(bytes, type) {
  if (!bytes.length) return { body: null };
  if (isUtf8(bytes) && JSON_TYPE.test(type)) return { body: parse(bytes.toString()) };
  if (isUtf8(bytes) && TEXT_TYPE.test(type)) return { body: bytes.toString() };
  return { body: bytes.toString('base64'), isBase64Encoded: true };
}

module.exports = { STALE_FETCH_HEADERS, enforceSizeLimit, outcomeOf, resultFromResponse, serialize };
