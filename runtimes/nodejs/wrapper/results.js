'use strict';
// Serializes handler results to JSON, or returns a failure that names the value that cannot be serialized.

const { Stream } = require('node:stream');
const { isUtf8 } = require('node:buffer');
const { DIRECT_SOURCE } = require('./events');
const { parse, stringify } = require('./exact_json');
const failures = require('./call_failures');
const { MAX_RESULT_BYTES } = require('./limits');

const RESULT_HINT = 'return objects, arrays, strings, numbers, booleans and null, or a Response';
const SUSPECT = /null|\{(?:\}|"0":|"type":"Buffer")/; // only this output can hide a non-JSON value
const LEGACY_REJECTED_TAGS = /^(?:Map|Set|WeakMap|WeakSet|Promise|Error)$/; // rejected in legacy mode if without keys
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
  try {
    const json = stringify(value === undefined ? null : value);
    return { json, fault: findLoss(value, json, isLegacy) };
  } catch (error) {
    return { fault: reasonOf(value, isLegacy, error) || 'it cannot be converted' };
  }
}

/** Describe what a value's JSON has lost, or return ''. */
function findLoss(value, json, isLegacy = false) {
  return json === undefined || SUSPECT.test(json) ? findInvalidValue(value, isLegacy) : '';
}

function notJsonOutcome(reason) {
  const message = `the handler's result is not JSON-serializable: ${reason}; ${RESULT_HINT}`;
  return { failure: failures.fromError(new failures.ResultNotJson(message)) };
}

function reasonOf(value, isLegacy, error) {
  try {
    return findInvalidValue(value, isLegacy) || String(error?.message).split('\n')[0];
  } catch {
    return String(error?.message).split('\n')[0];
  }
}

/** Describe the first value that is not JSON-serializable, with its path. Return '' if there is none. */
function findInvalidValue(original, isLegacy, path = '', key = '', ancestors = []) {
  const describe = (kind) => `${path.replace(/^\./, '') || 'it'} is ${kind}`;
  const value = typeof original?.toJSON === 'function' ? original.toJSON(key) : original;
  if (typeof value === 'number') return Number.isFinite(value) ? '' : describe(String(value));
  if (!path && (typeof value === 'function' || typeof value === 'symbol')) return describe(`a ${typeof value}`);
  if (value === null && original !== null && tagOf(original) === 'Date' && !isLegacy) return describe('an invalid Date');
  if (value === null || typeof value !== 'object') return '';
  if (ancestors.includes(value)) return describe('a circular reference');
  const keys = Object.keys(value);
  if (isLegacy ? !keys.length && LEGACY_REJECTED_TAGS.test(tagOf(value)) : losesContent(original, value, keys)) return describe(nameOf(original));
  for (const childKey of keys) {
    const step = Array.isArray(value) ? `[${childKey}]` : /^[\w$]+$/.test(childKey) ? `.${childKey}` : `[${stringify(childKey)}]`;
    const fault = findInvalidValue(value[childKey], isLegacy, path + step, childKey, [...ancestors, value]);
    if (fault) return fault;
  }
  return '';
}

/** Return whether JSON would lose an object's content: bytes, streams, and objects with only methods and getters. */
function losesContent(original, value, keys) {
  if (ArrayBuffer.isView(original) || value instanceof Stream) return true;
  if (keys.length || Array.isArray(value) || stringify(value) !== '{}') return false;
  return tagOf(value) !== 'Object' || hasGetters(Object.getPrototypeOf(value));
}

/** An instance of a class without getters may really be empty. */
function hasGetters(prototype) {
  if (prototype === null || Object.getPrototypeOf(prototype) === null) return false; // no class
  return Object.values(Object.getOwnPropertyDescriptors(prototype)).some(({ get }) => get);
}

/** Return an object's toStringTag, which is `Object` for most user-defined classes. */
function tagOf(value) {
  return Object.prototype.toString.call(value).slice(8, -1);
}

function nameOf(value) {
  const className = value.constructor?.name;
  const name = className && className !== 'Object' ? className : tagOf(value);
  return `${/^[AEIO]/.test(name) ? 'an' : 'a'} ${name}`;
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
  const result = { statusCode: response.status, headers, ...bodyOf(bytes, headers['content-type'] ?? '') };
  return cookies.length ? { ...result, cookies } : result;
}

function bodyOf(bytes, type) {
  if (!bytes.length) return { body: null };
  if (isUtf8(bytes) && JSON_TYPE.test(type)) return { body: parse(bytes.toString()) };
  if (isUtf8(bytes) && TEXT_TYPE.test(type)) return { body: bytes.toString() };
  return { body: bytes.toString('base64'), isBase64Encoded: true };
}

module.exports = { STALE_FETCH_HEADERS, enforceSizeLimit, findLoss, outcomeOf, resultFromResponse, serialize };
